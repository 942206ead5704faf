//! A connection that outlives the failure of a node: requests are retried, on other members if need be.

use std::time::Duration;

use raft::status::MemberStatus;
use redis_protocol::resp2::types::BytesFrame;

use super::super::client::{Client, Login};
use super::super::failure::Failure;
use crate::resp::client::{Endpoints, Pipeline, Reconnecting, RetryError};

/// A node may be silent for this fraction of the timeout before another is tried.
const ATTEMPTS: u32 = 3;
/// The error codes after which the same request may succeed later or elsewhere.
const TRANSIENT: &[&str] =
    &["BUSY", "CLUSTERDOWN", "LOADING", "MOVED", "NOCLUSTER", "STALE", "TIMEOUT", "TRYAGAIN"];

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

/// Tries the members in turn, and follows redirects.
struct Members<'a> {
    cluster: &'a Cluster,
    /// The index of the address in use.
    current: usize,
    /// The leader's address, after a redirect.
    moved_to: Option<String>,
}

impl Endpoints for Members<'_> {
    type Connection = Client;
    type Error = Failure;

    fn connect(&self) -> Result<Client, Failure> {
        self.cluster.connect(self.moved_to.as_ref().unwrap_or(&self.cluster.addresses[self.current]))
    }

    fn is_fatal(error: &Failure) -> bool {
        let text = error.to_string();
        ["NOPERM", "WRONGPASS", "NOAUTH"].iter().any(|code| text.starts_with(code))
    }

    fn advance(&mut self, error: Option<&Failure>) {
        self.moved_to = error.and_then(|error| redirect(error.to_string().strip_prefix("MOVED ")?));
        self.current = (self.current + 1) % self.cluster.addresses.len();
    }
}

/// A connection to the cluster that fails over between members.
pub(super) struct Connection<'a>(Reconnecting<Members<'a>>);

impl<'a> Connection<'a> {
    /// Connects when it is first used.
    pub(super) fn new(cluster: &'a Cluster) -> Self {
        Self(Reconnecting::new(Members { cluster, current: 0, moved_to: None }, None))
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
        let timeout = self.0.endpoints.cluster.timeout;
        let result = self.0.retry(timeout, None, |client, _| {
            send(client)?;
            (0..replies).map(|_| receive(client)).collect()
        });
        result.map_err(|error| match error {
            RetryError::Fatal(failure) => failure,
            RetryError::TimedOut(failure) => {
                let timeout = conf::value::write_duration(timeout);
                Failure::because(format!("the cluster was unavailable for {timeout}"))(failure)
            }
        })
    }
}

/// Reads a reply, and turns a transient error reply into a failure.
fn receive(client: &mut Client) -> Result<BytesFrame, Failure> {
    match client.receive()? {
        BytesFrame::Error(text) if text.split(' ').next().is_some_and(|code| TRANSIENT.contains(&code)) => {
            Err(Failure::Failed(text.to_string()))
        }
        reply => Ok(reply),
    }
}

/// The address in `slot host:port`, where an IPv6 address has no brackets.
fn redirect(text: &str) -> Option<String> {
    let (host, port) = text.split_once(' ')?.1.rsplit_once(':')?;
    Some(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::client::mock::{TIMEOUT, serve};

    fn node(reply: &str) -> String {
        let reply = format!("{reply}\r\n");
        serve(move |command| Some(if command == "GET k" { reply.clone() } else { "+OK\r\n".into() }))
    }

    fn get(addresses: Vec<String>, timeout: Duration) -> Result<Vec<BytesFrame>, String> {
        let cluster = Cluster { addresses, login: Login::default(), timeout, id: None };
        Connection::new(&cluster).ask(&Pipeline::of(&[b"GET", b"k"])).map_err(|error| error.to_string())
    }

    #[test]
    fn a_retry_fails_over_and_follows_a_redirect() {
        let follower = node(&format!("-MOVED 1 {}", node(":7")));
        let addresses = vec![serve(|_| None), node("-CLUSTERDOWN x"), follower];
        assert_eq!(get(addresses, TIMEOUT).unwrap(), [BytesFrame::Integer(7)]);
    }

    #[test]
    fn retries_stop_at_a_permanent_error_or_the_timeout() {
        let locked = serve(|_| Some("-NOAUTH x\r\n".into()));
        assert_eq!(get(vec![locked, node(":7")], TIMEOUT).unwrap_err(), "NOAUTH x");
        assert_eq!(get(vec![node("-ERR x"), node(":7")], TIMEOUT).unwrap_err(), "ERR x");
        let error = get(vec![node("-BUSY x")], Duration::from_millis(90)).unwrap_err();
        assert!(error.starts_with("the cluster was unavailable for 90ms: "), "{error}");
    }
}
