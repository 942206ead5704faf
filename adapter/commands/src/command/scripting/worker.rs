//! The per-thread Lua interpreter, with its caches of scripts and libraries.

use std::cell::RefCell;
use std::collections::HashMap;

use adapter_api::Reply;
use adapter_api::bytes_hash::BytesHash;
use adapter_api::error::{Outcome, Stop, StorageError};
use bytes::Bytes;
use quick_cache::Weighter;
use quick_cache::unsync::Cache;
use script::{Api, CostModel, Failed, Interpreter, Library, Limit, Limits, Script};

/// The capacity of a worker's script cache.
const MAX_CACHED: usize = 512;
/// The size of a worker's library cache. Each library and function counts `OVERHEAD` bytes on top of the source.
const LIBRARY_BYTES: u64 = 8 << 20;
const OVERHEAD: usize = 128;

/// The instructions for loading all libraries of one `FUNCTION RESTORE`.
const MAX_LOAD_INSTRUCTIONS: u64 = 1_000_000_000;

const LOAD_TIMEOUT: Stop = Stop::text("ERR Error registering functions: ERR FUNCTION LOAD timeout");

pub(super) struct Worker {
    pub(super) interpreter: Interpreter,
    scripts: HashMap<[u8; 40], Script, BytesHash>,
    libraries: Cache<[u8; 40], Library, LibraryBytes>,
    /// How often a library was compiled to learn its functions.
    #[cfg(test)]
    pub(super) loads: usize,
    /// The interpreter had an internal failure and must be discarded.
    is_broken: bool,
}

#[derive(Clone)]
struct LibraryBytes;

impl Weighter<[u8; 40], Library> for LibraryBytes {
    fn weight(&self, _: &[u8; 40], library: &Library) -> u64 {
        (library.source().len() + OVERHEAD * (1 + library.functions().len())) as u64
    }
}

thread_local! {
    static WORKER: RefCell<Option<Box<Worker>>> = const { RefCell::new(None) };
}

/// Runs `work` with this thread's worker, which is created on demand and discarded if it breaks.
pub(super) fn with_worker<T>(work: impl FnOnce(&mut Worker) -> Outcome<T>) -> Outcome<T> {
    WORKER.with(|slot| {
        let mut worker = slot.take().map_or_else(|| Worker::start().map(Box::new), Ok)?;
        let result = work(&mut worker);
        if !worker.is_broken {
            slot.replace(Some(worker));
        }
        result
    })
}

impl Worker {
    fn start() -> Outcome<Self> {
        let failed = |failed: Failed| StorageError::Engine { what: "start Lua", reason: failed.to_string() };
        let interpreter = Interpreter::new(Limits::default()).map_err(failed)?;
        Ok(Self {
            interpreter,
            scripts: HashMap::default(),
            libraries: Cache::with_weighter(LIBRARY_BYTES, LibraryBytes),
            #[cfg(test)]
            loads: 0,
            is_broken: false,
        })
    }

    /// Converts an interpreter result into a command outcome.
    pub(super) fn settle<T>(&mut self, result: Result<T, Failed>) -> Outcome<T> {
        result.map_err(|failed| self.stop(failed))
    }

    /// Converts an interpreter failure into an error reply or a storage error.
    pub(super) fn stop(&mut self, failed: Failed) -> Stop {
        self.is_broken |= matches!(failed, Failed::Broken(_));
        match failed {
            Failed::Reply(Reply::Error(text)) => Stop::Error(text),
            Failed::OverLimit(limit) => Stop::say(limit.to_string()),
            // Other nodes may have had enough memory, so continuing would make this node diverge.
            failed if failed.is_out_of_memory() => {
                Stop::Storage(StorageError::Engine { what: "run a script", reason: failed.to_string() })
            }
            failed => Stop::say(failed.to_string().replace(['\r', '\n'], " ")),
        }
    }

    /// The script with this SHA-1. Calls `read` on a cache miss.
    pub(super) fn script(
        &mut self,
        name: [u8; 40],
        read: impl FnOnce() -> Outcome<Script>,
    ) -> Outcome<Script> {
        kept(&mut self.scripts, name, read)
    }

    /// Caches a script.
    pub(super) fn keep(&mut self, script: &Script) {
        // It cannot fail.
        let _ = kept(&mut self.scripts, *script.sha(), || Ok(script.clone()));
    }

    /// The library whose source has this hash. Loads it on a cache miss.
    pub(super) fn library(
        &mut self,
        hash: [u8; 40],
        source: impl FnOnce() -> Outcome<Bytes>,
    ) -> Outcome<Library> {
        if let Some(library) = self.libraries.get(&hash) {
            return Ok(library.clone());
        }
        // A library that was stored before cluster version 8 may exceed the limits at the current prices.
        let source = source()?;
        let library = match self.load(source.clone(), Api::Current, CostModel::Current) {
            Err(Stop::Error(_)) => self.load(source, Api::Current, CostModel::Legacy),
            loaded => loaded,
        }?;
        self.libraries.insert(hash, library.clone());
        Ok(library)
    }

    /// Loads a library. The load limits are not configurable, so the result is the same on every node.
    pub(super) fn load(&mut self, source: Bytes, newest: Api, prices: CostModel) -> Outcome<Library> {
        #[cfg(test)]
        {
            self.loads += 1;
        }
        match self.interpreter.load(source, newest, prices) {
            Err(Failed::OverLimit(Limit::Instructions)) => Err(LOAD_TIMEOUT),
            loaded => self.settle(loaded),
        }
    }

    /// Loads the libraries of one command.
    pub(super) fn load_all(
        &mut self,
        sources: Vec<Bytes>,
        newest: Api,
        prices: CostModel,
    ) -> Outcome<Vec<Library>> {
        let mut used = 0;
        let load = |source| {
            let library = self.load(source, newest, prices)?;
            used += self.interpreter.instructions_used();
            if used > MAX_LOAD_INSTRUCTIONS && prices == CostModel::Current {
                Err(LOAD_TIMEOUT)
            } else {
                Ok(library)
            }
        };
        sources.into_iter().map(load).collect()
    }
}

fn kept<T: Clone>(
    all: &mut HashMap<[u8; 40], T, BytesHash>,
    name: [u8; 40],
    make: impl FnOnce() -> Outcome<T>,
) -> Outcome<T> {
    if let Some(found) = all.get(&name) {
        return Ok(found.clone());
    }
    let made = make()?;
    if all.len() >= MAX_CACHED {
        all.clear();
    }
    all.insert(name, made.clone());
    Ok(made)
}
