//! FUNCTION and the replicated libraries. A library's source is stored under its name. Each function has a record with
//! the hash and name of its library.

use std::collections::{BTreeMap, BTreeSet};

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{FUNCTIONS, Flow, Keyspace, KeyspaceMut, Point, gather};
use bytes::Bytes;
use script::{Api, Flags, Function, Library};

use super::worker::{Worker, with_worker};
use super::{in_database, in_database_mut, is_flush, scripts};
use crate::command::arg::is;
use crate::command::generic::function_payload;
use crate::command::legacy::scripts::load_cost_model;
use crate::command::{Call, glob, text};

const NO_LIBRARY: Stop = Stop::text("ERR Library not found");
const NO_CODE: Stop = Stop::text("ERR Function code is missing");
const NO_NAME: Stop = Stop::text("ERR library name argument was not given");
const BAD_FLUSH: Stop = Stop::text("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
const BAD_POLICY: Stop =
    Stop::text("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
const TOO_MANY: Stop = Stop::text("ERR too many libraries: FUNCTION DELETE removes one");
const CORRUPT: Stop = Stop::text("ERR a stored library is incomplete");

/// The maximum number of functions across all libraries.
const MAX_FUNCTIONS: u64 = 16 * 1024;
/// The key prefixes of library sources and of function records.
const LIBRARY: &[u8] = b"l";
const FUNCTION: &[u8] = b"f";
/// Bytes of the hash in a function's record, before the name of its library.
const HASH: usize = 40;

const HELP: &[&str] = &[
    "FUNCTION <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "LOAD [REPLACE] <FUNCTION CODE>",
    "    Create a new library with the given library name and code.",
    "DELETE <LIBRARY NAME>",
    "    Delete the given library.",
    "LIST [LIBRARYNAME PATTERN] [WITHCODE]",
    "    Return general information on all the libraries:",
    "    * Library name",
    "    * The engine used to run the Library",
    "    * Library description",
    "    * Functions list",
    "    * Library code (if WITHCODE is given)",
    "    It also possible to get only function that matches a pattern using LIBRARYNAME argument.",
    "STATS",
    "    Return information about the current function running:",
    "    * Function name",
    "    * Command used to run the function",
    "    * Duration in MS that the function is running",
    "    If no function is running, return nil",
    "    In addition, returns a list of available engines.",
    "KILL",
    "    Kill the current running function.",
    "FLUSH [ASYNC|SYNC]",
    "    Delete all the libraries.",
    "    When called without the optional mode argument, the behavior is determined by the",
    "    lazyfree-lazy-user-flush configuration directive. Valid modes are:",
    "    * ASYNC: Asynchronously flush the libraries.",
    "    * SYNC: Synchronously flush the libraries.",
    "DUMP",
    "    Return a serialized payload representing the current libraries, can be restored using FUNCTION RESTORE command",
    "RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]",
    "    Restore the libraries represented by the given payload, it is possible to give a restore policy to",
    "    control how to handle existing libraries (default APPEND):",
    "    * FLUSH: delete all existing libraries.",
    "    * APPEND: appends the restored libraries to the existing libraries. On collision, abort.",
    "    * REPLACE: appends the restored libraries to the existing libraries, On collision, replace the old",
    "      libraries with the new libraries (notice that even on this option there is a chance of failure",
    "      in case of functions name conflict with another library).",
    "HELP",
    "    Prints this help.",
];

fn name_of(kind: &[u8], name: &[u8]) -> Vec<u8> {
    [kind, name].concat()
}

/// The name of the library whose source a key holds, if it holds one.
pub fn library_name(database: u8, key: &[u8]) -> Option<&[u8]> {
    key.strip_prefix(LIBRARY).filter(|_| database == FUNCTIONS)
}

/// The name of a function as it was registered. The lookup is case-insensitive, as in Redis.
pub(super) fn registered(keyspace: &dyn Keyspace, function: &[u8]) -> Outcome<Option<Bytes>> {
    in_database(keyspace, FUNCTIONS, || {
        if keyspace.meta(&name_of(FUNCTION, function))?.is_some() {
            return Ok(Some(Bytes::copy_from_slice(function)));
        }
        let mut found: Option<Vec<u8>> = None;
        keyspace.visit_keys(Point(0), &mut |_, key, _| {
            let name = key.strip_prefix(FUNCTION).filter(|name| name.eq_ignore_ascii_case(function));
            // Names that differ only in case may coexist. Take the first in byte order.
            found = found.take().into_iter().chain(name.map(<[u8]>::to_vec)).min();
            Flow::Continue(())
        })?;
        Ok(found.map(Bytes::from))
    })
}

/// The library of a function, if there is one.
pub(super) fn find(
    keyspace: &dyn Keyspace,
    function: &[u8],
    worker: &mut Worker,
) -> Outcome<Option<Library>> {
    in_database(keyspace, FUNCTIONS, || {
        let Some(place) = keyspace.string(&name_of(FUNCTION, function))? else { return Ok(None) };
        let (hash, library) = place.split_first_chunk().ok_or(CORRUPT)?;
        let source = || keyspace.string(&name_of(LIBRARY, library))?.ok_or(CORRUPT);
        worker.library(*hash, source).map(Some)
    })
}

/// The names of all libraries, or of all functions, in order.
fn names(keyspace: &dyn Keyspace, kind: &[u8]) -> Outcome<Vec<Vec<u8>>> {
    let mut names = Vec::new();
    in_database(keyspace, FUNCTIONS, || {
        keyspace.visit_keys(Point(0), &mut |_, key, _| {
            names.extend(key.strip_prefix(kind).map(<[u8]>::to_vec));
            Flow::Continue(())
        })
    })?;
    names.sort_unstable();
    Ok(names)
}

/// The sources of the named libraries, skipping missing ones.
fn sources(keyspace: &dyn Keyspace, names: &[impl AsRef<[u8]>]) -> Outcome<Vec<Bytes>> {
    in_database(keyspace, FUNCTIONS, || {
        let sources = gather(names.iter().map(|name| keyspace.string(&name_of(LIBRARY, name.as_ref()))))?;
        Ok(sources.into_iter().flatten().collect())
    })
}

/// Loads the named libraries, skipping missing ones. Each may have to be compiled.
fn libraries(keyspace: &dyn Keyspace, names: &[impl AsRef<[u8]>]) -> Outcome<Vec<Library>> {
    let sources = sources(keyspace, names)?;
    with_worker(|worker| {
        sources.into_iter().map(|source| worker.library(Library::hash(&source), || Ok(source))).collect()
    })
}

/// The name of the library that is recorded for a function.
fn owner(keyspace: &dyn Keyspace, function: &[u8]) -> Outcome<Option<Bytes>> {
    let place = in_database(keyspace, FUNCTIONS, || keyspace.string(&name_of(FUNCTION, function)))?;
    place.map(|place| place.get(HASH..).map(Bytes::copy_from_slice).ok_or(CORRUPT)).transpose()
}

/// The names of the libraries that decide whether `new` can be added: those with the name of a new library or
/// function, or all of them if there may be too many functions afterwards.
fn affected(keyspace: &dyn Keyspace, new: &[Library]) -> Outcome<Vec<Vec<u8>>> {
    let functions: Vec<&Function> = new.iter().flat_map(Library::functions).collect();
    let room = MAX_FUNCTIONS.saturating_sub(functions.len() as u64);
    let records = in_database(keyspace, FUNCTIONS, || keyspace.key_count())?;
    if records > room && names(keyspace, FUNCTION)?.len() as u64 > room {
        return names(keyspace, LIBRARY);
    }
    let owners = gather(functions.iter().map(|function| owner(keyspace, &function.name)))?;
    let names = owners.iter().flatten().chain(new.iter().map(Library::name));
    Ok(names.map(|name| name.to_vec()).collect::<BTreeSet<_>>().into_iter().collect())
}

/// The newest API that a library may need if the running entry loads it.
fn api(keyspace: &dyn Keyspace) -> Api {
    if crate::command::legacy::predates_redis_8(keyspace) { Api::Legacy } else { Api::Current }
}

/// `FUNCTION LOAD [REPLACE] code`
pub(super) fn load(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let [options @ .., code] = call.from(2) else { return Err(NO_CODE) };
    if let Some(option) = options.iter().find(|option| !is(option, "replace")) {
        return Err(Stop::say(format!("ERR Unknown option given: {}", String::from_utf8_lossy(option))));
    }
    let prices = load_cost_model(keyspace.cluster_version());
    let library = with_worker(|worker| worker.load(Bytes::copy_from_slice(code), api(keyspace), prices))?;
    let name = Reply::Bulk(library.name().clone());
    let policy = if options.is_empty() { Policy::Append } else { Policy::Replace };
    let is_there = || in_database(keyspace, FUNCTIONS, || keyspace.meta(&name_of(LIBRARY, library.name())));
    if policy == Policy::Append && is_there()?.is_some() {
        let name = String::from_utf8_lossy(library.name());
        return Err(Stop::say(format!("ERR Library '{name}' already exists")));
    }
    put(keyspace, vec![library], policy)?;
    Ok(name)
}

/// How existing libraries are treated.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Policy {
    Flush,
    Append,
    Replace,
}

/// Adds libraries, all or none.
fn put(keyspace: &mut dyn KeyspaceMut, new: Vec<Library>, policy: Policy) -> Outcome<()> {
    let old =
        if policy == Policy::Flush { Vec::new() } else { libraries(keyspace, &affected(keyspace, &new)?)? };
    let (mut replaced, mut owners) = (Vec::new(), BTreeMap::new());
    for library in old {
        if new.iter().any(|new| new.name() == library.name()) {
            if policy == Policy::Append {
                let name = String::from_utf8_lossy(library.name());
                return Err(Stop::say(format!("ERR Library {name} already exists")));
            }
            replaced.push(library);
        } else {
            owners.extend(library.functions().iter().map(|function| (function.name.clone(), ())));
        }
    }
    for function in new.iter().flat_map(Library::functions) {
        if owners.insert(function.name.clone(), ()).is_some() {
            let name = String::from_utf8_lossy(&function.name);
            return Err(Stop::say(format!("ERR Function {name} already exists")));
        }
    }
    if owners.len() as u64 > MAX_FUNCTIONS {
        return Err(TOO_MANY);
    }
    in_database_mut(keyspace, FUNCTIONS, |keyspace| {
        if policy == Policy::Flush {
            keyspace.clear_database()?;
        }
        replaced.iter().try_for_each(|library| remove(keyspace, library))?;
        new.iter().try_for_each(|library| write(keyspace, library))
    })
}

fn write(keyspace: &mut dyn KeyspaceMut, library: &Library) -> Outcome<()> {
    keyspace.string_put(&name_of(LIBRARY, library.name()), library.source(), None)?;
    let place = [&Library::hash(library.source())[..], library.name()].concat();
    for function in library.functions() {
        keyspace.string_put(&name_of(FUNCTION, &function.name), &place, None)?;
    }
    Ok(())
}

fn remove(keyspace: &mut dyn KeyspaceMut, library: &Library) -> Outcome<()> {
    for function in library.functions() {
        keyspace.remove(&name_of(FUNCTION, &function.name))?;
    }
    keyspace.remove(&name_of(LIBRARY, library.name())).map(drop)
}

/// `FUNCTION DELETE library`
pub(super) fn delete(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let library = libraries(keyspace, &[call.arg(2)])?.pop().ok_or(NO_LIBRARY)?;
    in_database_mut(keyspace, FUNCTIONS, |keyspace| remove(keyspace, &library)).map(|()| Reply::OK)
}

/// `FUNCTION FLUSH [ASYNC | SYNC]`
pub(super) fn flush(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    match call.from(2) {
        [_, _, ..] => return Err(text::bad_words("FUNCTION", call.arg(1))),
        mode if !is_flush(mode) => return Err(BAD_FLUSH),
        _ => {}
    }
    put(keyspace, Vec::new(), Policy::Flush).map(|()| Reply::OK)
}

/// `FUNCTION DUMP`
pub(super) fn dump(keyspace: &dyn Keyspace, _: &Call<'_>) -> Outcome<Reply> {
    let sources = sources(keyspace, &names(keyspace, LIBRARY)?)?;
    Ok(Reply::Bulk(function_payload::encode(sources.iter())))
}

/// `FUNCTION RESTORE payload [FLUSH | APPEND | REPLACE]`
pub(super) fn restore(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let policy = match call.from(3) {
        [] => Policy::Append,
        [policy] if is(policy, "append") => Policy::Append,
        [policy] if is(policy, "replace") => Policy::Replace,
        [policy] if is(policy, "flush") => Policy::Flush,
        [_] => return Err(BAD_POLICY),
        _ => return Err(text::bad_words("FUNCTION", call.arg(1))),
    };
    let sources = function_payload::decode(call.arg(2), keyspace.cluster_version())?;
    let prices = load_cost_model(keyspace.cluster_version());
    let libraries = with_worker(|worker| worker.load_all(sources, api(keyspace), prices))?;
    put(keyspace, libraries, policy).map(|()| Reply::OK)
}

/// `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`
pub(super) fn list(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let (mut pattern, mut with_code, mut rest) = (None, false, call.from(2));
    while let [option, tail @ ..] = rest {
        rest = tail;
        if !with_code && is(option, "withcode") {
            with_code = true;
        } else if pattern.is_none() && is(option, "libraryname") {
            let (given, tail) = rest.split_first().ok_or(NO_NAME)?;
            (pattern, rest) = (Some(*given), tail);
        } else {
            return Err(Stop::say(format!("ERR Unknown argument {}", String::from_utf8_lossy(option))));
        }
    }
    let mut names = names(keyspace, LIBRARY)?;
    names.retain(|name| pattern.is_none_or(|pattern| glob::matches(pattern, name)));
    let libraries = libraries(keyspace, &names)?;
    Ok(Reply::Array(libraries.iter().map(|library| described(library, with_code)).collect()))
}

fn described(library: &Library, with_code: bool) -> Reply {
    let functions = library.functions().iter().map(described_function).collect();
    let mut entries = vec![
        (Reply::bulk(b"library_name"), Reply::Bulk(library.name().clone())),
        (Reply::bulk(b"engine"), Reply::bulk(b"LUA")),
        (Reply::bulk(b"functions"), Reply::Array(functions)),
    ];
    if with_code {
        entries.push((Reply::bulk(b"library_code"), Reply::Bulk(library.source().clone())));
    }
    Reply::Map(entries)
}

fn described_function(function: &Function) -> Reply {
    let Flags { no_writes, allow_oom, allow_stale, no_cluster, allow_cross_slot_keys } = function.flags;
    let flags = [
        (no_writes, "no-writes"),
        (allow_oom, "allow-oom"),
        (allow_stale, "allow-stale"),
        (no_cluster, "no-cluster"),
        (allow_cross_slot_keys, "allow-cross-slot-keys"),
    ];
    let flags = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| Reply::status(name));
    Reply::Map(vec![
        (Reply::bulk(b"name"), Reply::Bulk(function.name.clone())),
        (Reply::bulk(b"description"), Reply::bulk_or_null(function.description.clone())),
        (Reply::bulk(b"flags"), Reply::Set(flags.collect())),
    ])
}

/// `FUNCTION STATS`. It never reports a running function.
pub(super) fn stats(keyspace: &dyn Keyspace, _: &Call<'_>) -> Outcome<Reply> {
    let count = |kind| names(keyspace, kind).map(|names| Reply::count(names.len() as u64));
    let lua = vec![
        (Reply::bulk(b"libraries_count"), count(LIBRARY)?),
        (Reply::bulk(b"functions_count"), count(FUNCTION)?),
    ];
    Ok(Reply::Map(vec![
        (Reply::bulk(b"running_script"), Reply::Null),
        (Reply::bulk(b"engines"), Reply::Map(vec![(Reply::bulk(b"LUA"), Reply::Map(lua))])),
    ]))
}

/// `FUNCTION KILL`
pub(super) fn kill(_: &dyn Keyspace, _: &Call<'_>) -> Outcome<Reply> {
    Err(scripts::NOT_BUSY)
}

/// `FUNCTION HELP`
pub(super) fn help(_: &dyn Keyspace, _: &Call<'_>) -> Outcome<Reply> {
    Ok(Reply::Array(HELP.iter().copied().map(Reply::status).collect()))
}
