//! The built-in storages pass the conformance suite, and faulty ones fail it.

use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use adapter::byte_map::{ByteMap, Bytes, Changes, Direction, EntryVisitor, MapView};
use adapter::embedded::EmbeddedAdapter;
use adapter::kiwi::KiwiAdapter;
use adapter::{Adapter, Backend, MapAdapter, NoSettings, OpenContext, OpenError, StorageError};
use adapter_conformance::{check_map, check_map_crashes, check_storage, check_storage_with};
use custom_storage::{Redb, Settings};
use tests::engine;
use tests::kiwi::Kiwi;

#[test]
#[ignore = "make test-all: slow"]
fn the_embedded_engine_conforms() {
    check_storage::<EmbeddedAdapter>(|| NoSettings {}).unwrap();
}

#[test]
#[ignore = "make test-all: slow"]
fn the_kiwi_adapter_conforms() {
    engine::on_each_kiwi(|engine| {
        let directory = tempfile::tempdir().unwrap();
        let kiwi = Kiwi::start(engine, &directory.path().join("kiwi"), &["--without", "batcher"]);
        let options =
            conf::Storage { address: kiwi.address(), settle_time: Duration::ZERO, ..Default::default() };
        check_storage_with::<KiwiAdapter>(&options, || NoSettings {}).unwrap();
    });
}

#[derive(Clone, Copy, PartialEq)]
enum Fault {
    /// Commits each key of a batch separately.
    SplitsBatches,
    /// Writes each batch before the previous one.
    ReordersBatches,
    /// Scans forward in both directions.
    IgnoresDirection,
    NeverSyncs,
}

struct Faulty {
    map: Redb,
    fault: Fault,
    previous: Mutex<Changes>,
}

fn with(fault: Fault) -> impl Fn(&Path) -> Result<Faulty, OpenError> {
    move |directory| {
        Ok(Faulty { map: Redb::open_in(directory, &Settings::default())?, fault, previous: Mutex::default() })
    }
}

impl ByteMap for Faulty {
    fn view(&self) -> Result<Box<dyn MapView>, StorageError> {
        let view = self.map.view()?;
        Ok(if self.fault == Fault::IgnoresDirection { Box::new(ForwardOnly(view)) } else { view })
    }

    fn write(&self, changes: &Changes, sync: bool) -> Result<(), StorageError> {
        let mut changes = changes.clone();
        match self.fault {
            Fault::SplitsBatches => {
                return changes.into_iter().try_for_each(|change| self.map.write(&[change].into(), sync));
            }
            Fault::ReordersBatches => {
                changes.extend(std::mem::replace(&mut *self.previous.lock().unwrap(), changes.clone()))
            }
            Fault::IgnoresDirection | Fault::NeverSyncs => {}
        }
        self.map.write(&changes, sync && self.fault != Fault::NeverSyncs)
    }
}

struct ForwardOnly(Box<dyn MapView>);

impl MapView for ForwardOnly {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        self.0.get(key)
    }

    fn scan(
        &self,
        keys: Range<&[u8]>,
        _: Direction,
        visit: &mut EntryVisitor<'_>,
    ) -> Result<(), StorageError> {
        self.0.scan(keys, Direction::Forward, visit)
    }
}

impl Backend for Faulty {
    const NAME: &str = "faulty";
    type Settings = NoSettings;

    fn open(context: &OpenContext<'_>, _: NoSettings) -> Result<Arc<dyn Adapter>, OpenError> {
        Ok(Arc::new(MapAdapter::open(Arc::new(with(Fault::IgnoresDirection)(context.directory)?), context)?))
    }
}

#[test]
#[ignore = "make test-all: slow"]
fn a_map_without_atomicity_or_order_fails() {
    for (fault, rule) in [
        (Fault::SplitsBatches, "batches are atomic"),
        (Fault::ReordersBatches, "batches are applied in order"),
        (Fault::IgnoresDirection, "scans follow the key order"),
    ] {
        assert_eq!(check_map(with(fault)).unwrap_err().rule, rule);
    }
}

#[test]
fn a_map_that_a_crash_tears_fails() {
    assert_eq!(check_map_crashes(with(Fault::SplitsBatches)).unwrap_err().rule, "batches are atomic");
}

#[test]
fn a_map_that_loses_synced_batches_fails() {
    assert_eq!(
        check_map_crashes(with(Fault::NeverSyncs)).unwrap_err().rule,
        "synced batches survive a crash"
    );
}

#[test]
fn a_storage_with_wrong_replies_fails() {
    let violation = check_storage::<Faulty>(|| NoSettings {}).unwrap_err();
    assert!(violation.rule.contains("the model's"), "{violation}");
}
