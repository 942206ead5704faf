//! Finds sources that have the same data, before they are followed.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use adapter::command::follow::{Setup, Source};
use conf::ClusterConfig;
use futures_util::future::join_all;

use super::link::{login, off_runtime};
use super::receiver::info_field;
use crate::resp::client::Connection;

const TIMEOUT: Duration = Duration::from_secs(10);

/// Two of the servers that have one replication id, as a primary and its replicas have, and the nodes of a cluster of ours.
/// A server that does not tell its id is checked when the leader connects to it.
pub(crate) async fn duplicates(
    config: Arc<ClusterConfig>,
    setup: &Setup,
    addresses: &[(String, u16)],
) -> Option<[String; 2]> {
    let login = login(&config, setup).ok().filter(|_| addresses.len() > 1)?;
    let ask = |(host, port): &(String, u16)| {
        let (address, login) =
            (Source { host: host.clone(), port: *port, ..Source::default() }.address(), login.clone());
        off_runtime(move || {
            let info = Connection::open(&address, &login, TIMEOUT)?.call(&["INFO", "replication"])?.text();
            Ok(info_field(&info, "master_replid").map(|id| (id.to_owned(), address)))
        })
    };
    let mut seen = HashMap::new();
    let mut answers = join_all(addresses.iter().map(ask)).await.into_iter().flatten().flatten();
    answers.find_map(|(id, address)| Some([seen.insert(id, address.clone())?, address]))
}
