//! `ACL`: manages the cluster's users and their permissions.
//!
//! A change is a compare-and-swap on the user table, retried on conflict. The reply is sent once every reachable node
//! has applied it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use adapter::acl::{self, DEFAULT, User};
use adapter::command::spec::CATEGORIES;
use adapter::command::{self, Flags, arg, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use bytes::Bytes;
use conf::Consistency;
use tokio::time::sleep;

use super::context::Context;
use super::{acl_file, command_entry, help};
use crate::clients::Client;
use crate::cluster::version;
use crate::resp::errors::RespError;
use crate::resp::lookup::named;
use crate::shared::Shared;
use crate::users::Table;

/// How long a change waits for the other nodes. A node that lags longer cannot serve linearizable reads until it has
/// applied the change, and the data of its stale reads is as old as its ACL.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a change waits for local connections. A busy one rechecks its user before its next command.
const LOCAL_RELOAD_TIMEOUT: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The default size of an `ACL GENPASS` password.
const BITS: i64 = 256;
const MAX_BITS: i64 = 4096;
/// The default count of `ACL LOG`.
const SHOWN: i64 = 10;

const KEEPS_DEFAULT: Stop = Stop::text("ERR The 'default' user cannot be removed");

/// Runs a subcommand.
pub(super) async fn run(context: &Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    let shared = context.shared;
    if args.len() > 3 && ["cat", "genpass", "log"].contains(&name) {
        return Err(text::bad_words("acl", args[1]));
    }
    let answer = answer(context, shared, name, args).await?;
    if ["deluser", "load", "setuser"].contains(&name) {
        wait_for_local_reload(context).await;
    }
    Ok(answer)
}

/// Waits until local connections have reloaded their users, or have closed because they lost access.
async fn wait_for_local_reload(context: &Context<'_>) {
    // Protected mode checks new connections against the cached table. `Users::follow` retries a failed reload.
    let _ = context.shared.users.now().await;
    let (clients, changes) = (&context.shared.clients, context.shared.users.changes());
    let deadline = Instant::now() + LOCAL_RELOAD_TIMEOUT;
    let has_looked = |client: &Client| client.id == context.client.id || client.has_seen_users(changes);
    while Instant::now() < deadline && !clients.all().iter().all(|client| has_looked(client)) {
        sleep(POLL_INTERVAL).await;
    }
}

async fn answer(context: &Context<'_>, shared: &Shared, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    match name {
        "cat" => cat(args.get(2).copied()),
        "deluser" => remove(shared, &args[2..]).await,
        "dryrun" => dry_run(&*newest(shared).await?, shared, args),
        "genpass" => make_password(args.get(2).copied()),
        "getuser" => {
            let user = newest(shared).await?.find(&shared.config.load(), args[2]);
            Ok(user.map_or(Reply::Null, |user| user.show()))
        }
        "help" => Ok(help::reply(help::ACL)),
        "list" => {
            let users = newest(shared).await?.all(&shared.config.load());
            let lines = users.into_values().map(|user| user.line().into());
            Ok(Reply::bulks(lines))
        }
        "load" => acl_file::load(shared).await,
        "save" => acl_file::save(shared).await,
        "log" => match args.get(2) {
            Some(word) if arg::is(word, "reset") => {
                shared.users.denials.forget();
                Ok(Reply::OK)
            }
            count => {
                let count = count.map_or(Ok(SHOWN), |count| arg::int(count))?;
                Ok(shared.users.denials.show(usize::try_from(count).unwrap_or(0)))
            }
        },
        "setuser" => set(shared, args[2], &args[3..]).await,
        "users" => Ok(Reply::bulks(newest(shared).await?.all(&shared.config.load()).into_keys())),
        "whoami" => {
            let user = context.session.user.as_ref();
            Ok(user.map_or(Reply::bulk(DEFAULT), |user| Reply::Bulk(user.name.clone())))
        }
        _ => Err(text::unknown_subcommand("acl", args[1])),
    }
}

/// Reads the user table linearizably.
pub(super) async fn newest(shared: &Shared) -> Outcome<Arc<Table>> {
    shared.users.learn().await?;
    shared.handle.read_barrier(Consistency::Linearizable, 0).await.map_err(|error| error.stop())?;
    shared.users.now().await
}

/// The users to add or replace, and the names to delete.
pub(super) type Change = (Vec<User>, Vec<Bytes>);

/// Computes a change from the current user table and commits it, retrying on conflict. Returns the change.
pub(super) async fn change(shared: &Shared, make: impl Fn(&Table) -> Outcome<Change>) -> Outcome<Change> {
    loop {
        let table = newest(shared).await?;
        let (put, removed) = make(&table)?;
        if put.is_empty() && removed.is_empty() {
            return Ok((put, removed));
        }
        version::require(&shared.handle, put.iter().map(User::version).max().unwrap_or(0)).await?;
        let names: Vec<&[u8]> = removed.iter().map(|name| &name[..]).collect();
        if let Some(index) =
            shared.users.commit(table.version, &put.iter().collect::<Vec<_>>(), &names).await?
        {
            wait_applied_on_all_nodes(shared, index).await;
            return Ok((put, removed));
        }
    }
}

