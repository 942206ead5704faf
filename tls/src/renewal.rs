//! Reloads the files of the open ports when they change. Unusable files leave the previous certificate in use.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant, SystemTime};

use arc_swap::ArcSwap;
use conf::Tls;

use crate::files::{Stamp, TlsError};
use crate::loaded::Loaded;

/// How often the files are checked for changes, at most.
const CHECK_EVERY: Duration = Duration::from_secs(1);
const DAY: Duration = Duration::from_secs(24 * 3600);
/// The log warns daily about a certificate that expires within this time.
const SOON: Duration = Duration::from_secs(14 * 24 * 3600);

/// The ports of this process.
static OPEN: Mutex<Vec<Weak<Watched>>> = Mutex::new(Vec::new());

/// Reloads the files that have changed, for every open port.
pub fn refresh() {
    open().iter().for_each(|port| port.check(false));
}

/// Reloads the files of every open port, whether or not they look changed.
pub fn reload() {
    open().iter().for_each(|port| port.check(true));
}

/// When the certificate of each open port expires, in Unix seconds, by the port's name.
pub fn expiries() -> BTreeMap<&'static str, u64> {
    refresh();
    open().iter().filter_map(|port| Some((port.name, port.expiry()?))).collect()
}

fn open() -> Vec<Arc<Watched>> {
    OPEN.lock().unwrap_or_else(PoisonError::into_inner).iter().filter_map(Weak::upgrade).collect()
}

/// The files of one port.
#[derive(Debug)]
pub(crate) struct Watched {
    name: &'static str,
    settings: Tls,
    loaded: ArcSwap<Loaded>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    checked: Instant,
    warned: Instant,
    stamps: [Option<Stamp>; 3],
    /// A reloaded certificate that is outside its validity period. It takes effect if it becomes valid.
    waiting: Option<Loaded>,
}

impl Watched {
    pub(crate) fn open(name: &'static str, settings: &Tls) -> Result<Arc<Self>, TlsError> {
        let now = Instant::now();
        let state = Mutex::new(State { checked: now, warned: now, stamps: stamps(settings), waiting: None });
        let loaded = ArcSwap::from_pointee(Loaded::read(settings)?);
        let port = Arc::new(Self { name, settings: settings.clone(), loaded, state });
        port.warn();
        port.publish();
        let mut open = OPEN.lock().unwrap_or_else(PoisonError::into_inner);
        open.retain(|other| other.strong_count() > 0);
        open.push(Arc::downgrade(&port));
        Ok(port)
    }

    /// The configuration for a new connection.
    pub(crate) fn current(&self) -> Arc<Loaded> {
        self.check(false);
        self.loaded.load_full()
    }

    /// Sets the expiry metric.
    pub(crate) fn publish(&self) {
        if let Some(expiry) = self.expiry() {
            metrics::gauge!("raft_proxy_tls_certificate_expiry_timestamp_seconds", "port" => self.name)
                .set(expiry as f64);
        }
    }

    fn expiry(&self) -> Option<u64> {
        Some(self.loaded.load().facts?.expires().duration_since(SystemTime::UNIX_EPOCH).ok()?.as_secs())
    }

    fn check(&self, force: bool) {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        if !force && state.checked.elapsed() < CHECK_EVERY {
            return;
        }
        state.checked = Instant::now();
        let stamps = stamps(&self.settings);
        if force || stamps != state.stamps {
            (state.stamps, state.waiting) = (stamps, self.read());
        }
        let is_broken = self.loaded.load().out_of_date().is_some();
        if let Some(next) = state.waiting.take_if(|next| is_broken || next.out_of_date().is_none()) {
            self.loaded.store(Arc::new(next));
            self.publish();
            tracing::info!(port = self.name, "the certificates were reloaded");
        } else if state.warned.elapsed() < DAY {
            return;
        }
        state.warned = Instant::now();
        self.warn();
    }

    /// Reads the files, and logs why they cannot be used yet.
    fn read(&self) -> Option<Loaded> {
        let read = Loaded::read(&self.settings);
        if let Some(error) = read.as_ref().map_or_else(|error| Some(error.to_string()), Loaded::out_of_date) {
            tracing::error!(
                port = self.name, %error, "the new certificates cannot be used: keeping the previous ones"
            );
        }
        read.ok()
    }

    fn warn(&self) {
        let Some(facts) = self.loaded.load().facts else { return };
        let left = facts.expires().duration_since(SystemTime::now()).unwrap_or_default();
        if let Some(reason) = facts.out_of_date() {
            tracing::error!(port = self.name, "{reason}");
        } else if left < SOON {
            tracing::warn!(
                port = self.name,
                days = left.as_secs() / DAY.as_secs(),
                "the certificate expires soon"
            );
        }
    }
}

fn stamps(settings: &Tls) -> [Option<Stamp>; 3] {
    [&settings.cert_file, &settings.key_file, &settings.ca_file].map(|path| Stamp::of(path))
}
