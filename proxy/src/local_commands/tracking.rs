//! The client-side caching commands: `CLIENT TRACKING`, `CACHING`, `GETREDIR` and `TRACKINGINFO`.

use adapter::command::arg;
use adapter::command::text::SYNTAX;
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use bytes::Bytes;

use super::context::Context;
use crate::tracking::Options;

const ONE_TARGET: Stop = Stop::text("ERR A client can only redirect to a single other client");
const NO_TARGET: Stop = Stop::text("ERR The client ID you want redirect to does not exist");
const PREFIX_WITHOUT_BCAST: Stop = Stop::text("ERR PREFIX option requires BCAST mode to be enabled");
const SWITCHES_BCAST: Stop = Stop::text(
    "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a \
     different mode.",
);
const OPTS_WITH_BCAST: Stop = Stop::text("ERR OPTIN and OPTOUT are not compatible with BCAST");
const OPTS_BOTH: Stop = Stop::text("ERR You can't specify both OPTIN mode and OPTOUT mode");
const SWITCHES_OPT: Stop = Stop::text(
    "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a \
     different mode.",
);
const NOT_TRACKING: Stop = Stop::text(
    "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
);
const YES_WITHOUT_OPTIN: Stop =
    Stop::text("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.");
const NO_WITHOUT_OPTOUT: Stop =
    Stop::text("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.");

/// `CLIENT TRACKING (ON | OFF) [REDIRECT id] [PREFIX prefix [PREFIX prefix …]] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`
pub(super) fn tracking(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let (options, prefixes) = options(context, &args[3..])?;
    if arg::is(args[2], "off") {
        context.shared.tracking.stop(context.client, &mut context.session.tracker);
        return Ok(Reply::OK);
    }
    if !arg::is(args[2], "on") {
        return Err(SYNTAX);
    }
    let tracker = &mut context.session.tracker;
    check(&options, tracker.options.as_ref(), !prefixes.is_empty())?;
    if options.broadcasts {
        check_prefixes(&prefixes, tracker.prefixes.iter())?;
    }
    let prefixes = match options.broadcasts && prefixes.is_empty() {
        true => vec![Bytes::new()],
        false => prefixes,
    };
    context.shared.tracking.start(context.client, tracker, options, prefixes);
    Ok(Reply::OK)
}

fn options(context: &Context<'_>, mut rest: &[&[u8]]) -> Outcome<(Options, Vec<Bytes>)> {
    let (mut options, mut prefixes) = (Options::default(), Vec::new());
    loop {
        rest = match rest {
            [] => return Ok((options, prefixes)),
            [word, id, rest @ ..] if arg::is(word, "redirect") => {
                if options.redirect != 0 {
                    return Err(ONE_TARGET);
                }
                let id = u64::try_from(arg::int(id)?).map_err(|_| NO_TARGET)?;
                // The target may still disconnect later; this check only catches typos.
                options.redirect = context.shared.clients.get(id).ok_or(NO_TARGET)?.id;
                rest
            }
            [word, prefix, rest @ ..] if arg::is(word, "prefix") => {
                prefixes.push(Bytes::copy_from_slice(prefix));
                rest
            }
            [word, rest @ ..] => {
                let option = [
                    ("bcast", &mut options.broadcasts),
                    ("optin", &mut options.opts_in),
                    ("optout", &mut options.opts_out),
                    ("noloop", &mut options.no_loop),
                ]
                .into_iter()
                .find(|(name, _)| arg::is(word, name));
                *option.ok_or(SYNTAX)?.1 = true;
                rest
            }
        };
    }
}

/// Rejects options that conflict with each other or with the current mode.
fn check(options: &Options, before: Option<&Options>, has_prefixes: bool) -> Outcome<()> {
    let Options { broadcasts, opts_in, opts_out, .. } = *options;
    if !broadcasts && has_prefixes {
        return Err(PREFIX_WITHOUT_BCAST);
    }
    if before.is_some_and(|before| before.broadcasts != broadcasts) {
        return Err(SWITCHES_BCAST);
    }
    if broadcasts && (opts_in || opts_out) {
        return Err(OPTS_WITH_BCAST);
    }
    if opts_in && opts_out {
        return Err(OPTS_BOTH);
    }
    if before.is_some_and(|before| opts_in && before.opts_out || opts_out && before.opts_in) {
        return Err(SWITCHES_OPT);
    }
    Ok(())
}

/// Rejects overlapping prefixes, which would invalidate a key twice.
fn check_prefixes<'a>(new: &[Bytes], known: impl Iterator<Item = &'a Bytes> + Clone) -> Outcome<()> {
    let overlap = |one: &Bytes, other: &Bytes| one.starts_with(other) || other.starts_with(one);
    let refused = |one: &Bytes, what: &str, other: &Bytes| {
        Err(Stop::say(format!(
            "ERR Prefix '{}' overlaps with {what} prefix '{}'. Prefixes for a single client must not overlap.",
            String::from_utf8_lossy(one),
            String::from_utf8_lossy(other)
        )))
    };
    for (index, prefix) in new.iter().enumerate() {
        if let Some(other) = known.clone().find(|other| overlap(prefix, other)) {
            return refused(prefix, "an existing", other);
        }
        if let Some(other) = new[index + 1..].iter().find(|other| overlap(prefix, other)) {
            return refused(prefix, "another provided", other);
        }
    }
    Ok(())
}

/// `CLIENT CACHING (YES | NO)`: applies to the next command or transaction.
pub(super) fn caching(context: &mut Context<'_>, word: &[u8]) -> Outcome<Reply> {
    let tracker = &mut context.session.tracker;
    let options = tracker.options.as_ref().ok_or(NOT_TRACKING)?;
    if arg::is(word, "yes") {
        tracker.is_caching = options.opts_in.then_some(true).ok_or(YES_WITHOUT_OPTIN)?;
    } else if arg::is(word, "no") {
        tracker.is_caching = options.opts_out.then_some(true).ok_or(NO_WITHOUT_OPTOUT)?;
    } else {
        return Err(SYNTAX);
    }
    Ok(Reply::OK)
}

/// `CLIENT GETREDIR`: the id of the redirect target; 0 without one, -1 if tracking is off.
pub(super) fn redirect(context: &Context<'_>) -> Reply {
    context.session.tracker.options.map_or(Reply::Integer(-1), |options| Reply::count(options.redirect))
}

/// `CLIENT TRACKINGINFO`
pub(super) fn info(context: &Context<'_>) -> Reply {
    let tracker = &context.session.tracker;
    let options = tracker.options.unwrap_or_default();
    let is_broken = context.client.shown().tracks.is_some_and(|tracks| tracks.is_broken);
    let flags = [
        (true, if tracker.options.is_some() { "on" } else { "off" }),
        (options.broadcasts, "bcast"),
        (options.opts_in, "optin"),
        (options.opts_in && tracker.is_caching, "caching-yes"),
        (options.opts_out, "optout"),
        (options.opts_out && tracker.is_caching, "caching-no"),
        (options.no_loop, "noloop"),
        (is_broken, "broken_redirect"),
    ];
    let flags = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, name)| word(name)).collect();
    Reply::Map(vec![
        (word("flags"), Reply::Set(flags)),
        (word("redirect"), redirect(context)),
        (word("prefixes"), Reply::bulks(tracker.prefixes.iter().cloned())),
    ])
}

fn word(text: &'static str) -> Reply {
    Reply::Bulk(Bytes::from_static(text.as_bytes()))
}
