//! Connects to the cluster, so that requests outlive the failure of a node.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use raft::status::MemberStatus;

use super::super::failure::Failure;
use crate::resp::client::{Call, Client, ClientError, Connection, Endpoints, Login, Value};

/// A node may be silent for this fraction of the timeout before another is tried.
const ATTEMPTS: u32 = 3;

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self::Failed(error.to_string())
    }
}

/// The failure for a reply that is an error, or has the wrong shape.
pub(super) fn unexpected(reply: &Value) -> Failure {
    Failure::Failed(match reply {
        Value::Error(text) => text.clone(),
        _ => "the cluster sent an unexpected reply".to_owned(),
    })
}

/// The replies to commands that are safe to repeat. An error reply is a failure.
pub(super) fn ask(client: &mut Client, calls: &[Call]) -> Result<Vec<Value>, Failure> {
    let replies = client.pipeline(calls)?;
    match replies.iter().find(|reply| matches!(reply, Value::Error(_))) {
        Some(error) => Err(unexpected(error)),
        None => Ok(replies),
    }
}

/// Asks a node for the other members.
pub(super) fn discover(address: &str, login: Login, timeout: Duration) -> Result<Endpoints, Failure> {
    let connection = Connection::open(address, &login, timeout / ATTEMPTS);
    let members =
        match members(&mut connection.map_err(Failure::because(format!("cannot connect to {address}")))?) {
            Err(error) if error.to_string().starts_with("NOPERM") => Vec::new(),
            Err(error) if error.to_string().starts_with("ERR unknown command") => {
                return Err(Failure::Failed(format!("{address} is not a raft-proxy node")));
            }
            members => members.map_err(Failure::because(address))?,
        };
    let others =
        members.iter().map(|member| &member.resp).filter(|other| !other.is_empty() && *other != address);
    let addresses = std::iter::once(address.to_owned()).chain(others.cloned()).collect();
    Ok(cluster(addresses, login, timeout, id(&members)))
}

/// The given address comes first. The id is `None` if the user lacks permission to read it.
fn cluster(addresses: Vec<String>, login: Login, timeout: Duration, cluster_id: Option<String>) -> Endpoints {
    let given = addresses[0].clone();
    let handshake = Arc::new(move |address: &str, connection: &mut Connection| {
        // Behind a tunnel, an advertised address may belong to something else.
        if address != given && cluster_id.is_some() && id(&members(connection)?) != cluster_id {
            return Err(io::Error::other("it belongs to another cluster"));
        }
        connection.require(&["RAFT.CONSISTENCY", "linearizable"]).map(drop)
    });
    Endpoints {
        addresses,
        login,
        timeout,
        reply_timeout: timeout / ATTEMPTS,
        follows_redirects: true,
        handshake,
    }
}

fn members(connection: &mut Connection) -> io::Result<Vec<MemberStatus>> {
    serde_json::from_slice(&connection.require(&["RAFT.STATUS"])?.bytes())
        .map_err(|error| io::Error::new(ErrorKind::InvalidData, format!("cannot read the status: {error}")))
}

fn id(members: &[MemberStatus]) -> Option<String> {
    let mut ids = members.iter().filter_map(|member| member.node.as_ref()).map(|node| &node.cluster_id);
    ids.find(|id| !id.is_empty()).cloned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::client::mock::{TIMEOUT, serve};

    fn node(reply: &str) -> String {
        let reply = format!("{reply}\r\n");
        serve(move |command| Some(if command == "GET k" { reply.clone() } else { "+OK\r\n".into() }))
    }

    fn get(addresses: Vec<String>, timeout: Duration) -> Result<Vec<Value>, String> {
        let mut client = Client::new(cluster(addresses, Login::default(), timeout, None));
        ask(&mut client, &[vec!["GET".into(), "k".into()]]).map_err(|error| error.to_string())
    }

    #[test]
    fn a_retry_fails_over_and_follows_a_redirect() {
        let follower = node(&format!("-MOVED 1 {}", node(":7")));
        let addresses = vec![serve(|_| None), node("-CLUSTERDOWN x"), follower];
        assert_eq!(get(addresses, TIMEOUT).unwrap(), [Value::Integer(7)]);
    }

    #[test]
    fn retries_stop_at_a_permanent_error_or_the_timeout() {
        let locked = serve(|_| Some("-NOAUTH x\r\n".into()));
        assert_eq!(
            get(vec![locked.clone(), node(":7")], TIMEOUT).unwrap_err(),
            format!("{locked}: NOAUTH x")
        );
        assert_eq!(get(vec![node("-ERR x"), node(":7")], TIMEOUT).unwrap_err(), "ERR x");
        let error = get(vec![node("-BUSY x")], Duration::from_millis(90)).unwrap_err();
        assert!(error.starts_with("unavailable for 90ms: "), "{error}");
    }
}
