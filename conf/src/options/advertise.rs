//! The options of `[advertise]`.

use super::codec::{optional, parsed};
use super::{ConfigOption, Form, Section};
use crate::value;

pub(super) static SECTION: Section = Section {
    name: "advertise",
    summary: "The addresses given to clients and peers, if they differ from the listen addresses.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    option!(advertise.resp: optional(parsed(value::host_port)), "host:port", "empty for listen.resp, with the host of advertise.raft if listen.resp is a wildcard address", Text,
        "The address given to clients. A host name is passed on unresolved."),
    option!(advertise.raft: optional(parsed(value::host_port)), "host:port", "empty for this node's address in cluster.members", Text,
        "The address given to other nodes. A host name is resolved for each connection."),
    option!(advertise.sentinel: optional(parsed(value::host_port)), "host:port", "empty for the host of advertise.resp with the port of listen.sentinel", Text,
        "The address of listen.sentinel that is given to Sentinel clients."),
];
