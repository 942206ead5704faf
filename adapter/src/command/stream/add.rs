//! XADD, XTRIM.

use super::entries::{self, Kept, Trim};
use super::id::{Wanted, parse};
use super::{Head, Id};
use crate::Reply;
use crate::command::arg::{self, is};
use crate::command::wall_clock::to_unix_time;
use crate::command::{Call, text};
use crate::error::{Outcome, Stop};
use crate::events::Class;
use crate::keyspace::KeyspaceMut;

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
const TOO_LARGE: Stop = Stop::text("ERR Elements are too large to be stored");
/// What an entry may hold, bytes.
const MOST_BYTES: usize = 1 << 30;
/// How many entries go at once where a stream is trimmed roughly and the call does not say.
const ROUGH_LIMIT: u64 = 10_000;

/// What XADD and XTRIM are told before the id.
#[derive(Default)]
struct Options {
    no_new_stream: bool,
    kept: Option<Kept>,
    is_rough: bool,
    limit: Option<u64>,
    /// XADD: the id. None if the words have ended before it.
    id: Option<Wanted>,
}

impl Options {
    /// Reads options up to the id of XADD, or all of them; answers what is behind.
    fn parse<'c, 'a>(adds: bool, mut words: &'c [&'a [u8]]) -> Outcome<(Self, &'c [&'a [u8]])> {
        let mut options = Self::default();
        while let [word, rest @ ..] = words {
            words = rest;
            if adds && *word == b"*" {
                options.id = Some(Wanted::Any);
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
            } else if adds {
                options.id = Some(Wanted::parse(word)?);
                break;
            } else {
                return Err(text::SYNTAX);
            }
        }
        options.check(adds)?;
        Ok((options, words))
    }

    /// Reads `[~|=] threshold`.
    fn parse_kept<'c, 'a>(&mut self, is_len: bool, words: &'c [&'a [u8]]) -> Outcome<&'c [&'a [u8]]> {
        if self.kept.is_some() {
            return Err(BOTH);
        }
        self.is_rough = words.len() > 1 && words[0] == b"~";
        let words = if self.is_rough || (words.len() > 1 && words[0] == b"=") { &words[1..] } else { words };
        self.kept = Some(if is_len {
            arg::int(words[0])?;
            let len = arg::int_at_least(words[0], 0, "ERR The MAXLEN argument must be >= 0.")?;
            Kept::Last(len.unsigned_abs())
        } else {
            Kept::From(parse(words[0], 0)?)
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

    fn trim(&self) -> Option<Trim> {
        let roughly = self.is_rough.then(|| self.limit.unwrap_or(ROUGH_LIMIT));
        self.kept.map(|to| Trim { to, roughly })
    }
}

/// `XADD key [NOMKSTREAM] [MAXLEN|MINID [=|~] threshold [LIMIT count]] *|id field value [field value …]`
pub(super) fn xadd(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (options, fields) = Options::parse(true, call.from(2))?;
    let Some(wanted) = options.id.filter(|_| !fields.is_empty() && fields.len().is_multiple_of(2)) else {
        return Err(text::wrong_arity("xadd"));
    };
    if wanted == Wanted::Exactly(Id::MIN) {
        return Err(ZERO);
    }
    let key = call.key();
    let mut head = match Head::find(keyspace, key)? {
        Some(head) => head,
        None if options.no_new_stream => return Ok(Reply::Null),
        None => Head::default(),
    };
    let id = new_id(&head, wanted, to_unix_time(&*keyspace)?(keyspace.now_ms()))?;
    if fields.iter().map(|field| field.len()).sum::<usize>() > MOST_BYTES {
        return Err(TOO_LARGE);
    }
    // The stream must be there before its first entry.
    if head == Head::default() {
        head.save(keyspace, key)?;
    }
    entries::append(keyspace, key, &mut head, id, fields)?;
    let trimmed = match options.trim() {
        Some(trim) => trim.run(keyspace, key, &mut head)?,
        None => 0,
    };
    head.save(keyspace, key)?;
    keyspace.notify(Class::Stream, "xadd", key);
    if trimmed > 0 {
        keyspace.notify(Class::Stream, "xtrim", key);
    }
    Ok(Reply::Bulk(id.text()))
}

/// The id that a new entry gets.
fn new_id(head: &Head, wanted: Wanted, now_ms: u64) -> Outcome<Id> {
    let behind_last = head.last.next().ok_or(EXHAUSTED)?;
    let id = match wanted {
        Wanted::Any if now_ms > head.last.ms => Id { ms: now_ms, seq: 0 },
        Wanted::Any => behind_last,
        Wanted::At(ms) if ms == head.last.ms && behind_last.ms == ms => behind_last,
        Wanted::At(ms) => Id { ms, seq: 0 },
        Wanted::Exactly(id) => id,
    };
    if id > head.last { Ok(id) } else { Err(TOO_SMALL) }
}

/// `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]`
pub(super) fn xtrim(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (options, _) = Options::parse(false, call.from(2))?;
    let Some(trim) = options.trim() else { return Err(NO_STRATEGY) };
    let Some(mut head) = Head::find(keyspace, call.key())? else { return Ok(Reply::Integer(0)) };
    let trimmed = trim.run(keyspace, call.key(), &mut head)?;
    if trimmed > 0 {
        head.save(keyspace, call.key())?;
        keyspace.notify(Class::Stream, "xtrim", call.key());
    }
    Ok(Reply::count(trimmed))
}