/// Waits, with a timeout, until every reachable node has applied the log up to `index`.
async fn wait_applied_on_all_nodes(shared: &Shared, index: u64) {
    let deadline = Instant::now() + PROPAGATION_TIMEOUT;
    // This node may be a follower.
    shared.handle.wait_applied(index, PROPAGATION_TIMEOUT).await;
    while Instant::now() < deadline {
        let members = shared.handle.members().await;
        let is_behind = |applied: Option<u64>| applied.is_some_and(|applied| applied < index);
        if !members.iter().any(|member| is_behind(member.node.as_ref().map(|node| node.applied))) {
            return;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// `ACL SETUSER name rule …`
async fn set(shared: &Shared, name: &[u8], rules: &[&[u8]]) -> Outcome<Reply> {
    acl::check_name(name)?;
    change(shared, |table| {
        let known = table.find(&shared.config.load(), name);
        let mut user = known.map_or_else(|| User::new(name), |user| (*user).clone());
        user.set(rules)?;
        Ok((vec![user], Vec::new()))
    })
    .await?;
    Ok(Reply::OK)
}

/// Applies `CONFIG SET requirepass` to the stored `default` user, which it creates if necessary.
pub(super) async fn set_default_password(shared: &Shared, password: &[u8]) -> Outcome<()> {
    let with_password = |table: &Table| {
        let mut user =
            table.users.get(DEFAULT).map_or_else(|| User::of_everybody(""), |user| (**user).clone());
        user.set_password(password)?;
        Ok((vec![user], Vec::new()))
    };
    change(shared, with_password).await.map(drop)
}

/// `ACL DELUSER name …`
async fn remove(shared: &Shared, names: &[&[u8]]) -> Outcome<Reply> {
    if names.contains(&DEFAULT) {
        return Err(KEEPS_DEFAULT);
    }
    let (_, removed) = change(shared, |table| {
        let known: BTreeMap<&[u8], &Bytes> = table.users.keys().map(|name| (&name[..], name)).collect();
        let there: BTreeMap<&[u8], Bytes> =
            names.iter().filter_map(|name| Some((*name, Bytes::clone(known.get(name)?)))).collect();
        Ok((Vec::new(), there.into_values().collect()))
    })
    .await?;
    Ok(Reply::count(removed.len() as u64))
}

/// `ACL CAT [category]`
fn cat(category: Option<&[u8]>) -> Outcome<Reply> {
    let Some(category) = category else {
        return Ok(Reply::bulks(CATEGORIES.iter().map(|name| Bytes::from_static(&name.as_bytes()[1..]))));
    };
    let is_named = |name: &&&str| name.as_bytes()[1..].eq_ignore_ascii_case(category);
    let Some(category) = CATEGORIES.iter().find(is_named) else {
        return Err(Stop::say(format!("ERR Unknown category '{}'", text::shown(category))));
    };
    let mut names = Vec::new();
    for spec in command::all().filter(|spec| !spec.flags.has(Flags::INTERNAL)) {
        let subs = spec.subcommands.iter().map(|sub| (sub, Some(spec)));
        let each = std::iter::once((spec, None)).chain(subs);
        let of_category = each.filter(|(spec, _)| spec.categories().contains(category));
        names.extend(of_category.map(|(spec, parent)| command_entry::name(spec, parent)));
    }
    Ok(Reply::bulks(names))
}

/// `ACL GENPASS [bits]`
fn make_password(bits: Option<&[u8]>) -> Outcome<Reply> {
    let bits = bits.map_or(Ok(BITS), arg::int)?;
    if !(1..=MAX_BITS).contains(&bits) {
        return Err(Stop::text(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
        ));
    }
    let digits = (bits as usize).div_ceil(4);
    let random: Vec<u8> = std::iter::repeat_with(rand::random).take(digits.div_ceil(2)).collect();
    let mut password: String = random.iter().map(|byte| format!("{byte:02x}")).collect();
    password.truncate(digits);
    Ok(Reply::bulk(password.as_bytes()))
}

/// `ACL DRYRUN name command [arg …]`
fn dry_run(table: &Table, shared: &Shared, args: &[&[u8]]) -> Outcome<Reply> {
    let not_found =
        |what: &str, name: &[u8]| Stop::say(format!("ERR {what} '{}' not found", text::shown(name)));
    let user = table.find(&shared.config.load(), args[2]).ok_or_else(|| not_found("User", args[2]))?;
    let called = &args[3..];
    let found = named(called).ok_or_else(|| not_found("Command", called[0]))?;
    if !found.spec.arity_allows(called.len()) {
        let name = found.spec.name_under(found.parent);
        return Err(text::wrong_arity(&name));
    }
    Ok(match user.denied((found.spec, found.parent, called)) {
        None => Reply::OK,
        Some((denied, called)) => Reply::bulk(user.text_of(denied, called, true).as_bytes()),
    })
}
