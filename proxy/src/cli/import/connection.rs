//! A connection that outlives the failure of a node: requests are retried, on other members if need be.

use std::thread::sleep;
use std::time::{Duration, Instant};

use raft::status::MemberStatus;
use redis_protocol::resp2::types::BytesFrame;

use super::super::client::{Client, Login};
use super::super::failure::Failure;

/// A node may be silent for this fraction of the timeout before another is tried.
const ATTEMPTS: u32 = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(100);
/// The error codes after which the same request may succeed later or elsewhere.
const TRANSIENT: &[&str] =
    &["BUSY", "CLUSTERDOWN", "LOADING", "MOVED", "NOCLUSTER", "STALE", "TIMEOUT", "TRYAGAIN"];

/// Encoded commands.
#[derive(Debug, Default)]
pub(super) struct Pipeline {
    pub(super) bytes: Vec<u8>,
    pub(super) count: usize,
}

impl Pipeline {
    pub(super) fn of(args: &[&[u8]]) -> Self {
        let mut pipeline = Self::default();
        pipeline.push(args);
        pipeline
    }

    pub(super) fn push(&mut self, args: &[&[u8]]) {
        self.start(args.len());
        args.iter().for_each(|arg| put_argument(&mut self.bytes, arg));
    }

    /// Starts a command whose arguments the caller appends.
    pub(super) fn start(&mut self, args: usize) {
        put_length(&mut self.bytes, b'*', args);
        self.count += 1;
    }

    pub(super) fn select(&mut self, database: u8) {
        self.push(&[b"SELECT", itoa::Buffer::new().format(database).as_bytes()]);
    }
}

fn put_length(out: &mut Vec<u8>, mark: u8, len: usize) {
    out.push(mark);
    out.extend_from_slice(itoa::Buffer::new().format(len).as_bytes());
    out.extend_from_slice(b"\r\n");
}

pub(super) fn put_argument(out: &mut Vec<u8>, arg: &[u8]) {
    put_length(out, b'$', arg.len());
    out.extend_from_slice(arg);
    out.extend_from_slice(b"\r\n");
}

/// The failure for a reply that is an error, or has the wrong shape.
pub(super) fn unexpected(reply: &BytesFrame) -> Failure {
    Failure::Failed(match reply {
        BytesFrame::Error(text) => text.to_string(),
        _ => "the cluster sent an unexpected reply".to_owned(),
    })
}

/// How to reach the cluster.
#[derive(Debug)]
pub(super) struct Cluster {
    /// The given address, then those that the members advertise.
    addresses: Vec<String>,
    login: Login,
    timeout: Duration,
    /// The cluster id; `None` if the user lacks permission to read it.
    id: Option<String>,
}

impl Cluster {
    /// Asks a node for the other members.
    pub(super) fn discover(address: &str, login: Login, timeout: Duration) -> Result<Self, Failure> {
        let members = match members(&mut Client::connect(address, &login, timeout / ATTEMPTS)?) {
            Err(Failure::Failed(text)) if text.starts_with("NOPERM") => Vec::new(),
            Err(Failure::Failed(text)) if text.starts_with("ERR unknown command") => {
                return Err(Failure::Failed(format!("{address} is not a raft-proxy node")));
            }
            members => members.map_err(Failure::because(address))?,
        };
        let others =
            members.iter().map(|member| &member.resp).filter(|other| !other.is_empty() && *other != address);
        let addresses = std::iter::once(address.to_owned()).chain(others.cloned()).collect();
        Ok(Self { addresses, login, timeout, id: id(&members) })
    }

    fn connect(&self, address: &str) -> Result<Client, Failure> {
        let mut client = Client::connect(address, &self.login, self.timeout / ATTEMPTS)?;
        // Behind a tunnel, an advertised address may belong to something else.
        if address != self.addresses[0] && self.id.is_some() && id(&members(&mut client)?) != self.id {
            return Err(Failure::Failed(format!("{address} belongs to another cluster")));
        }
        client.call(&["RAFT.CONSISTENCY", "linearizable"])?;
        Ok(client)
    }
}

