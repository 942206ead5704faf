//! Allocates a port's connection slots, and evicts unproven connections: those that have not yet authenticated or sent
//! a request.
//!
//! One lock guards the table. It is taken when a connection opens, closes or becomes proven, which happens once per
//! RESP client and once per HTTP request.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::sync::Notify;
use tokio::time::timeout;

/// The maximum number of evicted connections that have not closed yet. Eviction pauses at this limit, because each
/// still holds a file descriptor.
const MAX_PENDING_EVICTIONS: usize = 16;
/// How long to wait for evicted connections to close. Their tasks only need to be scheduled.
const EVICTION_TIMEOUT: Duration = Duration::from_millis(100);

/// The connection limits of a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum number of concurrent connections.
    pub connections: usize,
    /// Additional slots for loopback connections.
    pub reserved: usize,
    /// The maximum number of connections per remote address; 0 means unlimited.
    pub per_address: usize,
    /// The minimum age at which an unproven connection can be evicted.
    pub patience: Duration,
}

/// Why a connection is rejected or evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// All slots are in use.
    TooMany,
    /// The per-address limit is reached.
    TooManyFromAddress,
    /// The connection sent nothing, and a new one needed its slot.
    Silent,
    /// The connection did not authenticate in time.
    Unproven,
}

impl Refusal {
    /// Every variant.
    pub const ALL: [Self; 4] = [Self::TooMany, Self::TooManyFromAddress, Self::Silent, Self::Unproven];

    /// The value of the `reason` metric label.
    pub const fn reason(self) -> &'static str {
        match self {
            Self::TooMany => "full",
            Self::TooManyFromAddress => "address",
            Self::Silent => "silent",
            Self::Unproven => "unproven",
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::TooMany => "the connection limit is reached",
            Self::TooManyFromAddress => "the connection limit for its address is reached",
            Self::Silent => "it had sent nothing, and a new connection needed its slot",
            Self::Unproven => "it did not authenticate in time",
        })
    }
}

/// The connection slots of one port.
#[derive(Debug, Default)]
pub(super) struct Slots {
    table: Mutex<Table>,
    /// Notified when an evicted connection closes.
    left: Notify,
}

#[derive(Debug, Default)]
struct Table {
    /// Slots in use, excluding reserved slots and evicted connections.
    taken: usize,
    reserved: usize,
    leaving: usize,
    by_origin: HashMap<IpAddr, usize>,
    /// Evictable connections, oldest first.
    unproven: BTreeMap<u64, Unproven>,
    last_ticket: u64,
}

#[derive(Debug)]
struct Unproven {
    since: Instant,
    told: Arc<EvictionSignal>,
}

/// A connection's eviction signal. Set only while the table is locked.
#[derive(Debug, Default)]
struct EvictionSignal {
    to_go: AtomicBool,
    bell: Notify,
}

/// How a slot was obtained.
#[derive(Debug)]
pub(crate) enum Granted {
    /// The slot was free.
    Free(Slot),
    /// The slot was taken from a connection that had been silent for the given time.
    Evicted(Slot, Duration),
}

/// A connection's slot, released on drop.
#[derive(Debug)]
pub struct Slot {
    slots: Arc<Slots>,
    origin: IpAddr,
    reserved: bool,
    /// The connection's key in `Table::unproven`, while it is evictable.
    ticket: Mutex<Option<u64>>,
    told: Arc<EvictionSignal>,
}

impl Slots {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until another eviction is possible, so that a burst of silent connections does not lock out later ones.
    pub(super) async fn settle(&self) {
        let left = async {
            while self.table().leaving >= MAX_PENDING_EVICTIONS {
                self.left.notified().await;
            }
        };
        // On timeout, the worst outcome is that the next connection is rejected.
        drop(timeout(EVICTION_TIMEOUT, left).await);
    }

