//! Three nodes beside three of RedisRaft, whose defaults give the same guarantee: a synced log and quorum reads.

use crate::operation::Operation;
use crate::others::ExternalLoad;
use crate::systems::Systems;

use super::Plan;
use super::rates::{PEER_COLUMNS, Request, Row, STRINGS, Setup, compare_with_peer, pipelined, unpipelined};
use super::table::{Bound, Table};

const SET: Request = Request::Operation(Operation::Set, STRINGS);
const GET: Request = Request::Operation(Operation::Get, STRINGS);
const ROWS: [Row; 5] = [
    unpipelined("SET unpipelined", 1.8, Setup::Strings, SET),
    unpipelined("GET unpipelined", 1.3, Setup::Strings, GET),
    unpipelined("SET from one client", 1.1, Setup::Strings, SET).one_client(),
    pipelined("SET in pipelines of 16", 2.0, Setup::Strings, SET),
    pipelined("GET in pipelines of 16", 2.0, Setup::Strings, GET),
];

pub(super) fn measure(plan: &Plan, table: &mut Table, others: &mut ExternalLoad) {
    table.start("RedisRaft: three nodes of each", PEER_COLUMNS);
    for row in ROWS.iter().filter(|row| plan.includes(row.name)) {
        let systems = Systems::beside(&plan.settings(), Systems::start_redisraft);
        table.row(row.name, Bound::AtLeast(row.target), compare_with_peer(plan, row, systems.all(), others));
    }
}
