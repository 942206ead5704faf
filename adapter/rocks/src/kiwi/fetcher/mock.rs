//! A worker whose fetches the test answers, without a Kiwi.

use adapter_api::KeyspaceMut;
use conf::Storage;

use super::*;
use crate::embedded::db::schema::Record;
use crate::embedded::offload::value_ref::Value;
use crate::embedded::tests::commit;
use crate::kiwi::import::relay::Relay;
use crate::kiwi::write_behind::{InlineLimits, Worker};

/// Replaces the key `k` with an evicted string.
pub(in crate::kiwi) fn put_remote(store: &Store, value: &[u8]) {
    put_remote_strings(store, ["k"], ValuePointer::of(value));
}

/// Replaces each key with an evicted string.
pub(in crate::kiwi) fn put_remote_strings(
    store: &Store,
    keys: impl IntoIterator<Item: AsRef<[u8]>>,
    pointer: ValuePointer,
) {
    commit(store, |txn| {
        keys.into_iter().try_for_each(|key| {
            txn.remove(key.as_ref())?;
            txn.save(key.as_ref(), None, Some(Record::inline(pointer.len)), Value::Remote(pointer))
        })
    });
    store.lock_and_drain().unwrap();
}

/// Runs `test` outside the runtime. `value` answers each fetch, which it knows by its number from 1.
pub(in crate::kiwi) fn with_worker<T>(
    mut value: impl FnMut(u32, &Store) -> Option<Bytes> + Send + 'static,
    test: impl FnOnce(&Worker) -> T,
) -> T {
    let (dir, runtime) = (tempfile::tempdir().unwrap(), tokio::runtime::Runtime::new().unwrap());
    let mut worker = runtime.block_on(async { unconnected_worker(dir.path()) });
    let (store, (requests, mut incoming)) = (worker.index.store(), mpsc::unbounded_channel());
    worker.fetcher.requests = requests;
    runtime.spawn(async move {
        let mut number = 0;
        while let Some(FetchRequest { needs, answer }) = incoming.recv().await {
            number += 1;
            let value = value(number, &store);
            drop(answer.send(Ok(needs.into_iter().map(|need| (need, value.clone())).collect())));
        }
    });
    test(&worker)
}

fn unconnected_worker(dir: &std::path::Path) -> Worker {
    let index = Arc::new(EmbeddedAdapter::open_tracked(dir, &Storage::default(), false).unwrap());
    let config = Storage { address: String::new(), cache_size: 0, hurry: false, ..Storage::default() };
    let (client, lists) = (Arc::new(Client::new(&config)), Arc::<ListLocks>::default());
    let (connection, state) = watch::channel(ConnectionState::Up { instances: 1 });
    Worker {
        relay: Arc::new(Relay::new(Client::unwatched(&config), Duration::ZERO, adapter_api::Claim::Claimed)),
        fetcher: Fetcher::new(client.clone(), index.clone(), state, lists.clone(), &config),
        client,
        index,
        connection,
        lists,
        control: Arc::default(),
        settle_time: Duration::ZERO,
        inline: InlineLimits { keep: 0, reply: usize::MAX },
        is_standalone: false,
        runtime: Handle::current(),
    }
}

#[tokio::test(start_paused = true)]
async fn a_fetch_waits_a_limited_time_for_the_first_connection() {
    let dir = tempfile::tempdir().unwrap();
    let worker = unconnected_worker(dir.path());
    let step = Duration::from_millis(10);
    for (delay, is_served) in [(FIRST_CONNECTION - step, true), (FIRST_CONNECTION + step, false)] {
        worker.connection.send_replace(ConnectionState::Connecting("connecting".to_owned()));
        let connect = async {
            tokio::time::sleep(delay).await;
            worker.connection.send_replace(ConnectionState::Up { instances: 1 });
        };
        let (fetched, ()) = tokio::join!(worker.fetcher.fetch(Vec::new()), connect);
        assert_eq!(fetched.is_ok(), is_served, "{delay:?}");
    }
}
