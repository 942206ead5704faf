//! ACL: replicated storage of the cluster's users. The proxy serves the `ACL` commands and evaluates their rules. The
//! log carries only the resulting records, so every release applies it identically.
//!
//! | command | what it does |
//! |---|---|
//! | `raft.users` | internal: returns the version of the user table, and each user's name and record |
//! | `raft.acl version (name record)*` | internal: stores users; an empty record deletes the user |
//! | `raft.as name rights command …` | internal: runs a user's command; `rights` is a digest of its permissions |
//!
//! A change is a compare-and-set on the version: after a concurrent change it has no effect, and the proxy recomputes
//! it. A command carries a digest of the permissions that admitted it. If they have changed by apply time, the command
//! is checked again.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop, StorageError};
use adapter_api::keyspace::{Flow, Keyspace, KeyspaceMut, Point, USERS};
use adapter_api::version::WITH_USERS;
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::attribution::BY;
use super::generic::OWN;
use super::scripting::SCRIPT;
use super::wrappers;
use super::{
    Call, Flags, Group, Keys, ReadBudget, Spec, in_database, in_database_mut, legacy, resolve, run_in_entry,
};
use crate::acl::User;
use crate::command::number::format_u64;

/// The internal command that returns all users.
pub const ALL: &str = "raft.users";
/// The internal command that stores and deletes users.
pub(crate) const CHANGE: &str = "raft.acl";
pub(super) const AS: &str = "raft.as";

pub(super) const USER_DELETED: &str =
    "NOPERM the user was deleted while the command was in flight; it was not applied";
pub(super) const PERMISSIONS_CHANGED: &str = "NOPERM the user's permissions changed while the script was in flight; it was not applied, and can be retried";

/// The key of the user table's version. User keys start with `USER`.
const VERSION: &[u8] = b"v";
const USER: &[u8] = b"u";
/// The length of the hexadecimal permission digest that starts a user's record.
const DIGITS: usize = 16;

const MALFORMED: Stop = Stop::text("ERR malformed raft.acl");

const G: Group = Group::Server;
const INSPECT: Flags = Flags::NOSCRIPT.or(Flags::LOADING).or(Flags::STALE);
const MANAGE: Flags = INSPECT.or(Flags::ADMIN);
const OF_USERS: &str = "O(N). Where N is the number of configured users.";
const EVERYWHERE: &str = "request_policy:all_nodes response_policy:all_succeeded";

/// The commands of this group.
pub(super) static COMMANDS: &[Spec] = &[
    Spec::container("acl", G, ACL).doc("6.0.0", "A container for Access List Control commands."),
    Spec::read(ALL, 1, G, all).keys(Keys::None).with(
        Flags::INTERNAL,
        "7.2.0",
        OF_USERS,
        "Returns the users.",
    ),
    Spec::write(CHANGE, -2, G, change).keys(Keys::None).with(
        Flags::INTERNAL,
        "7.2.0",
        "O(1)",
        "Changes users, if they are still those of a version.",
    ),
    Spec::nested(AS, -4, G, run_as).keys(Keys::Found(wrappers::keys)).with(
        Flags::INTERNAL,
        "7.2.0",
        "That of the command",
        "Runs a command that a user has called.",
    ),
];

static ACL: &[Spec] = &[
    Spec::front("cat", -2, G, INSPECT)
        .doc("6.0.0", "Lists the ACL categories, or the commands inside a category.")
        .costs("O(1) since the categories and commands are a fixed set.")
        .syntax("[category]"),
    Spec::front("deluser", -3, G, MANAGE)
        .doc("6.0.0", "Deletes ACL users, and terminates their connections.")
        .costs("O(1) amortized time considering the typical user.")
        .syntax("username...")
        .brought_by(WITH_USERS)
        .tips(EVERYWHERE),
    Spec::front("dryrun", -4, G, MANAGE)
        .doc("7.0.0", "Simulates the execution of a command by a user, without executing the command.")
        .costs("O(1).")
        .syntax("username command [arg...]"),
    Spec::front("genpass", -2, G, INSPECT)
        .doc("6.0.0", "Generates a pseudorandom, secure password that can be used to identify ACL users.")
        .syntax("[bits:integer]"),
    Spec::front("getuser", 3, G, MANAGE)
        .doc("6.0.0", "Lists the ACL rules of a user.")
        .costs("O(N). Where N is the number of password, command and pattern rules that the user has.")
        .syntax("username")
        .history(&[
            ("6.2.0", "Added Pub/Sub channel patterns."),
            (
                "7.0.0",
                "Added selectors and changed the format of key and channel patterns from a list to their \
                 rule representation.",
            ),
        ]),
    Spec::help(G, "6.0.0"),
    Spec::front("list", 2, G, MANAGE)
        .doc("6.0.0", "Dumps the effective rules in ACL file format.")
        .costs(OF_USERS),
    Spec::front("load", 2, G, MANAGE)
        .doc("6.0.0", "Reloads the rules from the configured ACL file.")
        .costs(OF_USERS)
        .brought_by(WITH_USERS),
    Spec::front("log", -2, G, MANAGE)
        .doc("6.0.0", "Lists recent security events generated due to ACL rules.")
        .costs("O(N) with N being the number of entries shown.")
        .syntax("[operation(count:integer | RESET)]")
        .history(&[("7.2.0", "Added entry ID, timestamp created, and timestamp last updated.")]),
    Spec::front("save", 2, G, MANAGE)
        .doc("6.0.0", "Saves the effective ACL rules in the configured ACL file.")
        .costs(OF_USERS)
        .tips(EVERYWHERE),
    Spec::front("setuser", -3, G, MANAGE)
        .doc("6.0.0", "Creates and modifies an ACL user and its rules.")
        .costs("O(N). Where N is the number of rules provided.")
        .syntax("username [rule...]")
        .brought_by(WITH_USERS)
        .tips(EVERYWHERE)
        .history(&[
            ("6.2.0", "Added Pub/Sub channel patterns."),
            ("7.0.0", "Added selectors and key based permissions."),
        ]),
    Spec::front("users", 2, G, MANAGE).doc("6.0.0", "Lists all ACL users.").costs(OF_USERS),
    Spec::front("whoami", 2, G, INSPECT)
        .doc("6.0.0", "Returns the authenticated username of the current connection."),
];

