//! XADD, XTRIM.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::events::Class;
use adapter_api::keyspace::KeyspaceMut;

use super::entries::{self, Trim, TrimStrategy};
use super::id::{RequestedId, parse};
use super::idempotence::{Message, Tracker, iid_of_content};
use super::references::{self, Policy};
use super::{Head, Id};
use crate::command::arg::{self, is};
use crate::command::wall_clock::to_unix_time;
use crate::command::{Call, legacy, text};

const BOTH: Stop =
    Stop::text("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
const LIMIT_ALONE: Stop =
    Stop::text("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy");
const LIMIT_EXACT: Stop = Stop::text("ERR syntax error, LIMIT cannot be used without the special ~ option");
const NO_STRATEGY: Stop = Stop::text("ERR syntax error, XTRIM must be called with a trimming strategy");
const ZERO: Stop = Stop::text("ERR The ID specified in XADD must be greater than 0-0");
const EXHAUSTED: Stop =
    Stop::text("ERR The stream has exhausted the last possible ID, unable to add more items");
const TOO_SMALL: Stop =
    Stop::text("ERR The ID specified in XADD is equal or smaller than the target stream top item");
const TWO_PRODUCERS: Stop = Stop::text("ERR syntax error, IDMP/IDMPAUTO specified multiple times");
const NOT_AUTOMATIC: Stop =
    Stop::text("ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs");
const TOO_LARGE: Stop = Stop::text("ERR Elements are too large to be stored");
/// The maximum total size of an entry's fields and values.
const MAX_ENTRY_BYTES: usize = 1 << 30;
/// The default `LIMIT` of approximate (`~`) trimming.
pub(super) const DEFAULT_TRIM_LIMIT: u64 = 10_000;

/// The options of XADD and XTRIM.
#[derive(Default)]
struct Options<'a> {
    policy: Option<Policy>,
    /// `IDMP pid iid`, or `IDMPAUTO pid`.
    producer: Option<(&'a [u8], Option<&'a [u8]>)>,
    no_new_stream: bool,
    kept: Option<TrimStrategy>,
    is_rough: bool,
    limit: Option<u64>,
    /// The id argument of XADD; `None` if it is missing.
    id: Option<RequestedId>,
}

impl<'a> Options<'a> {
    /// Parses the options, for XADD (`adds`) up to and including the id, and returns the remaining arguments.
    /// `has_redis_8` enables the options of Redis 8.
    fn parse<'c>(
        adds: bool,
        has_redis_8: bool,
        mut words: &'c [&'a [u8]],
    ) -> Outcome<(Self, &'c [&'a [u8]])> {
        let mut options = Self::default();
        while let [word, rest @ ..] = words {
            words = rest;
            if adds && *word == b"*" {
                options.id = Some(RequestedId::Any);
                break;
            } else if (is(word, "maxlen") || is(word, "minid")) && !rest.is_empty() {
                words = options.parse_kept(is(word, "maxlen"), rest)?;
            } else if is(word, "limit") && !rest.is_empty() {
                arg::int(rest[0])?;
                let limit = arg::int_at_least(rest[0], 0, "ERR The LIMIT argument must be >= 0.")?;
                options.limit = Some(limit.unsigned_abs());
                words = &rest[1..];
            } else if adds && is(word, "nomkstream") {
                options.no_new_stream = true;
            } else if let Some(policy) =
                Policy::named(word).filter(|_| has_redis_8 && options.policy.is_none())
            {
                options.policy = Some(policy);
            } else if adds && has_redis_8 && is(word, "idmp") && rest.len() >= 2 {
                options.set_producer(rest[0], Some(rest[1]))?;
                words = &rest[2..];
            } else if adds && has_redis_8 && is(word, "idmpauto") && !rest.is_empty() {
                options.set_producer(rest[0], None)?;
                words = &rest[1..];
            } else if adds {
                options.id = Some(RequestedId::parse(word)?);
                // Redis replicates an idempotent XADD with the whole id that it has chosen.
                if options.producer.is_some() && matches!(options.id, Some(RequestedId::At(_))) {
                    return Err(NOT_AUTOMATIC);
                }
                break;
            } else {
                return Err(text::SYNTAX);
            }
        }
        options.check(adds)?;
        Ok((options, words))
    }

    fn set_producer(&mut self, pid: &'a [u8], iid: Option<&'a [u8]>) -> Outcome<()> {
        if self.producer.replace((pid, iid)).is_some() {
            return Err(TWO_PRODUCERS);
        }
        let (option, missing) = match iid {
            None if pid.is_empty() => ("IDMPAUTO", "producer"),
            Some(_) if pid.is_empty() => ("IDMP", "producer"),
            Some([]) => ("IDMP", "idempotent"),
            _ => return Ok(()),
        };
        Err(Stop::say(format!("ERR syntax error, {option} requires a non-empty {missing} ID")))
    }

    /// Reads `[~|=] threshold`.
    fn parse_kept<'c>(&mut self, is_len: bool, words: &'c [&'a [u8]]) -> Outcome<&'c [&'a [u8]]> {
        if self.kept.is_some() {
            return Err(BOTH);
        }
        self.is_rough = words.len() > 1 && words[0] == b"~";
        let words = if self.is_rough || (words.len() > 1 && words[0] == b"=") { &words[1..] } else { words };
        self.kept = Some(if is_len {
            arg::int(words[0])?;
            let len = arg::int_at_least(words[0], 0, "ERR The MAXLEN argument must be >= 0.")?;
            TrimStrategy::Last(len.unsigned_abs())
        } else {
            TrimStrategy::From(parse(words[0], 0)?)
        });
        Ok(&words[1..])
    }

    fn check(&self, adds: bool) -> Outcome<()> {
        match self.kept {
            None if self.limit.is_some_and(|limit| limit > 0) => Err(LIMIT_ALONE),
            None if !adds => Err(NO_STRATEGY),
            _ if self.limit.is_some() && !self.is_rough => Err(LIMIT_EXACT),
            _ => Ok(()),
        }
    }

    /// Trims a stream if the options say so; returns the number of removed entries. The head is not saved.
    fn trim(
        &self,
        keyspace: &mut dyn KeyspaceMut,
        key: &[u8],
        head: &mut Head,
        added: Option<&[&[u8]]>,
    ) -> Outcome<u64> {
        let Some(to) = self.kept else { return Ok(0) };
        let roughly = self.is_rough.then(|| self.limit.unwrap_or(DEFAULT_TRIM_LIMIT));
        let added_bytes =
            added.map(|fields| fields.as_chunks::<2>().0.iter().map(|pair| pair[1].len() as u64).sum());
        references::trim(
            keyspace,
            key,
            head,
            Trim { to, roughly, added_bytes },
            self.policy.unwrap_or_default(),
        )
    }
}