fn members(client: &mut Client) -> Result<Vec<MemberStatus>, Failure> {
    serde_json::from_str(&client.text(&["RAFT.STATUS"])?).map_err(Failure::because("cannot read the status"))
}

fn id(members: &[MemberStatus]) -> Option<String> {
    let mut ids = members.iter().filter_map(|member| member.node.as_ref()).map(|node| &node.cluster_id);
    ids.find(|id| !id.is_empty()).cloned()
}

/// A connection to the cluster that fails over between members.
pub(super) struct Connection<'a> {
    cluster: &'a Cluster,
    client: Option<Client>,
    /// The index of the address in use.
    current: usize,
    /// The leader's address, after a redirect.
    moved_to: Option<String>,
}

impl<'a> Connection<'a> {
    /// Connects when it is first used.
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        Self { cluster, client: None, current: 0, moved_to: None }
    }

    /// The replies to commands that are safe to repeat. An error reply is a failure.
    pub(super) fn ask(&mut self, pipeline: &Pipeline) -> Result<Vec<BytesFrame>, Failure> {
        let replies = self.exchange(pipeline)?;
        match replies.iter().find(|reply| matches!(reply, BytesFrame::Error(_))) {
            Some(error) => Err(unexpected(error)),
            None => Ok(replies),
        }
    }

    /// Like `ask`, but returns non-transient error replies to the caller.
    pub(super) fn exchange(&mut self, pipeline: &Pipeline) -> Result<Vec<BytesFrame>, Failure> {
        self.retry(pipeline.count, |client| client.send(&pipeline.bytes))
    }

    /// Calls `send` and reads that many replies, until neither the connection nor a reply reports a transient failure.
    pub(super) fn retry(
        &mut self,
        replies: usize,
        mut send: impl FnMut(&mut Client) -> Result<(), Failure>,
    ) -> Result<Vec<BytesFrame>, Failure> {
        let mut first_failure = None;
        loop {
            let failure = match self.attempt(replies, &mut send) {
                Ok(replies) => return Ok(replies),
                Err(failure) => failure,
            };
            let text = failure.to_string();
            if ["NOPERM", "WRONGPASS", "NOAUTH"].iter().any(|code| text.starts_with(code)) {
                return Err(failure);
            }
            if first_failure.get_or_insert_with(Instant::now).elapsed() >= self.cluster.timeout {
                let timeout = conf::value::write_duration(self.cluster.timeout);
                return Err(Failure::because(format!("the cluster was unavailable for {timeout}"))(failure));
            }
            self.moved_to = text.strip_prefix("MOVED ").and_then(redirect);
            self.current = (self.current + 1) % self.cluster.addresses.len();
            sleep(RETRY_PAUSE);
        }
    }

    /// A connection is kept only after a complete exchange.
    fn attempt(
        &mut self,
        replies: usize,
        send: &mut impl FnMut(&mut Client) -> Result<(), Failure>,
    ) -> Result<Vec<BytesFrame>, Failure> {
        let mut client = match self.client.take() {
            Some(client) => client,
            None => self
                .cluster
                .connect(self.moved_to.as_ref().unwrap_or(&self.cluster.addresses[self.current]))?,
        };
        send(&mut client)?;
        let replies = (0..replies).map(|_| match client.receive()? {
            BytesFrame::Error(text)
                if text.split(' ').next().is_some_and(|code| TRANSIENT.contains(&code)) =>
            {
                Err(Failure::Failed(text.to_string()))
            }
            reply => Ok(reply),
        });
        let replies = replies.collect::<Result<_, _>>()?;
        self.client = Some(client);
        Ok(replies)
    }
}

/// The address in `slot host:port`, where an IPv6 address has no brackets.
fn redirect(text: &str) -> Option<String> {
    let (host, port) = text.split_once(' ')?.1.rsplit_once(':')?;
    Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}
