//! Values and replies that must match Redis exactly: HyperLogLogs, geo commands and the order of small collections, at
//! sizes that the random differential test never reaches.

mod hyperloglog;
mod order;
mod places;

use adapter::Reply;
use raft_proxy::resp::reply::Protocol;
use tests::differential::Call;
use tests::differential::resp::{Frame, frame_of};
use tests::differential::server::{Connection, RedisServer};
use tests::differential::storage::{self, Storage};
use tests::engine::Engine;

/// A real Redis, and a storage of this project.
struct Bench {
    redis: Connection,
    ours: Box<dyn Storage>,
    _server: RedisServer,
}

impl Bench {
    fn new() -> Self {
        let server = RedisServer::start();
        let redis = server.connect(Protocol::Resp3);
        Self { redis, ours: storage::on(Engine::Embedded), _server: server }
    }

    /// The replies of both sides, ours first.
    fn ask(&mut self, call: &Call) -> (Frame, Frame) {
        let now_ms = tests::differential::now_ms();
        let reply: Reply = self.ours.apply(call, now_ms, 1);
        (frame_of(&reply, Protocol::Resp3), self.redis.call(call))
    }

    fn same(&mut self, call: &Call) {
        let (ours, theirs) = self.ask(call);
        assert!(ours == theirs, "{}: {ours:?}, and Redis {theirs:?}", tests::differential::show(call));
    }
}
