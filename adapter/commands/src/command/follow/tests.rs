use super::*;
use crate::command::run_batch;
use adapter_api::batch::{Batch, Scope};
use adapter_api::keyspace::KeyspaceMut;
use adapter_api::usage::Usage;
use adapter_api::version::{CURRENT, PREVIOUS};
use adapter_memory::MemoryKeyspace;

const NOW: u64 = 1_000_000;

#[derive(Clone)]
struct Node(MemoryKeyspace, Entries);

/// The cluster version and the limits of a node's entries.
#[derive(Clone, Copy)]
struct Entries(u16, Usage);

const USUAL: Entries = Entries(CURRENT, Usage::IMPLIED_LIMITS);

impl Node {
    fn following(sources: u16) -> Self {
        let mut node = Self(MemoryKeyspace::new(NOW), USUAL);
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
        Verdict::of(&self.reply(op, steps)).unwrap()
    }

    fn reply(&mut self, op: &Op, steps: &Steps) -> Reply {
        let Entries(version, limits) = self.1;
        let batch = Batch::new(NOW, 7, [&op.command(steps).in_scope(Scope::new(limits))]).at_version(version);
        run_batch(&mut self.0, &batch, || true).unwrap().remove(0)
    }

    /// The keys of all client databases, as `database:key`.
    fn keys(&self) -> String {
        let mut keys = Vec::new();
        for database in 0..MAX_DATABASES {
            self.0.select(database);
            let visited = self.0.visit_keys(adapter_api::keyspace::Point(0), &mut |_, key, _| {
                keys.push(format!("{database}:{}", key.escape_ascii()));
                std::ops::ControlFlow::Continue(())
            });
            visited.unwrap();
        }
        keys.sort();
        keys.join(" ")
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
    for (version, left) in [(PREVIOUS, ""), (CURRENT, "0:old")] {
        let mut node = Node::following(1);
        node.1.0 = version;
        assert_eq!((node.ask("GET old"), node.ask("DEL old")), (Reply::bulk(b"1"), READONLY.into()));
        for _ in 0..2 {
            node.change(0, Change::Load("id".to_owned()));
            node.apply(0, 0, &[("SET half 1", Some(1))]);
        }
        for line in ["GET half", "GET old", "EVAL return 0"] {
            assert_eq!(node.ask(line), LOADING.into());
        }
        node.op(&Op::End, &Steps::default());
        assert_eq!((node.keys(), node.ask("SET a 1")), (left.to_owned(), Reply::OK));
    }
}

#[test]
fn the_old_copy_makes_room_for_every_database_of_the_new_one() {
    let mut node = Node::streaming();
    node.apply(0, 100, &[("SET a 1", None), ("COPY a b DB 249", None), ("COPY a c DB 7", Some(110))]);
    node.change(0, Change::Load("id".to_owned()));
    // Each line needs the database that the line before has moved old keys into, or empties a database again.
    let lines =
        ["SET n 1", "MOVE n 248", "SET m 1", "SWAPDB 0 249", "SWAPDB 249 247", "SWAPDB 246 1", "FLUSHDB"];
    for (line, from) in lines.into_iter().zip(0..) {
        assert_eq!(node.apply(0, from, &[(line, Some(from + 1))]), Verdict::Applied);
        let mut abandoned = node.clone();
        abandoned.op(&Op::End, &Steps::default());
        assert_eq!(abandoned.keys(), "0:a 249:b 7:c", "{line}");
    }
    node.change(0, Change::Loaded(100, 0));
    assert_eq!(node.keys(), "247:m 248:n");
}

#[test]
fn a_load_without_a_spare_database_stops_and_keeps_the_old_copy() {
    let mut node = Node::streaming();
    node.apply(0, 100, &[("SET a 1", Some(101))]);
    for number in 1..u64::from(MAX_DATABASES) {
        node.apply(0, 100 + number, &[(&format!("COPY a a DB {number}"), Some(101 + number))]);
    }
    let before = node.keys();
    node.change(0, Change::Load("id".to_owned()));
    assert_eq!(node.apply(0, 0, &[("SET new 1", Some(1))]), Verdict::Stale);
    assert!(node.source(0).stoppage().unwrap().contains("more than 250 databases"));
    node.op(&Op::End, &Steps::default());
    assert_eq!(node.keys(), before);
}

#[test]
fn a_second_source_of_one_origin_is_stopped() {
    let (mut node, claim) = (Node::following(3), |origin: &str| Change::Claim(origin.to_owned()));
    for (source, origin) in [(0, "a"), (0, "a"), (1, "b"), (1, "c"), (2, "b")] {
        assert_eq!(node.change(source, claim(origin)), Verdict::Applied);
    }
    let repeated = Op::Change { source: 2, token: node.source(2).token, next: 1, change: claim("a") };
    assert_eq!([0, 1].map(|_| node.op(&repeated, &Steps::default())), [Verdict::Stale; 2]);
    assert!(node.source(2).stoppage().unwrap().contains("it has the same data as host:1;"));
}

/// A node whose list `l` takes a few thousand steps of work to copy.
fn with_list() -> Node {
    let mut node = Node::streaming();
    node.apply(0, 100, &[(&format!("RPUSH l{}", " x".repeat(1000)), Some(110))]);
    node
}

#[test]
fn each_command_and_transaction_of_a_source_has_the_limits_of_a_client() {
    let (mut node, copies) = (with_list(), ["COPY l a", "COPY l b", "COPY l c", "COPY l d"]);
    node.1.1.work = 3000;
    let lines: Vec<_> = copies.into_iter().zip([Some(111), Some(112), None, Some(114)]).collect();
    let mut old = Node(node.0.clone(), Entries(PREVIOUS, node.1.1));
    assert_eq!(old.apply(0, 110, &lines), Verdict::Applied);

    assert_eq!(node.apply(0, 110, &lines), Verdict::Stale);
    assert_eq!((node.keys(), node.source(0).offset()), ("0:a 0:b 0:l".to_owned(), Some(112)));
    assert!(
        node.source(0).is_over_limit() && node.source(0).stoppage().unwrap().contains("limits.command_work")
    );
    node.1 = USUAL;
    node.change(0, Change::Resume(112, "id".to_owned()));
    assert_eq!((node.apply(0, 112, &lines[2..]), node.keys()), (Verdict::Applied, old.keys()));
}

#[test]
fn steps_that_fill_an_entry_continue_in_the_next_and_run_once() {
    let mut node = with_list();
    let lines = [("FLUSHALL", Some(111)), ("INCR n", Some(112)), ("INCR n", Some(113))];
    assert_eq!((node.apply(0, 110, &lines), node.source(0).offset()), (Verdict::Unfinished, Some(111)));
    assert_eq!([0, 1].map(|_| node.apply(0, 110, &lines)), [Verdict::Applied; 2]);
    assert_eq!(node.ask("GET n"), Reply::bulk(b"2"));
}

#[test]
fn only_the_sessions_of_the_newest_import_use_its_copy() {
    let mut node = Node(MemoryKeyspace::new(NOW), USUAL);
    node.ask("SET old 1");
    let open = |node: &mut Node, seed| {
        let id = crate::command::write(&mut node.0, &[b"RAFT.SESSION", b"OPEN"], seed).unwrap();
        let Reply::Bulk(id) = id else { panic!("no session id") };
        String::from_utf8(id.to_vec()).unwrap()
    };
    let begin = |id: &str, replaces| ImportStep::Begin { replaces, sessions: vec![id.into()] };
    let succeeds = |node: &mut Node, step| !node.reply(&Op::Import(step), &Steps::default()).is_error();
    let first = open(&mut node, 1);
    assert!(!succeeds(&mut node, begin(&first, false)) && succeeds(&mut node, begin(&first, true)));
    assert_eq!(node.ask(&format!("RAFT.ONCE {first} 1 SET half 1")), Reply::OK);
    // A repeated beginning drops nothing.
    assert!(succeeds(&mut node, begin(&first, true)));
    assert_eq!(node.ask(&format!("RAFT.ONCE {first} 2 KEYS *")), Reply::Array(vec![Reply::bulk(b"half")]));
    assert!(node.ask(&format!("RAFT.ONCE {first} 3 FLUSHALL")).is_error());

    let second = open(&mut node, 2);
    for line in ["GET half", "SET k v", "FLUSHALL", &format!("RAFT.ONCE {second} 1 SET k v")] {
        assert_eq!(node.ask(line), Reply::error(IMPORTING), "{line}");
    }
    for op in [Op::End, Op::Start(Setup::default(), vec![("host".to_owned(), 1)])] {
        assert_eq!(node.reply(&op, &Steps::default()), Reply::error(IMPORTING));
    }
    assert_eq!(node.ask("raft.readonly 0"), Reply::error(IMPORTING));
    assert!(!succeeds(&mut node, begin(&second, false)) && succeeds(&mut node, begin(&second, true)));
    assert!(node.ask(&format!("RAFT.ONCE {first} 4 SET late 1")).is_error());
    assert!(!succeeds(&mut node, ImportStep::Finish(first.into())));
    node.ask(&format!("RAFT.ONCE {second} 1 SET new 1"));

    let (mut discarded, finish) = (node.clone(), ImportStep::Finish(second.into()));
    assert!(succeeds(&mut discarded, ImportStep::Discard) && !succeeds(&mut discarded, finish.clone()));
    assert_eq!((discarded.keys(), discarded.ask("GET old")), ("0:old".to_owned(), Reply::bulk(b"1")));
    for step in [finish.clone(), finish, ImportStep::Discard] {
        assert!(succeeds(&mut node, step));
        assert_eq!((node.keys(), node.ask("GET new")), ("0:new".to_owned(), Reply::bulk(b"1")));
    }
}

#[test]
fn a_script_that_is_rejected_during_a_load_can_be_retried_with_its_sequence_number() {
    let gate = adapter_api::version::WITH_RETRYABLE_REJECTIONS;
    for (version, retried) in [(gate - 1, LOADING.into()), (gate, Reply::Integer(1))] {
        let mut node = Node(MemoryKeyspace::new(NOW), USUAL);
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
    let mut flushed = node.clone();
    flushed.apply(1, 100, &[("FLUSHALL", Some(110))]);
    node.change(1, Change::Load("id".to_owned()));
    for mut node in [node, flushed] {
        assert_eq!((node.source(0).phase, node.ask("DBSIZE")), (Phase::Waiting, LOADING.into()));
    }
}
