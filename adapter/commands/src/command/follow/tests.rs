use super::*;
use crate::command::run_batch;
use adapter_api::batch::Batch;
use adapter_api::keyspace::KeyspaceMut;
use adapter_memory::MemoryKeyspace;

const NOW: u64 = 1_000_000;

struct Node(MemoryKeyspace);

impl Node {
    fn following(sources: u16) -> Self {
        let mut node = Self(MemoryKeyspace::new(NOW));
        node.ask("SET old 1");
        let addresses = (1..=sources).map(|port| ("host".to_owned(), port)).collect();
        node.op(&Op::Start(Setup::default(), addresses), &Steps::default());
        node
    }

    /// A node that has loaded an empty source up to offset 100.
    fn streaming() -> Self {
        let mut node = Self::following(1);
        node.change(0, Change::Load("id".to_owned()));
        node.change(0, Change::Loaded(100, 0));
        node
    }

    fn ask(&mut self, line: &str) -> Reply {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        self.0.select(0);
        crate::command::write(&mut self.0, &args, 0).unwrap_or_else(Reply::from)
    }

    fn op(&mut self, op: &Op, steps: &Steps) -> Verdict {
        let batch = Batch::new(NOW, 7, [&op.command(steps)]);
        Verdict::of(&run_batch(&mut self.0, &batch, || true).unwrap()[0]).unwrap()
    }

    fn source(&self, index: usize) -> Source {
        self.0.select(SHARED_STATE);
        State::read(&self.0).unwrap().unwrap().sources.remove(index)
    }

    fn change(&mut self, source: usize, change: Change) -> Verdict {
        let token = self.source(source).token;
        self.op(&Op::Change { source, token, next: token.wrapping_add(1), change }, &Steps::default())
    }

    fn apply(&mut self, source: usize, from: u64, lines: &[(&str, Option<u64>)]) -> Verdict {
        let token = self.source(source).token;
        self.op(&Op::Apply { source, token, from }, &steps(lines))
    }
}

fn steps(lines: &[(&str, Option<u64>)]) -> Steps {
    let mut steps = Steps::default();
    for (line, end) in lines {
        steps.push(0, line.split_whitespace().map(|word| word.to_owned().into()).collect(), *end);
    }
    steps
}

#[test]
fn repeated_early_and_deposed_proposals_change_nothing() {
    let mut node = Node::streaming();
    assert_eq!(node.apply(0, 110, &[("INCR n", Some(120))]), Verdict::Early);
    for _ in 0..2 {
        assert_eq!(node.apply(0, 100, &[("INCR n", Some(110))]), Verdict::Applied);
    }
    let token = node.source(0).token;
    assert_eq!(node.change(0, Change::Resume(100, "id".to_owned())), Verdict::Stale);
    assert_eq!(node.change(0, Change::Resume(110, "id".to_owned())), Verdict::Applied);
    let late = Op::Apply { source: 0, token, from: 110 };
    assert_eq!(node.op(&late, &steps(&[("INCR n", Some(120))])), Verdict::Stale);
    let late = Op::Change { source: 0, token, next: 5, change: Change::Load("id".to_owned()) };
    assert_eq!(node.op(&late, &Steps::default()), Verdict::Stale);
    assert_eq!((node.ask("GET n"), node.source(0).offset()), (Reply::bulk(b"1"), Some(110)));
}

#[test]
fn a_failed_transaction_is_undone_and_stops_at_its_start() {
    let mut node = Node::streaming();
    let lines = [("SET a 1", Some(110)), ("SET b 1", None), ("LPUSH a x", None), ("", Some(150))];
    assert_eq!(node.apply(0, 100, &lines), Verdict::Stale);
    assert_eq!(node.ask("EXISTS a b"), Reply::Integer(1));
    let stoppage = node.source(0).stoppage().unwrap();
    assert!(stoppage.contains("at offset 110: command 'LPUSH' failed: WRONGTYPE"), "{stoppage}");
}

#[test]
fn nothing_expires_before_the_source_says_so() {
    let mut node = Node::streaming();
    let lines = ["SET a 1 PXAT 5", "HSET h f 1", "HPEXPIREAT h 5 FIELDS 1 f", "SET relative 1 PX 10"];
    let lines: Vec<_> = lines.into_iter().zip((101..).map(Some)).collect();
    node.apply(0, 100, &lines);
    assert_eq!(node.ask("EXISTS a h"), Reply::Integer(0));
    assert_eq!(node.ask("raft.expire a h"), Reply::Integer(0));
    assert_eq!(node.0.due_keys(NOW, 10).unwrap(), []);
    let lines = [("INCR a", Some(105)), ("PERSIST a", Some(106)), ("HPERSIST h FIELDS 1 f", Some(107))];
    assert_eq!(node.apply(0, 104, &lines), Verdict::Applied);
    assert_eq!((node.ask("GET a"), node.ask("HGET h f")), (Reply::bulk(b"2"), Reply::bulk(b"1")));
    assert_eq!(node.ask("PTTL relative"), Reply::Integer(10));
}

#[test]
fn an_incomplete_copy_is_not_readable_and_is_discarded() {
    let mut node = Node::following(1);
    assert_eq!((node.ask("GET old"), node.ask("DEL old")), (Reply::bulk(b"1"), READONLY.into()));
    node.change(0, Change::Load("id".to_owned()));
    node.apply(0, 0, &[("SET half 1", Some(1))]);
    for line in ["GET half", "EVAL return 0"] {
        assert_eq!(node.ask(line), LOADING.into());
    }
    node.op(&Op::End, &Steps::default());
    assert_eq!((node.ask("DBSIZE"), node.ask("SET a 1")), (Reply::Integer(0), Reply::OK));
}

#[test]
fn a_script_that_is_rejected_during_a_load_can_be_retried_with_its_sequence_number() {
    let gate = adapter_api::version::WITH_RETRYABLE_REJECTIONS;
    for (version, retried) in [(gate - 1, LOADING.into()), (gate, Reply::Integer(1))] {
        let mut node = Node(MemoryKeyspace::new(NOW));
        let Reply::Bulk(id) = node.ask("RAFT.SESSION OPEN") else { panic!("no session id") };
        let once = format!("RAFT.ONCE {} 1 EVAL return(redis.call('INCR','n')) 0", id.escape_ascii());
        node.op(&Op::Start(Setup::default(), vec![("host".to_owned(), 1)]), &Steps::default());
        node.change(0, Change::Load("id".to_owned()));
        node.0.set_cluster_version(version);
        assert_eq!(node.ask(&once), LOADING.into());
        node.op(&Op::End, &Steps::default());
        assert_eq!([node.ask(&once), node.ask(&once)], [retried.clone(), retried]);
    }
}

#[test]
fn a_full_resync_of_one_shard_restarts_all_shards() {
    let mut node = Node::following(2);
    for (source, line) in [(0, "SET a 1"), (1, "SET b 1")] {
        node.change(source, Change::Load("id".to_owned()));
        node.apply(source, 0, &[(line, Some(1))]);
        assert_eq!(node.ask("DBSIZE"), LOADING.into());
        node.change(source, Change::Loaded(100, 0));
    }
    assert_eq!(node.ask("DBSIZE"), Reply::Integer(2));
    let mut flushed = Node(node.0.clone());
    flushed.apply(1, 100, &[("FLUSHALL", Some(110))]);
    node.change(1, Change::Load("id".to_owned()));
    for mut node in [node, flushed] {
        assert_eq!((node.source(0).phase, node.ask("DBSIZE")), (Phase::Waiting, LOADING.into()));
    }
}
