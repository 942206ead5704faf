//! `raft-proxy ctl user`: manages users with common permission presets.

use clap::{ArgMatches, Command};
use serde_json::json;

use super::super::failure::Failure;
use super::call::{Call, plain};
use super::shard::shards::Shards;
use crate::cli::client::Client;
use crate::cli::flags::{operand, option, switch};
use crate::resp::client::Value;

/// The permissions of an application user: everything except administrative and dangerous commands. Redis classes INFO,
/// KEYS, ROLE and SORT as such, but applications and client libraries need them.
const APPLICATION: &[&str] =
    &["+@all", "-@admin", "-@dangerous", "+info", "+keys", "+sort", "+sort_ro", "+role"];
/// What a read-only user may do. Client libraries wrap pipelines in transactions, and ask for the topology.
const READER: &[&str] = &[
    "+@read",
    "+@connection",
    "+@transaction",
    "-@dangerous",
    "+info",
    "+keys",
    "+sort_ro",
    "+role",
    "+cluster|info",
    "+cluster|keyslot",
    "+cluster|myid",
    "+cluster|nodes",
    "+cluster|shards",
    "+cluster|slots",
    "+raft.consistency",
    "+raft.token",
    "+raft.wait",
    "+subscribe",
    "+unsubscribe",
    "+psubscribe",
    "+punsubscribe",
];
/// Sentinel's event channels. A pattern is allowed only as it is listed, so the others are those of node-redis.
const EVENTS: &[&str] = &[
    "&[-+]*",
    "&[-+]sdown",
    "&[-+]odown",
    "&switch-master",
    "&+switch-master",
    "&+slave",
    "&+sentinel",
    "&+slave-reconf-done",
];
/// All applications share the functions and the scripts, so a user that is limited to some keys must not remove them.
const SHARED_CODE: &[&str] =
    &["-function|load", "-function|delete", "-function|flush", "-function|restore", "-script|flush"];
/// What the console and `ctl health` need.
const VIEWER: &[&str] = &["+@connection", "-@dangerous", "+info", "+role", "+raft.status"];
/// Discovery through Sentinel.
const SENTINEL: &[&str] = &["+sentinel", "-sentinel|failover"];

pub(super) fn command() -> Command {
    let name = || operand("name", "NAME", "The user's name");
    Command::new("user")
        .about("Add, list and remove users; use ACL SETUSER for other permissions")
        .subcommand_required(true)
        .subcommand(
            Command::new("add")
                .about("Add an application user without admin permissions, and print its password")
                .arg(name())
                .arg(option("keys", "PATTERN", "The keys that it may access; all by default").num_args(1..))
                .arg(switch("read-only", "Allow only reads"))
                .arg(
                    switch("viewer", "Show the cluster's state, but no keys")
                        .conflicts_with_all(["keys", "read-only"]),
                ),
        )
        .subcommand(Command::new("list").about("List the users and their permissions"))
        .subcommand(Command::new("remove").about("Remove a user, and close its connections").arg(name()))
}

/// Runs `user add`, `user list` or `user remove`.
pub(super) fn run(call: &Call<'_>, args: &ArgMatches) -> Result<(), Failure> {
    let Some((what, args)) = args.subcommand() else {
        return Err(Failure::Usage("no command; see raft-proxy ctl user --help".to_owned()));
    };
    // clap stores the flags with the innermost subcommand.
    let call = Call { args, address: call.address, login: call.login.clone(), patience: call.patience };
    let name = || call.text("name");
    match what {
        "add" => add(&call, name()),
        "remove" => {
            let replies = on_all_shards(&call, &mut call.client()?, &["ACL", "DELUSER", name()])?;
            if replies.iter().all(|reply| plain(reply) == 0) {
                return Err(Failure::Failed(format!("there is no user {}", name())));
            }
            call.show(&format!("the user {} was removed", name()), json!({ "removed": name() }))
        }
        _ => {
            let users = plain(&call.ask(&["ACL", "LIST"])?);
            let lines: Vec<&str> =
                users.as_array().into_iter().flatten().filter_map(|line| line.as_str()).collect();
            call.show(&lines.join("\n"), json!({ "users": lines }))
        }
    }
}

/// Changes the users of every shard that answers, and fails if one does not.
fn on_all_shards(call: &Call<'_>, client: &mut Client, command: &[&str]) -> Result<Vec<Value>, Failure> {
    let mut shards = Shards::others(call)?;
    let own = client.call(command)?;
    let others = Vec::from_iter(shards.ids().iter().map(|id| shards.ask(id, command)));
    let advice = "Its users are unchanged: once it answers, run `ctl shard sync` here";
    let replies: Result<_, _> = std::iter::once(Ok(own)).chain(others).collect();
    replies.map_err(|error| Failure::Failed(format!("{error}. {advice}")))
}

fn add(call: &Call<'_>, name: &str) -> Result<(), Failure> {
    let mut client = call.client()?;
    let there = plain(&client.call(&["ACL", "USERS"])?);
    if there.as_array().is_some_and(|names| names.iter().any(|known| known == name)) {
        return Err(Failure::Failed(format!("user {name} already exists: change it with ACL SETUSER")));
    }
    let password = client.text(&["ACL", "GENPASS"])?;
    let hidden = format!(">{password}");
    let patterns = call.args.get_many::<String>("keys").into_iter().flatten();
    let mut keys: Vec<String> = patterns.map(|pattern| format!("~{pattern}")).collect();
    let is_limited = !keys.is_empty();
    if !is_limited && !call.args.get_flag("viewer") {
        keys.push("~*".to_owned());
    }
    let rights = if call.args.get_flag("viewer") {
        VIEWER.to_vec()
    } else if call.args.get_flag("read-only") {
        [READER, EVENTS, SENTINEL].concat()
    } else {
        [APPLICATION, &["&*"], if is_limited { SHARED_CODE } else { &[] }].concat()
    };
    let mut rules = vec!["ACL", "SETUSER", name, "reset", "on", &hidden];
    rules.extend(keys.iter().map(String::as_str).chain(rights));
    on_all_shards(call, &mut client, &rules)?;
    let everybody = plain(&client.call(&["ACL", "LIST"])?);
    let is_open = |line: &str| line.starts_with("user default on nopass ");
    if everybody.as_array().into_iter().flatten().filter_map(|line| line.as_str()).any(is_open) {
        eprintln!(
            "unauthenticated clients are the user `default`, which needs no password: ACL SETUSER default \
             resetpass >PASSWORD"
        );
    }
    call.show(
        &format!("the user {name} was added; its password, which is shown only now: {password}"),
        json!({ "user": name, "password": password }),
    )
}
