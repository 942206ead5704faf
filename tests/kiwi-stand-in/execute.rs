//! Executes one storage command: lookup, argument checks, dispatch, and Kiwi's changes to the reply.

use std::borrow::Cow;

use adapter::command::{self, Flags};
use adapter::error::{Outcome, Stop};
use adapter::{Reply, Spec};

use crate::constants;
use crate::costs;
use crate::fault::{Fault, Faults};
use crate::lossy;
use crate::options::Settings;
use crate::quirk;
use crate::server;
use crate::slot;
use crate::store::Store;
use crate::surface;

/// Commands whose `WRONGTYPE` has no `ERR` before it.
#[rustfmt::skip]
const BARE: &[&str] = &[
    "append", "strlen", "getrange", "setrange", "setbit", "getbit", "bitcount", "bitpos", "bitop", "getset",
    "smismember", "zcount", "zlexcount", "zmscore",
];

/// Runs a command at the current time and journals its writes.
pub(crate) fn execute(store: &mut Store, settings: &Settings, args: &[&[u8]]) -> Reply {
    store.begin();
    let result = dispatch(store, settings, args);
    if let Err(error) = store.commit() {
        server::fail(&error);
    }
    let reply = result.unwrap_or_else(|stop| Reply::Error(error_text(stop, &settings.faults, args)));
    if settings.faults.has(Fault::LossyReplies) && lossy::is_lossy(args[0]) {
        lossy::corrupt(reply)
    } else {
        reply
    }
}

fn dispatch(store: &mut Store, settings: &Settings, args: &[&[u8]]) -> Outcome<Reply> {
    let faults = &settings.faults;
    if let Some(reply) = constants::answer(settings, args) {
        return reply;
    }
    if args[0].eq_ignore_ascii_case(costs::COMMAND) {
        return Ok(store.costs.report());
    }
    let spec = resolve(faults, args)?;
    let len = args.get(1).map(|key| store.meta(key)).transpose()?.flatten().map_or(0, |meta| meta.len);
    store.costs.add(spec.name, args, len);
    if faults.has(Fault::NoOptions) {
        surface::check_exact_arity(spec.name, args)?;
    }
    let keys: Vec<&[u8]> = spec.key_indices(args).into_iter().map(|index| args[index]).collect();
    if settings.unreadable_key.as_ref().is_some_and(|key| keys.contains(&key.as_bytes())) {
        return Err(Stop::text("ERR RocksDB error"));
    }
    if faults.has(Fault::CrossSlot) {
        slot::check_slots(spec.name, &keys)?;
    }
    if faults.has(Fault::Instances) {
        slot::check_instances(spec.name, &keys, store.instances())?;
    }
    match quirk::of(spec.name) {
        Some(bend) if bend.faults.iter().any(|fault| faults.has(*fault)) => (bend.run)(store, args),
        _ => store.run(args),
    }
}

/// Looks up the command and checks its arity.
fn resolve(faults: &Faults, args: &[&[u8]]) -> Outcome<&'static Spec> {
    let known = command::lookup(args[0]).filter(|spec| !spec.flags.has(Flags::INTERNAL));
    let Some(spec) = known.filter(|spec| !faults.has(Fault::Surface) || surface::has(spec.name)) else {
        return Err(unknown(faults, args));
    };
    command::resolve(args).map(|_| spec)
}

fn unknown(faults: &Faults, args: &[&[u8]]) -> Stop {
    if faults.has(Fault::ErrorTexts) {
        Stop::say(format!("ERR unknown command `{}`", String::from_utf8_lossy(args[0]).to_lowercase()))
    } else {
        command::text::unknown_command(args)
    }
}

/// Formats an error as Kiwi does.
fn error_text(stop: Stop, faults: &Faults, args: &[&[u8]]) -> Cow<'static, str> {
    let Reply::Error(text) = Reply::from(stop) else { return "ERR".into() };
    if !faults.has(Fault::ErrorTexts) {
        return text;
    }
    let Some(spec) = command::lookup(args[0]) else { return text };
    if text.starts_with("WRONGTYPE") && !BARE.contains(&spec.name) {
        format!("ERR {text}").into()
    } else {
        text
    }
}
