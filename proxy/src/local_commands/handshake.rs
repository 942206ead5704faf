//! `HELLO`, `AUTH` and `RESET`: authentication and protocol negotiation.

use std::sync::atomic::Ordering;

use adapter::acl::DEFAULT;
use adapter::acl::User;
use adapter::command::arg;
use adapter::command::text::SYNTAX;
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use bytes::Bytes;

use super::client;
use super::context::Context;
use crate::local_commands::sentinel::RedisRole;
use crate::resp::Protocol;
use crate::session::Session;
use crate::users::{Credentials, Place, Reason};

/// The Redis version reported to clients, whose commands and replies the proxy follows.
pub(super) const REDIS_VERSION: &str = "7.4.0";

const NO_PASSWORD: Stop = Stop::text(
    "ERR AUTH <password> called without any password configured for the default user. Are you sure your \
     configuration is correct?",
);
const WRONG_PASSWORD: Stop = Stop::text("WRONGPASS invalid username-password pair or user is disabled.");
const HELLO_NEEDS_AUTH: Stop = Stop::text(
    "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO AUTH <user> <pass> \
     option can be used to authenticate the client and select the RESP protocol version at the same time",
);

/// `AUTH [username] password`
pub(super) async fn auth(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    match args {
        [_, password] => {
            let default = context.shared.users.now().await?.find(&context.shared.config.load(), DEFAULT);
            if default.is_some_and(|default| default.has_no_password)
                && !is_sentinel_password(context, password)
            {
                return Err(NO_PASSWORD);
            }
            log_in(context, args, DEFAULT, password).await
        }
        [_, user, password] => log_in(context, args, user, password).await,
        _ => Err(SYNTAX),
    }?;
    Ok(Reply::OK)
}

async fn log_in(context: &mut Context<'_>, args: &[&[u8]], name: &[u8], password: &[u8]) -> Outcome<()> {
    let users = &context.shared.users;
    let (seen, has_caught_up) = (users.changes(), users.has_caught_up());
    let Some(who) = users.log_in(&context.shared.config.load_full(), name, password).await? else {
        if name == DEFAULT && is_sentinel_password(context, password) {
            context.session.knows_sentinel_password = true;
            return Ok(());
        }
        let place = if context.session.transaction.is_some() { Place::Transaction } else { Place::TopLevel };
        users.denials.note(Reason::Login, place, args[0], name, Some(context.client));
        return Err(WRONG_PASSWORD);
    };
    context.session.authenticated = true;
    context.session.is_provisional = !has_caught_up;
    context.session.proof = match has_caught_up {
        true => Credentials::None,
        false => Credentials::Password(name.to_vec(), password.to_vec()),
    };
    context.session.users_seen = seen;
    context.client.shown().user.clone_from(&who);
    context.session.user = who;
    Ok(())
}

fn is_sentinel_password(context: &Context<'_>, given: &[u8]) -> bool {
    let password = &context.shared.config.load().listen.sentinel_password;
    context.session.is_sentinel && !password.is_empty() && User::of_everybody(password).is(given)
}

/// `HELLO [protover [AUTH username password] [SETNAME clientname]]`
pub(super) async fn hello(context: &mut Context<'_>, args: &[&[u8]]) -> Outcome<Reply> {
    let protocol = match args.get(1) {
        None => None,
        Some(version) => Some(protocol(version)?),
    };
    let (mut login, mut name, mut rest) = (None, None, args.get(2..).unwrap_or_default());
    loop {
        rest = match rest {
            [] => break,
            [option, user, password, rest @ ..] if arg::is(option, "auth") => {
                login = Some((*user, *password));
                rest
            }
            [option, given, rest @ ..] if arg::is(option, "setname") => {
                name = Some(client::checked_name(given)?);
                rest
            }
            [option, ..] => {
                let option = String::from_utf8_lossy(option);
                return Err(Stop::say(format!("ERR Syntax error in HELLO option '{option}'")));
            }
        };
    }
    if let Some((user, password)) = login {
        log_in(context, args, user, password).await?;
    }
    if context.session.needs_login(&context.shared.config.load(), &context.shared.users) {
        return Err(HELLO_NEEDS_AUTH);
    }
    if let Some(name) = name {
        context.client.shown().name = name;
    }
    if let Some(protocol) = protocol {
        context.session.protocol = protocol;
        context.client.shown().protocol = protocol;
    }
    Ok(greeting(context))
}

fn protocol(version: &[u8]) -> Outcome<Protocol> {
    match arg::parse_i64(version) {
        Some(2) => Ok(Protocol::Resp2),
        Some(3) => Ok(Protocol::Resp3),
        Some(_) => Err(Stop::text("NOPROTO unsupported protocol version")),
        None => Err(Stop::text("ERR Protocol version is not an integer or out of range")),
    }
}

fn greeting(context: &Context<'_>) -> Reply {
    let text = |text: &'static str| Reply::Bulk(Bytes::from_static(text.as_bytes()));
    Reply::Map(vec![
        (text("server"), text("redis")),
        (text("version"), text(REDIS_VERSION)),
        (text("proto"), Reply::Integer(i64::from(context.session.protocol.number()))),
        (text("id"), Reply::count(context.client.id)),
        (text("mode"), text(context.mode())),
        (
            text("role"),
            text(if matches!(RedisRole::of(context.shared), RedisRole::Master(_)) {
                "master"
            } else {
                "replica"
            }),
        ),
        (text("modules"), super::modules::list()),
    ])
}

/// `RESET`: restores the connection's initial state.
pub(super) fn reset(context: &mut Context<'_>) -> Reply {
    context.shared.tracking.stop(context.client, &mut context.session.tracker);
    context.shared.monitors.leave(context.client);
    let is_sentinel = context.session.is_sentinel;
    *context.session =
        Session { is_sentinel, ..Session::new(&context.shared.config.load(), &context.shared.users) };
    let mut shown = context.client.shown();
    shown.name = Bytes::new();
    shown.protocol = Protocol::Resp2;
    shown.no_touch = false;
    shown.database = 0;
    shown.user = None;
    context.client.usage.no_evict.store(false, Ordering::Relaxed);
    Reply::status("RESET")
}