    /// Allocates a slot for a connection from `address`.
    pub(super) fn take(self: &Arc<Self>, address: IpAddr, limits: &Limits) -> Result<Granted, Refusal> {
        let is_local = address.to_canonical().is_loopback();
        let origin = origin(address);
        let mut table = self.table();
        let from_there = table.by_origin.get(&origin).copied().unwrap_or(0);
        if !is_local && limits.per_address > 0 && from_there >= limits.per_address {
            return Err(Refusal::TooManyFromAddress);
        }
        let mut gave_way = None;
        let mut reserved = false;
        if table.taken >= limits.connections {
            gave_way = table.make_room(limits.patience);
            if gave_way.is_none() {
                if !is_local || table.reserved >= limits.reserved {
                    return Err(Refusal::TooMany);
                }
                reserved = true;
            }
        }
        let told = Arc::<EvictionSignal>::default();
        *table.by_origin.entry(origin).or_default() += 1;
        let ticket = if reserved {
            table.reserved += 1;
            None
        } else {
            table.taken += 1;
            Some(table.wait(&told))
        };
        drop(table);
        let slot = Slot { slots: Arc::clone(self), origin, reserved, ticket: Mutex::new(ticket), told };
        Ok(match gave_way {
            None => Granted::Free(slot),
            Some(silent) => Granted::Evicted(slot, silent),
        })
    }
}

impl Table {
    /// Evicts the oldest unproven connection and returns its age.
    fn make_room(&mut self, patience: Duration) -> Option<Duration> {
        let oldest = self.unproven.first_entry()?;
        let silent = oldest.get().since.elapsed();
        if silent < patience || self.leaving >= MAX_PENDING_EVICTIONS {
            return None;
        }
        let told = oldest.remove().told;
        told.to_go.store(true, Ordering::Release);
        told.bell.notify_one();
        self.leaving += 1;
        self.taken -= 1;
        Some(silent)
    }

    fn wait(&mut self, told: &Arc<EvictionSignal>) -> u64 {
        self.last_ticket += 1;
        let unproven = Unproven { since: Instant::now(), told: Arc::clone(told) };
        self.unproven.insert(self.last_ticket, unproven);
        self.last_ticket
    }
}

impl Slot {
    /// Whether this is one of the extra slots reserved for loopback connections.
    pub fn is_reserved(&self) -> bool {
        self.reserved
    }

    /// Protects the connection from eviction. Returns false if it has already been evicted.
    pub fn prove(&self) -> bool {
        let mut table = self.slots.table();
        if let Some(ticket) = self.ticket().take() {
            table.unproven.remove(&ticket);
        }
        !self.told.to_go.load(Ordering::Acquire)
    }

    /// Makes an idle connection evictable again, as if it were new. For protocols whose clients reconnect
    /// automatically.
    pub fn rest(&self) {
        let mut table = self.slots.table();
        let mut ticket = self.ticket();
        if !self.reserved && ticket.is_none() && !self.told.to_go.load(Ordering::Acquire) {
            *ticket = Some(table.wait(&self.told));
        }
    }

    /// Completes when the connection is evicted. The connection's task must poll this while the connection is unproven.
    pub async fn given_up(&self) {
        while !self.told.to_go.load(Ordering::Acquire) {
            self.told.bell.notified().await;
        }
    }

    fn ticket(&self) -> MutexGuard<'_, Option<u64>> {
        self.ticket.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut table = self.slots.table();
        if let Some(ticket) = self.ticket().take() {
            table.unproven.remove(&ticket);
        }
        if let Some(count) = table.by_origin.get_mut(&self.origin) {
            *count -= 1;
            if *count == 0 {
                table.by_origin.remove(&self.origin);
            }
        }
        if self.reserved {
            table.reserved -= 1;
        } else if self.told.to_go.load(Ordering::Acquire) {
            table.leaving -= 1;
            self.slots.left.notify_one();
        } else {
            table.taken -= 1;
        }
    }
}

