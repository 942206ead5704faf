//! `MEMORY USAGE`: estimates a key's stored size, in memory or on disk, from its name, its value and the engine's
//! per-element overhead.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::keyspace::{Direction, Flow, Keyspace, Kind, Point};

use crate::command::vector;
use crate::command::{Call, arg, json, meter, text};

/// The overhead of a key in bytes: type, length, expiry time and revision.
const KEY: u64 = 40;
/// The overhead of an element in bytes: its key reference and position.
const ELEMENT: u64 = 16;
/// The default for `SAMPLES`.
const SAMPLES: u64 = 5;

/// The count and total size of the sampled elements.
struct Sample {
    most: u64,
    count: u64,
    bytes: u64,
}

impl Sample {
    fn add(&mut self, bytes: usize) -> Flow {
        self.count += 1;
        self.bytes += bytes as u64;
        if self.count < self.most { Flow::Continue(()) } else { Flow::Break(()) }
    }
}

/// `MEMORY USAGE key [SAMPLES count]`
pub(super) fn usage(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let mut most = SAMPLES;
    for option in call.from(3).chunks(2) {
        most = match option {
            [option, count] if arg::is(option, "samples") => match arg::int(count)? {
                0 => u64::MAX,
                count => u64::try_from(count).map_err(|_| text::SYNTAX)?,
            },
            _ => return Err(text::SYNTAX),
        };
    }
    let key = call.arg(2);
    let Some(meta) = keyspace.meta(key)? else { return Ok(Reply::Null) };
    meter::stream(keyspace)?;
    let mut sample = Sample { most, count: 0, bytes: 0 };
    match meta.kind {
        Kind::String => return Ok(Reply::count(KEY + key.len() as u64 + meta.len)),
        Kind::Json => return Ok(Reply::count(KEY + key.len() as u64 + json::stored_len(keyspace, key)?)),
        Kind::List => {
            keyspace.list_visit(key, 0, Direction::Forward, &mut |_, element| sample.add(element.len()))?;
        }
        Kind::Set => keyspace.set_visit(key, Point(0), &mut |_, member| sample.add(member.len()))?,
        // Each member is indexed twice: by name and by score.
        Kind::SortedSet => keyspace.zset_visit(key, Point(0), &mut |_, member, _| {
            sample.add(2 * (member.len() + size_of::<f64>()) + ELEMENT as usize)
        })?,
        Kind::Hash => {
            let mut add = |_, field: &[u8], value: &[u8]| sample.add(field.len() + value.len());
            keyspace.hash_visit(key, Point(0), &mut add)?;
        }
        Kind::VectorSet => vector::visit_all(keyspace, key, &mut |element| sample.add(element.stored_len()))?,
        Kind::RedisBloom | Kind::ValkeyBloom => {
            (sample.count, sample.bytes) = (1, crate::command::bloom::records::PAGE)
        }
        Kind::Stream => {
            let mut add = |name: &[u8], record: &[u8]| sample.add(name.len() + record.len());
            keyspace.stream_visit(key, &[], &[u8::MAX], Direction::Forward, &mut add)?;
        }
    }
    let average = sample.bytes.checked_div(sample.count).unwrap_or(0);
    Ok(Reply::count(KEY + key.len() as u64 + meta.len.saturating_mul(ELEMENT + average)))
}

#[cfg(test)]
mod tests {
    use adapter_api::Reply;
    use adapter_memory::MemoryKeyspace;

    use crate::command::write;

    fn call(keyspace: &mut MemoryKeyspace, line: &str) -> Reply {
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        write(keyspace, &args, 1).unwrap()
    }

    #[test]
    fn usage_grows_with_the_value_and_sampling_matches_a_full_scan() {
        let mut keyspace = MemoryKeyspace::new(1);
        let long = "x".repeat(1000);
        let mut before = 0;
        for (line, key) in [
            ("SET short 1".to_owned(), "short"),
            (format!("RPUSH list {}", ["xxxxxxxxxx"; 100].join(" ")), "list"),
            (format!("HSET hash a {long} b {long} c {long} d {long} e {long} f {long}"), "hash"),
        ] {
            call(&mut keyspace, &line);
            let usage = call(&mut keyspace, &format!("MEMORY USAGE {key}"));
            assert_eq!(usage, call(&mut keyspace, &format!("MEMORY USAGE {key} SAMPLES 0")));
            let Reply::Integer(bytes) = usage else { panic!("{usage:?}") };
            assert!(bytes > before, "{key} takes {bytes}");
            before = bytes;
        }
        assert_eq!(call(&mut keyspace, "MEMORY USAGE none"), Reply::Null);
    }
}
