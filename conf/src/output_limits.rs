//! What a client may leave unread before it is closed: Redis's `client-output-buffer-limit`, in Redis's words.

use std::fmt;
use std::time::Duration;

use crate::value::redis_size;

const MIB: u64 = 1 << 20;

/// What clients of one class may leave unread.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OutputLimit {
    /// At so many bytes the client is closed at once; 0 for no limit.
    pub hard: u64,
    /// At so many it is closed when it has had them for `patience`; 0 for no limit.
    pub soft: u64,
    /// See there.
    pub patience: Duration,
}

/// The limits of all classes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OutputLimits {
    /// Of clients that are in neither of the others.
    pub normal: OutputLimit,
    /// Of stock Redis and Valkey servers that replicate a node.
    pub replica: OutputLimit,
    /// Of clients that are subscribed to something.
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
    /// These limits with those that `text` names: `class hard soft seconds`, any number of times. An error is what
    /// Redis says.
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
#[allow(clippy::unwrap_used, reason = "a test may panic")]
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