/// The key for per-address limits. IPv6 addresses are grouped by /64, because one host controls a whole /64.
pub(super) fn origin(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => {
            let network = u128::from(address) & !u128::from(u64::MAX);
            IpAddr::V6(Ipv6Addr::from(network))
        }
        v4 @ IpAddr::V4(_) => v4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits =
        Limits { connections: 2, reserved: 1, per_address: 0, patience: Duration::from_secs(60) };

    fn take(slots: &Arc<Slots>, address: &str, limits: &Limits) -> Result<Slot, Refusal> {
        slots.take(address.parse().unwrap(), limits).map(|place| match place {
            Granted::Free(slot) | Granted::Evicted(slot, _) => slot,
        })
    }

    #[test]
    fn reserved_slots_are_additional_and_only_for_loopback() {
        let slots = Arc::<Slots>::default();
        let _others = [(); 2].map(|()| take(&slots, "10.0.0.1", &LIMITS).unwrap());
        assert_eq!(take(&slots, "10.0.0.2", &LIMITS).unwrap_err(), Refusal::TooMany);
        let local = take(&slots, "::ffff:127.0.0.1", &LIMITS).unwrap();
        assert!(local.is_reserved());
        assert_eq!(take(&slots, "127.0.0.1", &LIMITS).unwrap_err(), Refusal::TooMany);
        drop(local);
        assert!(take(&slots, "::1", &LIMITS).unwrap().is_reserved());
    }

    #[test]
    fn the_per_address_limit_is_enforced_and_released_on_close() {
        let limits = Limits { connections: 10, per_address: 1, ..LIMITS };
        let slots = Arc::<Slots>::default();
        let first = take(&slots, "2001:db8::1", &limits).unwrap();
        assert_eq!(take(&slots, "2001:db8::2", &limits).unwrap_err(), Refusal::TooManyFromAddress);
        let _another_network = take(&slots, "2001:db8:0:1::1", &limits).unwrap();
        let _local = [(); 3].map(|()| take(&slots, "127.0.0.1", &limits).unwrap());
        drop(first);
        take(&slots, "2001:db8::2", &limits).unwrap();
        assert!(!slots.table().by_origin.contains_key(&origin("2001:db8::2".parse().unwrap())));
    }

    #[test]
    fn the_oldest_idle_connection_is_evicted_once_it_is_old_enough() {
        let limits = Limits { patience: Duration::ZERO, ..LIMITS };
        let slots = Arc::<Slots>::default();
        let first = take(&slots, "10.0.0.1", &limits).unwrap();
        let second = take(&slots, "10.0.0.1", &limits).unwrap();
        assert!(first.prove());
        first.rest();
        assert_eq!(take(&slots, "10.0.0.1", &LIMITS).unwrap_err(), Refusal::TooMany);
        let third = take(&slots, "10.0.0.1", &limits).unwrap();
        assert!(!second.prove() && first.prove() && third.prove());
        second.rest();
        assert_eq!(take(&slots, "10.0.0.1", &limits).unwrap_err(), Refusal::TooMany);
        drop((first, second, third));
        let table = slots.table();
        assert_eq!((table.taken, table.reserved, table.leaving), (0, 0, 0));
        assert!(table.unproven.is_empty() && table.by_origin.is_empty());
    }

    #[test]
    fn pending_evictions_are_bounded() {
        let limits = Limits { connections: 2 * MAX_PENDING_EVICTIONS, patience: Duration::ZERO, ..LIMITS };
        let slots = Arc::<Slots>::default();
        let mut held: Vec<_> =
            (0..3 * MAX_PENDING_EVICTIONS).map(|_| take(&slots, "10.0.0.1", &limits).unwrap()).collect();
        assert_eq!(take(&slots, "10.0.0.1", &limits).unwrap_err(), Refusal::TooMany);
        held.remove(0);
        take(&slots, "10.0.0.1", &limits).unwrap();
    }
}
