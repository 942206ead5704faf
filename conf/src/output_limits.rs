//! Redis's `client-output-buffer-limit`: how much unread output a client may have before it is disconnected.

use std::fmt;
use std::time::Duration;

use crate::value::redis_size;

const MIB: u64 = 1 << 20;

/// The output buffer limits of one client class.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutputLimit {
    /// The client is disconnected as soon as it reaches this many bytes; 0 for no limit.
    pub hard: u64,
    /// The client is disconnected after staying at this many bytes for `patience`; 0 for no limit.
    pub soft: u64,
    /// How long a client may exceed the soft limit.
    pub patience: Duration,
}

/// The limits of all classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputLimits {
    /// For clients that are neither replicas nor subscribers.
    pub normal: OutputLimit,
    /// For stock Redis and Valkey servers that replicate from a node.
    pub replica: OutputLimit,
    /// For clients with a subscription.
    pub pubsub: OutputLimit,
}

impl Default for OutputLimits {
    fn default() -> Self {
        let limit = |hard, soft| OutputLimit { hard, soft, patience: Duration::from_secs(60) };
        Self {
            normal: OutputLimit::default(),
            replica: limit(256 * MIB, 64 * MIB),
            pubsub: limit(32 * MIB, 8 * MIB),
        }
    }
}

impl OutputLimits {
    /// Overrides the limits of the classes in `text`, a sequence of `class hard soft seconds`. Errors match Redis's.
    pub fn with(mut self, text: &str) -> Result<Self, &'static str> {
        let words: Vec<&str> = text.split_whitespace().collect();
        if !words.len().is_multiple_of(4) {
            return Err("Wrong number of arguments in buffer limit configuration.");
        }
        for named in words.chunks(4) {
            let class = match named[0].to_ascii_lowercase().as_str() {
                "normal" => &mut self.normal,
                "slave" | "replica" => &mut self.replica,
                "pubsub" => &mut self.pubsub,
                _ => return Err("Invalid client class specified in buffer limit configuration."),
            };
            let seconds = named[3].parse::<u32>().ok();
            let (Some(hard), Some(soft), Some(seconds)) =
                (redis_size(named[1]), redis_size(named[2]), seconds)
            else {
                return Err("Error in hard, soft or soft_seconds setting in buffer limit configuration.");
            };
            *class = OutputLimit { hard, soft, patience: Duration::from_secs(seconds.into()) };
        }
        Ok(self)
    }
}

impl fmt::Display for OutputLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let classes = [("normal", self.normal), (" slave", self.replica), (" pubsub", self.pubsub)];
        classes.iter().try_for_each(|(name, OutputLimit { hard, soft, patience })| {
            write!(f, "{name} {hard} {soft} {}", patience.as_secs())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_written_as_redis_writes_them_and_classes_that_are_not_named_stay() {
        let limits = OutputLimits::default();
        let text = "normal 0 0 0 slave 268435456 67108864 60 pubsub 33554432 8388608 60";
        assert_eq!(limits.to_string(), text);
        let changed = limits.with("replica 1mb 2kb 3 PUBSUB 5 6 7").unwrap();
        assert_eq!(changed.to_string(), "normal 0 0 0 slave 1048576 2048 3 pubsub 5 6 7");
        assert_eq!(changed.with(text).unwrap(), limits);
        for wrong in ["normal 1 2", "master 1 2 3", "normal 1 x 3", "normal 1 2 -3", "normal -1 2 3"] {
            assert!(limits.with(wrong).is_err(), "{wrong}");
        }
    }
}