/// A digest of the user's permissions, logged with each command that they admit.
fn digest_of(user: &User) -> [u8; DIGITS] {
    let text = format!("{:016x}", xxh3_64(&user.rights()));
    std::array::from_fn(|index| text.as_bytes()[index])
}

/// The arguments that precede a user's command in the log.
pub fn prefix(user: &User) -> [Bytes; 3] {
    [Bytes::from_static(AS.as_bytes()), user.name.clone(), Bytes::copy_from_slice(&digest_of(user))]
}

/// A prefix whose digest never matches, so that permissions are always checked at apply time.
pub fn prefix_to_check(user: &User) -> [Bytes; 3] {
    [Bytes::from_static(AS.as_bytes()), user.name.clone(), Bytes::from_static(b"?")]
}

/// Builds the command that stores `put` and deletes `removed` if the user table is still at `version`. It replies 1 if
/// so, and 0 otherwise.
pub fn call_of_change(version: u64, put: &[&User], removed: &[&[u8]]) -> Vec<Bytes> {
    let mut call = vec![Bytes::from_static(CHANGE.as_bytes()), format_u64(version)];
    for user in put {
        let record = [&digest_of(user)[..], &user.description()].concat();
        call.extend([user.name.clone(), Bytes::from(record)]);
    }
    for name in removed {
        call.extend([Bytes::copy_from_slice(name), Bytes::new()]);
    }
    call
}

/// Parses a `raft.users` reply into the version and the users.
pub fn users_in(answer: &Reply) -> Outcome<(u64, Vec<User>)> {
    let Reply::Array(items) = answer else { return Err(MALFORMED) };
    let [Reply::Integer(version), users @ ..] = &items[..] else { return Err(MALFORMED) };
    let user = |pair: &[Reply]| match pair {
        [Reply::Bulk(name), Reply::Bulk(record)] => read(name, record),
        _ => Err(MALFORMED),
    };
    Ok((u64::try_from(*version).map_err(|_| MALFORMED)?, users.chunks(2).map(user).collect::<Outcome<_>>()?))
}

fn read(name: &[u8], record: &[u8]) -> Outcome<User> {
    let damaged = || Stop::Storage(StorageError::Corrupt("a user's record".to_owned()));
    User::parse(name, record.get(DIGITS..).ok_or_else(damaged)?)
}

fn version(keyspace: &dyn Keyspace) -> Outcome<u64> {
    let stored = keyspace.string(VERSION)?;
    let number = stored.as_deref().and_then(|text| std::str::from_utf8(text).ok()?.parse().ok());
    Ok(number.unwrap_or_default())
}

fn all(keyspace: &dyn Keyspace, _: &Call<'_>) -> Outcome<Reply> {
    in_database(keyspace, USERS, || {
        let mut names: Vec<Vec<u8>> = Vec::new();
        keyspace.visit_keys(Point(0), &mut |_, key, _| {
            names.extend(key.strip_prefix(USER).map(<[u8]>::to_vec));
            Flow::Continue(())
        })?;
        names.sort_unstable();
        let mut items = vec![Reply::count(version(keyspace)?)];
        for name in names {
            let record = keyspace.string(&[USER, &name].concat())?.unwrap_or_default();
            items.extend([Reply::Bulk(name.into()), Reply::Bulk(record)]);
        }
        Ok(Reply::Array(items))
    })
}

fn change(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    in_database_mut(keyspace, USERS, |keyspace| change_selected(keyspace, call))
}

fn change_selected(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let version = version(keyspace)?;
    if *call.arg(1) != *format_u64(version) {
        return Ok(Reply::Integer(0));
    }
    for pair in call.from(2).chunks(2) {
        let [name, record] = pair else { return Err(MALFORMED) };
        let key = [USER, name].concat();
        if record.is_empty() {
            keyspace.remove(&key)?;
        } else {
            keyspace.string_put(&key, record, None)?;
        }
    }
    keyspace.string_put(VERSION, &format_u64(version + 1), None)?;
    keyspace.gathered().users_changed();
    Ok(Reply::Integer(1))
}

