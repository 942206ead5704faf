//! A migration between two scripted servers.

use super::dialect::{Dialect, Method};
use super::kvrocks::Kvrocks;
use super::selected::Selected;
use super::{Login, Migration, Server, Sources, sources};
use crate::resp::client::mock::{TIMEOUT, serve};

pub(super) const REDIS: Dialect = Dialect {
    method: Method::Psync,
    is_proxy: false,
    counts_keys: true,
    has_dump: true,
    has_deadlines: true,
    has_field_ttls: false,
};

/// The reply to `INFO` of a primary with one key.
pub(super) fn info(fields: &str) -> String {
    let text = format!("role:master\r\ndb0:keys=1,expires=0\r\n{fields}");
    format!("${}\r\n{text}\r\n", text.len())
}

/// Where a script returns no reply, its server holds the key `k` and the target is in sync.
pub(super) fn migration(
    source: impl FnMut(&str) -> Option<String> + Send + 'static,
    target: impl FnMut(&str) -> Option<String> + Send + 'static,
) -> Migration {
    let source = server(source, String::new());
    let (host, port) = sources::split(source.address());
    let target =
        server(target, format!("sources:1\r\nsource0:host={host},port={port},state=streaming,offset=0"));
    let (sources, selected) =
        (Sources::discover(source, &Kvrocks { bitfields: None }).unwrap(), Selected::new(Default::default()));
    Migration { dialect: REDIS, sources, target, selected, is_shard: false, timeout: TIMEOUT }
}

fn server(mut script: impl FnMut(&str) -> Option<String> + Send + 'static, fields: String) -> Server {
    let address = serve(move |command| {
        Some(script(command).unwrap_or_else(|| match command.split(' ').next() {
            Some("INFO") => info(&fields),
            Some("SCAN") => "*2\r\n+0\r\n*1\r\n+k\r\n".into(),
            _ => "+OK\r\n".into(),
        }))
    });
    Server::connect(vec![address], Login::default(), TIMEOUT).unwrap()
}
