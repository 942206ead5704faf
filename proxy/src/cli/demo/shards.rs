//! Makes the demo's clusters the shards of one.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use adapter::shard::SLOTS;

use super::{ELECTION_TIMEOUT, RAFT_PORT_OFFSET};
use crate::cli::client::{Client, Login};
use crate::cli::failure::Failure;
use crate::cli::private;
use crate::sharding::status::Status;

/// Exists once the shards are formed. Their slots and passwords are the user's from then on.
const MARKER: &str = "sharded";

/// Gives each cluster, known by the client port of one node, an equal range of slots.
pub(super) fn form(dir: &Path, ports: &[u16], authority: Option<PathBuf>) -> Result<(), Failure> {
    if dir.join(MARKER).exists() {
        return Ok(());
    }
    let tls = authority.map(|file| tls::client::Client::new(&file, None)).transpose();
    let login =
        Login { tls: tls.map_err(Failure::because("cannot read the certificate"))?, ..Login::default() };
    let connect = |port: u16| Client::connect(&format!("127.0.0.1:{port}"), &login, ELECTION_TIMEOUT);
    let mut first = connect(ports[0])?;
    first.call(&["RAFT.SHARD", "ENABLE"])?;
    let start = |at: usize| at * usize::from(SLOTS) / ports.len();
    for (at, port) in ports.iter().enumerate().skip(1) {
        first.call(&["RAFT.SHARD", "ADD", &format!("127.0.0.1:{}", port + RAFT_PORT_OFFSET)])?;
        let (mut added, slots) = (connect(*port)?, format!("{}-{}", start(at), start(at + 1) - 1));
        let deadline = Instant::now() + ELECTION_TIMEOUT;
        loop {
            let (source, target) = (status(&mut first)?, status(&mut added)?);
            match (&*source.state, target.own_slots().is_empty()) {
                ("idle", false) => break,
                _ if Instant::now() >= deadline => {
                    return Err(Failure::Failed(format!(
                        "the slots {slots} have not moved: {:?}",
                        source.last_move
                    )));
                }
                ("idle", true) => drop(first.call(&["RAFT.SHARD", "MOVE", &slots, &target.id])?),
                _ => std::thread::sleep(Duration::from_millis(20)),
            }
        }
    }
    private::write(&dir.join(MARKER), "")
}

fn status(client: &mut Client) -> Result<Status, Failure> {
    serde_json::from_str(&client.text(&["RAFT.SHARD", "STATUS"])?)
        .map_err(Failure::because("the reply is not valid"))
}