fn run_as(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>, room: &mut ReadBudget) -> Outcome<Reply> {
    let (name, rights, inner) = (call.arg(1), call.arg(2), call.from(3));
    let (key, version) = ([USER, name].concat(), keyspace.cluster_version());
    let record = in_database(keyspace, USERS, || keyspace.string(&key))?
        .ok_or_else(|| legacy::worded(USER_DELETED, version))?;
    if !record.starts_with(rights) {
        check_again(&read(name, &record)?, inner, version)?;
    }
    let database = keyspace.selected();
    // Every cluster version with users also supports multiple databases.
    run_in_entry(keyspace, Some(database), inner, call.seed, room)
}

/// Checks a client's command against its user's current permissions.
fn check_again(user: &User, mut args: &[&[u8]], version: u16) -> Outcome<()> {
    if args.first().is_some_and(|name| *name == BY) {
        args = args.get(3..).unwrap_or_default();
    }
    if args.first().is_some_and(|name| *name == SCRIPT.as_bytes()) {
        return Err(legacy::worded(PERMISSIONS_CHANGED, version));
    }
    if args.first().is_some_and(|name| *name == OWN.as_bytes()) {
        return Err(Stop::text(
            "NOPERM the user's permissions changed while the command was in flight; it can be retried",
        ));
    }
    let spec = resolve(args)?;
    let parent =
        args.first().and_then(|name| super::lookup(name)).filter(|parent| !std::ptr::eq(*parent, spec));
    user.check_in_log((spec, parent, args), version)
}

#[cfg(test)]
mod tests {
    use adapter_memory::MemoryKeyspace;

    use super::*;

    fn run(keyspace: &mut MemoryKeyspace, args: &[Bytes]) -> Outcome<Reply> {
        let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
        run_in_entry(keyspace, Some(0), &args, 1, &mut ReadBudget::default())
    }

    fn user(name: &str, rules: &str) -> User {
        let mut user = User::new(name.as_bytes());
        user.set(&rules.split(' ').map(str::as_bytes).collect::<Vec<_>>()).unwrap();
        user
    }

    fn set_as(user: &User) -> Vec<Bytes> {
        prefix(user).into_iter().chain(["SET", "k", "v"].map(Bytes::from)).collect()
    }

    #[test]
    fn a_change_based_on_a_stale_version_is_rejected() {
        let mut keyspace = MemoryKeyspace::new(1000);
        let (ann, bob) = (user("ann", "on ~a* +get"), user("bob", "on >pw ~* &* +@all"));
        let put = call_of_change(0, &[&ann, &bob], &[]);
        assert_eq!(run(&mut keyspace, &put).unwrap(), Reply::Integer(1));
        assert_eq!(run(&mut keyspace, &put).unwrap(), Reply::Integer(0));
        let all =
            |keyspace: &mut MemoryKeyspace| users_in(&run(keyspace, &[Bytes::from(ALL)]).unwrap()).unwrap();
        assert_eq!(all(&mut keyspace), (1, vec![ann, bob.clone()]));
        assert_eq!(run(&mut keyspace, &call_of_change(1, &[], &[b"ann"])).unwrap(), Reply::Integer(1));
        assert_eq!(all(&mut keyspace), (2, vec![bob]));
        assert_eq!(keyspace.key_count().unwrap(), 0, "they are no data of clients");
    }

    #[test]
    fn a_command_admitted_before_a_permission_change_is_rechecked_at_apply_time() {
        let mut keyspace = MemoryKeyspace::new(1000);
        let before = user("ann", "on ~* +set");
        run(&mut keyspace, &call_of_change(0, &[&before], &[])).unwrap();
        assert_eq!(run(&mut keyspace, &set_as(&before)).unwrap(), Reply::OK);
        // A password change does not affect permissions.
        run(&mut keyspace, &call_of_change(1, &[&user("ann", "on >new ~* +set")], &[])).unwrap();
        assert_eq!(run(&mut keyspace, &set_as(&before)).unwrap(), Reply::OK);
        run(&mut keyspace, &call_of_change(2, &[&user("ann", "on ~k +set +get")], &[])).unwrap();
        assert_eq!(run(&mut keyspace, &set_as(&before)).unwrap(), Reply::OK);
        for (version, rules) in [(3, "on ~other +set"), (4, "on ~* +get")] {
            run(&mut keyspace, &call_of_change(version, &[&user("ann", rules)], &[])).unwrap();
            let refused = run(&mut keyspace, &set_as(&before)).unwrap_err();
            assert!(matches!(&refused, Stop::Error(text) if text.starts_with("NOPERM")), "{refused:?}");
        }
        run(&mut keyspace, &call_of_change(5, &[], &[b"ann"])).unwrap();
        assert!(run(&mut keyspace, &set_as(&before)).is_err());
    }
}
