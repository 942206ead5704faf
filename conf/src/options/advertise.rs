//! The options of `[advertise]`.

use super::{ConfigOption, Form, Section, put};
use crate::expected::Expected;
use crate::value;

pub(super) static SECTION: Section = Section {
    name: "advertise",
    summary: "The addresses given to clients and peers, if they differ from the listen addresses.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!("advertise" "resp", "host:port", "empty for listen.resp, with the host of advertise.raft if listen.resp is a wildcard address", Text,
        "The address given to clients. A host name is passed on unresolved.",
        |c| c.advertise.resp.clone().unwrap_or_default(),
        |c, t| put(&mut c.advertise.resp, optional_host_port(t))),
    option!("advertise" "raft", "host:port", "empty for this node's address in cluster.members", Text,
        "The address given to other nodes. A host name is resolved for each connection.",
        |c| c.advertise.raft.clone().unwrap_or_default(),
        |c, t| put(&mut c.advertise.raft, optional_host_port(t))),
    option!("advertise" "sentinel", "host:port", "empty for the host of advertise.resp with the port of listen.sentinel", Text,
        "The address of listen.sentinel that is given to Sentinel clients.",
        |c| c.advertise.sentinel.clone().unwrap_or_default(),
        |c, t| put(&mut c.advertise.sentinel, optional_host_port(t))),
];

fn optional_host_port(text: &str) -> Result<Option<String>, Expected> {
    if text.is_empty() { Ok(None) } else { value::host_port(text).map(Some) }
}
