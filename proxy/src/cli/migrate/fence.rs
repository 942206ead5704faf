//! Blocks writes to a source after the cut-over, since they would never reach the cluster.

use std::time::Duration;

use super::dialect::missing_key;
use super::sources::Sources;
use crate::cli::Failure;
use crate::resp::client::Value;

const REPLICAS: &str = "min-replicas-to-write";
/// The parameter above has no effect while this one is 0.
const LAG: &str = "min-replicas-max-lag";
/// More replicas than any server has.
const UNREACHABLE: &str = "2147483647";
const DAY_MS: &str = "86400000";

/// The strongest fencing method that all sources permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fence {
    /// Writes fail for lack of replicas.
    Refuse,
    /// Writes hang.
    Pause,
    /// A raft-proxy refuses writes through its log. This also serves as its pause: `CLIENT PAUSE` holds neither expiry nor
    /// commands that have started.
    ReadOnly {
        was_closed: bool,
    },
    None,
}

fn read_only(is_on: bool) -> [&'static str; 3] {
    ["RAFT.CLUSTER", "READONLY", if is_on { "ON" } else { "OFF" }]
}

impl Fence {
    /// Whether the sources can be paused, and their fence. It changes nothing.
    pub(super) fn probe(sources: &mut Sources) -> Result<(bool, Self), Failure> {
        let works = |reply: Value| !matches!(reply, Value::Error(_));
        if sources.is_proxy {
            let (key, mut reply) = (missing_key(), None);
            // Only the shard that has the key's slot answers.
            for source in &mut sources.servers {
                if reply
                    .as_ref()
                    .is_none_or(|reply| matches!(reply, Value::Error(error) if error.starts_with("MOVED")))
                {
                    reply = Some(source.try_call(&["DEL", &key])?);
                }
            }
            let Some(reply) = reply else { return Ok((false, Self::None)) };
            let source = &mut sources.servers[0];
            let was_closed = match reply {
                Value::Error(error) if error.starts_with("READONLY") => true,
                Value::Error(_) => return Ok((false, Self::None)),
                _ => false,
            };
            let can_close = works(source.try_call(&read_only(was_closed))?);
            return Ok((can_close, if can_close { Self::ReadOnly { was_closed } } else { Self::None }));
        }
        let (mut can_pause, mut can_configure) = (true, true);
        for source in &mut sources.servers {
            can_pause &= works(source.try_call(&["CLIENT", "PAUSE", "0", "WRITE"])?);
            can_configure &= match source.config(REPLICAS)? {
                Some(value) => works(source.try_call(&["CONFIG", "SET", REPLICAS, &value])?),
                None => false,
            };
        }
        let fence = match (can_configure, can_pause) {
            (true, _) => Self::Refuse,
            (false, true) => Self::Pause,
            (false, false) => Self::None,
        };
        Ok((can_pause, fence))
    }

    pub(super) fn plan(self) -> &'static str {
        match self {
            Self::Refuse | Self::ReadOnly { .. } => "the source will refuse writes afterwards",
            Self::Pause => "the source forbids CONFIG SET, so its writes will stay paused for 24 hours",
            Self::None => "nothing can keep writes from the source afterwards",
        }
    }

    /// Stops the sources' writes. Except on a raft-proxy, that times out if this process dies.
    pub(super) fn pause(self, sources: &mut Sources, timeout: Duration) -> Result<(), Failure> {
        if let Self::ReadOnly { .. } = self {
            return self.raise(sources);
        }
        let millis = timeout.as_millis().to_string();
        sources
            .servers
            .iter_mut()
            .try_for_each(|source| source.call(&["CLIENT", "PAUSE", &millis, "WRITE"]).map(drop))
    }

    pub(super) fn unpause(self, sources: &mut Sources) -> Result<(), Failure> {
        sources.servers.iter_mut().try_for_each(|source| match self {
            Self::ReadOnly { was_closed } => source.call(&read_only(was_closed)).map(drop),
            _ => source.try_call(&["CLIENT", "UNPAUSE"]).map(drop),
        })
    }

    pub(super) fn raise(self, sources: &mut Sources) -> Result<(), Failure> {
        for source in &mut sources.servers {
            match self {
                Self::Refuse => {
                    let lag = source.config(LAG)?.filter(|lag| lag != "0").unwrap_or_else(|| "10".to_owned());
                    // Before Redis 7, one command sets one parameter.
                    source.call(&["CONFIG", "SET", LAG, &lag])?;
                    source.call(&["CONFIG", "SET", REPLICAS, UNREACHABLE])?
                }
                Self::Pause => source.call(&["CLIENT", "PAUSE", DAY_MS, "WRITE"])?,
                Self::ReadOnly { .. } => source.call(&read_only(true))?,
                Self::None => continue,
            };
        }
        Ok(())
    }

    /// Describes the fence's effect and how to undo it.
    pub(super) fn description(self) -> String {
        match self {
            Self::Refuse => format!(
                "The source refuses writes with NOREPLICAS until it restarts, and still serves its old data. To undo \
                 that: CONFIG SET {REPLICAS} 0"
            ),
            Self::Pause => {
                "Writes to the source hang for 24 hours, or until it restarts, and it still serves its old \
                            data. To undo that: CLIENT UNPAUSE"
                    .to_owned()
            }
            Self::ReadOnly { .. } => {
                "The source refuses writes with READONLY, and still serves its old data. To undo that: raft-proxy ctl \
                 read-only off"
                    .to_owned()
            }
            Self::None => {
                "The source still accepts writes, which do not reach the cluster. Shut it down.".to_owned()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::migrate::mock::migration;

    #[test]
    fn each_parameter_is_set_by_a_command_of_its_own() {
        let (record, commands) = std::sync::mpsc::channel();
        let source = move |command: &str| record.send(command.to_owned()).ok().and(None);
        Fence::Refuse.raise(&mut migration(source, |_| None).sources).unwrap();
        assert_eq!(
            Vec::from_iter(commands.try_iter().filter(|command| command.starts_with("CONFIG SET"))),
            ["CONFIG SET min-replicas-max-lag 10", "CONFIG SET min-replicas-to-write 2147483647"]
        );
    }
}
