//! Redis's `maxmemory-policy`.

/// Which keys are removed when the data exceeds its limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EvictionPolicy {
    /// None: writes are refused instead.
    #[default]
    NoEviction,
    /// Only keys that have an expiry time.
    Volatile(EvictionOrder),
    /// Any key.
    AllKeys(EvictionOrder),
}

/// Which keys are evicted first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EvictionOrder {
    /// The least recently used.
    Lru,
    /// The least frequently used.
    Lfu,
    /// Random keys.
    Random,
    /// Those that expire first.
    Ttl,
}

impl EvictionPolicy {
    /// All policies by name, in Redis's order.
    pub const ALL: &[(&str, Self)] = &[
        ("volatile-lru", Self::Volatile(EvictionOrder::Lru)),
        ("volatile-lfu", Self::Volatile(EvictionOrder::Lfu)),
        ("volatile-random", Self::Volatile(EvictionOrder::Random)),
        ("volatile-ttl", Self::Volatile(EvictionOrder::Ttl)),
        ("allkeys-lru", Self::AllKeys(EvictionOrder::Lru)),
        ("allkeys-lfu", Self::AllKeys(EvictionOrder::Lfu)),
        ("allkeys-random", Self::AllKeys(EvictionOrder::Random)),
        ("noeviction", Self::NoEviction),
    ];

    /// The policy's name in Redis.
    pub fn name(self) -> &'static str {
        Self::ALL.iter().find(|(_, policy)| *policy == self).map_or("", |(name, _)| name)
    }

    /// The eviction order; `None` for `noeviction`.
    pub fn order(self) -> Option<EvictionOrder> {
        match self {
            Self::NoEviction => None,
            Self::Volatile(order) | Self::AllKeys(order) => Some(order),
        }
    }
}
