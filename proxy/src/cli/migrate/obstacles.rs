//! Finds the keys that cannot arrive unchanged.

use adapter::Stop;
use adapter::command::generic::rdb::json;
use adapter::keyspace::Kind;
use bytes::Bytes;

use super::dialect::{Dialect, Method};
use super::server::{Server, keyed};
use super::{by_type, kvrocks};
use crate::cli::Failure;
use crate::resp::client::{Call, Value};

const BIT_ORDER: &str = "is a bitmap, whose bits Kvrocks orders differently for SETBIT and BITFIELD; name the keys that \
                         are used with BITFIELD by --bitfields PATTERN, or pass --bitfields '' if there are none";

/// Why a key cannot be copied.
pub(super) struct Obstacle {
    /// The rest of a sentence that begins with the key.
    pub(super) reason: String,
    /// Whether `--skip-unsupported` leaves the key out.
    pub(super) can_skip: bool,
}

/// The obstacle of each key, if it has one.
pub(super) fn find(
    source: &mut Server,
    keys: &[Bytes],
    dialect: Dialect,
) -> Result<Vec<Option<Obstacle>>, Failure> {
    let is_by_type = dialect.method == Method::ByType;
    let is_order_unknown = source.kvrocks.as_ref().is_some_and(|kvrocks| kvrocks.bitfields.is_none());
    let types: Vec<Call> = keys.iter().map(|key| keyed("TYPE", key, &[])).collect();
    let kinds: Vec<String> = source.checked(&types, |_| false)?.iter().map(Value::text).collect();
    let read = |(key, kind): (&Bytes, &String)| match &**kind {
        "ReJSON-RL" => Some(keyed("JSON.GET", key, &[])),
        "stream" if is_by_type => Some(vec![
            "XINFO".into(),
            "STREAM".into(),
            key.clone(),
            "FULL".into(),
            "COUNT".into(),
            "1".into(),
        ]),
        "bitmap" if is_order_unknown => Some(kvrocks::metadata(key)),
        _ => None,
    };
    let reads: Vec<Option<Call>> = keys.iter().zip(&kinds).map(read).collect();
    let mut replies = source.read(&reads.iter().flatten().cloned().collect::<Vec<_>>())?.into_iter();
    let has_bitmaps = is_order_unknown && kinds.iter().any(|kind| kind == "bitmap");
    let info = has_bitmaps.then(|| source.info(&[])).transpose()?;
    let skippable = |reason: String| Obstacle { reason, can_skip: true };
    let obstacle = |(kind, read): (&String, &Option<Call>)| match (
        &**kind,
        read.as_ref().and_then(|_| replies.next()),
    ) {
        // A cluster that follows can skip only whole types.
        ("ReJSON-RL", Some(Value::Text(text))) => of_document(&text).map(|reason| match dialect.method {
            Method::Psync => {
                Obstacle { reason: format!("{reason}; --exclude leaves it out"), can_skip: false }
            }
            Method::Dump | Method::ByType => skippable(reason),
        }),
        ("stream", Some(stream)) if stream.field("iids-tracked").integer() > Some(0) => {
            Some(skippable("has idempotent producers, which only DUMP can read".to_owned()))
        }
        ("stream", Some(stream))
            if stream
                .field("groups")
                .items()
                .iter()
                .any(|group| group.field("nacked-count").integer() > Some(1)) =>
        {
            Some(skippable("has entries that XNACK has released, whose order only DUMP can read".to_owned()))
        }
        // A key that has gone has no metadata.
        ("bitmap", Some(metadata)) if !metadata.items().is_empty() => {
            let is_known = info.as_ref().is_some_and(|info| kvrocks::is_from_setbit(&metadata, info));
            (!is_known).then(|| Obstacle { reason: BIT_ORDER.to_owned(), can_skip: false })
        }
        (kind, _) if kind == "none" || by_type::TYPES.contains(&kind) => None,
        (kind, _) if !is_by_type && Kind::all().any(|known| known.name() == kind) => None,
        (kind, _) => Some(skippable(format!(
            "has the type {}, which cannot be copied from this source",
            kind.escape_debug()
        ))),
    };
    Ok(kinds.iter().zip(&reads).map(obstacle).collect())
}

fn of_document(text: &[u8]) -> Option<String> {
    match json::parse(text) {
        Ok(_) => long_integers(text)
            .next()
            .map(|_| "has an integer of over 64 bits, which would be rounded".to_owned()),
        Err(Stop::Error(error)) => Some(format!("is a JSON document that cannot be stored here ({error})")),
        Err(_) => Some("is a JSON document that cannot be stored here".to_owned()),
    }
}

/// The integers in a JSON text that do not fit into 64 bits. A parser would round them.
pub(super) fn long_integers(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let (mut is_quoted, mut is_escaped) = (false, false);
    let ends_token = move |byte: &u8| {
        is_quoted ^= *byte == b'"' && !is_escaped;
        is_escaped = *byte == b'\\' && !is_escaped;
        is_quoted || !byte.is_ascii_alphanumeric() && !b"+-.".contains(byte)
    };
    text.split(ends_token).filter(|token| {
        let (digits, token) = (token.strip_prefix(b"-").unwrap_or(token), String::from_utf8_lossy(token));
        let is_integer = !digits.is_empty() && digits.iter().all(u8::is_ascii_digit);
        is_integer && token.parse::<i64>().is_err() && token.parse::<u64>().is_err()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_integers_beyond_64_bits_are_long() {
        let text = br#"{"\"99999999999999999999\\":[18446744073709551615,18446744073709551616,-9223372036854775808,
            -9223372036854775809,99999999999999999999.5,99999999999999999999e+1,"99999999999999999999",true]}"#;
        assert_eq!(Vec::from_iter(long_integers(text)), [b"18446744073709551616", b"-9223372036854775809"]);
    }
}