/// Whether the words after the key of a replicated XADD are those of a duplicate. Redis replicates it although it has
/// added nothing, and so with `*` instead of an id.
pub(in crate::command) fn is_unapplied_duplicate(words: &[&[u8]]) -> bool {
    let parsed = Options::parse(true, true, words);
    parsed.is_ok_and(|(options, _)| options.producer.is_some() && options.id == Some(RequestedId::Any))
}

/// `XADD key [NOMKSTREAM] [KEEPREF|DELREF|ACKED] [IDMP pid iid | IDMPAUTO pid] [MAXLEN|MINID [=|~] threshold [LIMIT count]]
/// *|id field value [field value …]`
pub(super) fn xadd(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (options, fields) = Options::parse(true, !legacy::predates_redis_8(keyspace), call.from(2))?;
    let Some(wanted) = options.id.filter(|_| !fields.is_empty() && fields.len().is_multiple_of(2)) else {
        return Err(text::wrong_arity("xadd"));
    };
    if wanted == RequestedId::Exactly(Id::MIN) {
        return Err(ZERO);
    }
    let key = call.key();
    let found = Head::find(keyspace, key)?;
    let mut head = match found {
        Some(head) => head,
        None if options.no_new_stream => return Ok(Reply::Null),
        None => Head::default(),
    };
    let content = matches!(options.producer, Some((_, None))).then(|| iid_of_content(fields));
    let content = content.unwrap_or_default();
    let message = options.producer.map(|(pid, iid)| Message { pid, iid: iid.unwrap_or(&content) });
    let mut tracker = Tracker::default();
    if let (Some(message), Some(_)) = (message, found) {
        tracker = Tracker::find(keyspace, key)?.unwrap_or_default();
        if let (RequestedId::Any, Some(id)) = (wanted, tracker.entry_of(keyspace, key, message)?) {
            tracker.duplicates = tracker.duplicates.saturating_add(1);
            tracker.save(keyspace, key)?;
            return Ok(Reply::Bulk(id.text()));
        }
    }
    let id = new_id(&head, wanted, to_unix_time(&*keyspace)?(keyspace.now_ms()))?;
    if fields.iter().map(|field| field.len()).sum::<usize>() > MAX_ENTRY_BYTES {
        return Err(TOO_LARGE);
    }
    // The stream must exist before its first entry is written.
    if head == Head::default() {
        head.save(keyspace, key)?;
    }
    entries::append(keyspace, key, &mut head, id, fields)?;
    if let Some(message) = message {
        tracker.remember(keyspace, key, message, id)?;
        tracker.save(keyspace, key)?;
    }
    let trimmed = options.trim(keyspace, key, &mut head, Some(fields))?;
    head.save(keyspace, key)?;
    keyspace.notify(Class::Stream, "xadd", key);
    if trimmed > 0 {
        keyspace.notify(Class::Stream, "xtrim", key);
    }
    Ok(Reply::Bulk(id.text()))
}

/// The id that a new entry gets.
fn new_id(head: &Head, wanted: RequestedId, now_ms: u64) -> Outcome<Id> {
    let behind_last = head.last.next().ok_or(EXHAUSTED)?;
    let id = match wanted {
        RequestedId::Any if now_ms > head.last.ms => Id { ms: now_ms, seq: 0 },
        RequestedId::Any => behind_last,
        RequestedId::At(ms) if ms == head.last.ms && behind_last.ms == ms => behind_last,
        RequestedId::At(ms) => Id { ms, seq: 0 },
        RequestedId::Exactly(id) => id,
    };
    if id > head.last { Ok(id) } else { Err(TOO_SMALL) }
}

/// `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count] [KEEPREF|DELREF|ACKED]`
pub(super) fn xtrim(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (options, _) = Options::parse(false, !legacy::predates_redis_8(keyspace), call.from(2))?;
    let Some(mut head) = Head::find(keyspace, call.key())? else { return Ok(Reply::Integer(0)) };
    let trimmed = options.trim(keyspace, call.key(), &mut head, None)?;
    if trimmed > 0 {
        head.save(keyspace, call.key())?;
        keyspace.notify(Class::Stream, "xtrim", call.key());
    }
    Ok(Reply::count(trimmed))
}
