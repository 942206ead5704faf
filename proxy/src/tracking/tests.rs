//! Tests the invalidations that storage events produce.

use adapter::keyspace::DatabaseKey;
use adapter::{CommandBuffer, Reply};

use super::*;

struct Told {
    tracking: Arc<Tracking>,
    clients: Arc<Clients>,
}

struct Peer(Arc<Client>, Tracker);

impl Told {
    fn new() -> Self {
        let config = Live::new(conf::ClusterConfig::default());
        let clients = Arc::new(Clients::new(config.clone()));
        Self { tracking: Arc::new(Tracking::new(Arc::clone(&clients), config)), clients }
    }

    fn peer(&self, options: Option<Options>, prefixes: &[&'static str]) -> Peer {
        let address = ([127, 0, 0, 1], 1).into();
        let client = self.clients.add(address, address, -1);
        client.shown().protocol = Protocol::Resp3;
        let mut tracker = Tracker::default();
        if let Some(options) = options {
            let prefixes = prefixes.iter().map(|prefix| Bytes::from_static(prefix.as_bytes())).collect();
            self.tracking.start(&client, &mut tracker, options, prefixes);
        }
        Peer(client, tracker)
    }

    fn read(&self, peer: &Peer, keys: &[&str]) {
        self.tracking.remember(peer.0.number, keys.iter().map(|key| key.as_bytes()));
    }

    fn changed(&self, by: Option<&Peer>, keys: &[&'static str]) {
        let mut events = vec![Event::By(by.map_or(Writer::Others, |peer| Writer::Connection(peer.0.number)))];
        events.extend(keys.iter().map(|key| Event::Changed(DatabaseKey::of_first(*key))));
        self.tracking.hear(&events);
    }
}

impl Peer {
    /// Drains the client's pushes, each as its keys or as its type and argument.
    fn told(&self) -> Vec<String> {
        let text = |reply: &Reply| match reply {
            Reply::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
            other => format!("{other:?}"),
        };
        let push = |push: Arc<Reply>| match &*push {
            Reply::Push(items) => match &items[..] {
                [_, Reply::Array(keys)] => keys.iter().map(text).collect::<Vec<_>>().join(" "),
                [word, other] => format!("{} {}", text(word), text(other)),
                other => format!("{other:?}"),
            },
            other => format!("{other:?}"),
        };
        std::iter::from_fn(|| self.0.mailbox.take()).map(push).collect()
    }
}

const PLAIN: Options =
    Options { redirect: 0, broadcasts: false, opts_in: false, opts_out: false, no_loop: false };

#[test]
fn readers_are_invalidated_once_except_a_noloop_writer() {
    let told = Told::new();
    let [one, other] =
        [PLAIN, Options { no_loop: true, ..PLAIN }].map(|options| told.peer(Some(options), &[]));
    told.read(&one, &["a", "b"]);
    told.read(&other, &["a"]);
    told.changed(Some(&other), &["a", "a", "c"]);
    assert_eq!((one.told(), other.told()), (vec!["a".to_owned()], vec![]));
    told.changed(Some(&one), &["a", "b"]);
    assert_eq!((one.told(), other.told()), (vec!["b".to_owned()], vec!["a".to_owned()]));
}

#[test]
fn bcast_sends_one_invalidation_per_prefix_and_batch() {
    let told = Told::new();
    let broadcasts = Options { broadcasts: true, ..PLAIN };
    let all = told.peer(Some(broadcasts), &["", "a:"]);
    let quiet = told.peer(Some(Options { no_loop: true, ..broadcasts }), &["a:"]);
    told.tracking.hear(&[
        Event::Changed(DatabaseKey::of_first("a:2")),
        Event::By(Writer::Connection(quiet.0.number)),
        Event::Changed(DatabaseKey::of_first("a:1")),
        Event::By(Writer::Others),
        Event::Changed(DatabaseKey::of_first("b")),
        Event::Changed(DatabaseKey { database: 252, key: Bytes::from_static(b"a:script") }),
    ]);
    assert_eq!(all.told(), ["a:1 a:2 b", "a:1 a:2"]);
    assert_eq!(quiet.told(), ["a:2"]);
    told.changed(Some(&quiet), &["a:1"]);
    assert!(quiet.told().is_empty());
}

#[test]
fn redirect_target_gets_invalidations_until_it_disconnects() {
    let told = Told::new();
    let target = told.peer(None, &[]);
    let tracks = told.peer(Some(Options { redirect: target.0.id, ..PLAIN }), &[]);
    told.read(&tracks, &["a", "b"]);
    told.changed(None, &["a"]);
    assert_eq!((target.told(), tracks.told()), (vec!["a".to_owned()], vec![]));
    target.0.ask(Directive::Drain);
    told.changed(None, &["b"]);
    assert_eq!(tracks.told(), [format!("tracking-redir-broken Integer({})", target.0.id)]);
    assert!(tracks.0.line().contains("flags=tR "));
    told.clients.remove(&target.0);
    told.read(&tracks, &["a"]);
    told.changed(None, &["a"]);
    assert_eq!(tracks.told().len(), 1);
}

#[test]
fn flush_invalidates_all_tracking_clients_and_empties_the_table() {
    let told = Told::new();
    let tracks = told.peer(Some(PLAIN), &[]);
    let other = told.peer(None, &[]);
    told.read(&tracks, &["a"]);
    told.tracking.hear(&[Event::ChangedAll(Some(0)), Event::ChangedAll(Some(1))]);
    told.changed(None, &["a"]);
    assert_eq!((tracks.told(), other.told()), (vec!["invalidate Null".to_owned()], vec![]));
    assert_eq!(told.tracking.totals().keys, 0);
}

#[tokio::test]
async fn keys_of_a_closed_connection_are_removed() {
    let told = Told::new();
    let mut tracks = told.peer(Some(Options { broadcasts: true, ..PLAIN }), &["x"]);
    told.read(&tracks, &["a", "b"]);
    told.tracking.leave(&tracks.0, &mut tracks.1);
    // The sweep is a task of its own, and the only other one.
    while told.tracking.totals().keys > 0 {
        tokio::task::yield_now().await;
    }
    told.read(&tracks, &["late"]);
    let Totals { clients, keys, items, prefixes } = told.tracking.totals();
    assert_eq!((clients, keys, items, prefixes), (0, 0, 0, 0));
}

/// The apply starts while no client tracks keys, so it records no individual changes.
#[tokio::test]
async fn tracking_enabled_during_an_apply_misses_no_change() {
    use adapter::memory::MemoryAdapter;
    use adapter::{Adapter, Batch, Position, Run};

    /// Turns tracking on right after the storage has asked which events are wanted.
    struct Late(Told, Mutex<Option<Peer>>);
    impl Listener for Late {
        fn wants(&self) -> EventInterest {
            let wants = self.0.tracking.wants();
            self.1
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .get_or_insert_with(|| self.0.peer(Some(PLAIN), &[]));
            wants
        }
        fn hear(&self, events: &[Event]) {
            self.0.tracking.hear(events);
        }
    }
    let adapter = MemoryAdapter::new();
    let late = Arc::new(Late(Told::new(), Mutex::default()));
    adapter.listeners().add(Arc::<Late>::clone(&late));
    let mut commands = CommandBuffer::default();
    commands.push(&[b"SET", b"a", b"1"]);
    let run = || Run { batches: vec![Batch::new(1, 1, [&commands])], position: Position::default() };
    assert!(adapter.apply(run()).await.is_ok());
    let told = |late: &Late| late.1.lock().unwrap_or_else(PoisonError::into_inner).as_ref().map(Peer::told);
    assert_eq!(told(&late), Some(vec!["invalidate Null".to_owned()]));
    assert!(adapter.apply(run()).await.is_ok());
    assert_eq!(told(&late), Some(vec![]), "it has read nothing");
}

#[tokio::test]
async fn flush_and_sweep_empty_a_table_around_the_step_size() {
    for n in SWEPT_AT_ONCE - 1..=SWEPT_AT_ONCE + 1 {
        let told = Told::new();
        let mut peer = told.peer(Some(PLAIN), &[]);
        let keys: Vec<_> = (0..n).map(usize::to_be_bytes).collect();
        let read = || told.tracking.remember(peer.0.number, keys.iter().map(|key| &key[..]));
        read();
        told.tracking.hear(&[Event::ChangedAll(None)]);
        assert_eq!((peer.told().len(), told.tracking.totals().keys), (1, 0));
        read();
        assert_eq!(told.tracking.totals().keys, n);
        told.tracking.leave(&peer.0, &mut peer.1);
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        assert_eq!(told.tracking.totals().keys, 0, "{n}");
    }
}
