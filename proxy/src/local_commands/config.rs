//! `CONFIG`: reads the effective options, and changes those that need no restart.

use std::sync::Arc;

use adapter::command::{glob, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use conf::options::ConfigOption;
use conf::redis_parameters::{IMMUTABLE, PROTECTED};
use raft::{Consistency, ReadError};

use super::context::Context;
use super::parameters::{self, Meaning};
use super::{acl, help};
use crate::config::cluster_settings::{self, UNSET};
use crate::config::reload::{Refused, Setting};
use crate::resp::errors::RespError;
use crate::shared::Shared;

/// Runs a subcommand.
pub(super) async fn run(context: &Context<'_>, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    match name {
        "get" => Ok(get(context, &args[2..])),
        "set" => {
            set(context, &args[2..]).await?;
            context.shared.tracking.shrink().await;
            Ok(Reply::OK)
        }
        "rewrite" => rewrite(context).await,
        "resetstat" => {
            context.shared.stats.reset(context.shared.handle.adapter().listeners().activity());
            context.shared.clients.reset_closed();
            Ok(Reply::OK)
        }
        "help" => Ok(help::reply(help::CONFIG)),
        _ => Err(text::unknown_subcommand("config", args[1])),
    }
}

/// `CONFIG GET pattern [pattern ...]`: each parameter once.
fn get(context: &Context<'_>, patterns: &[&[u8]]) -> Reply {
    let patterns: Vec<_> = patterns.iter().map(|pattern| pattern.to_ascii_lowercase()).collect();
    let chosen = parameters::all(&context.shared.config.load())
        .into_iter()
        .filter(|(name, _)| patterns.iter().any(|pattern| glob::matches(pattern, name.as_bytes())));
    Reply::Map(
        chosen
            .map(|(name, value)| (Reply::Bulk(name.into_owned().into()), Reply::Bulk(value.into())))
            .collect(),
    )
}

/// The changes that `CONFIG SET` asks for, by parameter. As in Redis, a wrong name is reported before a wrong value.
fn parse(context: &Context<'_>, pairs: &[&[u8]]) -> Outcome<Vec<(String, Setting)>> {
    if !pairs.len().is_multiple_of(2) {
        return Err(text::SYNTAX);
    }
    let config = context.shared.config.load_full();
    let (mut names, mut settings, mut refused) = (Vec::new(), Vec::new(), None);
    for pair in pairs.chunks(2) {
        let given = String::from_utf8_lossy(pair[0]);
        let name = given.to_ascii_lowercase();
        if names.contains(&name) {
            return Err(failed(&name, "duplicate parameter"));
        }
        match parameters::meaning(&config, &name, pair[1]) {
            Ok(Meaning::Change(setting)) => settings.push((name.clone(), setting)),
            Ok(Meaning::Same) => {}
            Ok(Meaning::Unknown) => {
                return Err(Stop::say(format!(
                    "ERR Unknown option or number of arguments for CONFIG SET - '{}'",
                    plain(&given)
                )));
            }
            Err(reason) if [IMMUTABLE, PROTECTED].contains(&&*reason) => return Err(failed(&name, &reason)),
            Err(reason) => {
                refused.get_or_insert_with(|| failed(&name, &reason));
            }
        }
        names.push(name);
    }
    if let Some(stop) = refused {
        return Err(stop);
    }
    if let Some(name) = names_of_one_option(&settings) {
        return Err(failed(name, "duplicate parameter"));
    }
    Ok(settings)
}

/// `CONFIG SET parameter value [parameter value ...]`: sets all values or none.
async fn set(context: &Context<'_>, pairs: &[&[u8]]) -> Outcome<()> {
    let shared = context.shared;
    let mut settings = parse(context, pairs)?;
    for (name, setting) in &settings {
        if let Setting::Option(option, _) = setting
            && !cluster_settings::includes(option)
            && shared.reloader.overridden_options().contains(&option.name())
        {
            return Err(failed(name, "it is set for the whole cluster; use `raft-proxy ctl config set`"));
        }
    }
    let mut of_cluster: Vec<_> = settings.iter().filter_map(|(_, setting)| cluster_wide(setting)).collect();
    if !of_cluster.is_empty() && is_replicated(shared).await? {
        settings.retain(|(_, setting)| cluster_wide(setting).is_none_or(|(_, value)| value != UNSET));
    } else {
        of_cluster.clear();
    }
    let (names, mut settings): (Vec<String>, Vec<Setting>) = settings.into_iter().unzip();
    let refusal =
        |refused: Refused| failed(names.get(refused.which).map_or("", String::as_str), &refused.reason);
    shared.reloader.validate(&settings).map_err(refusal)?;
    // As in Redis, the password is that of the user `default`.
    if let Some(password) = settings.iter().find_map(password_of)
        && (is_replicated(shared).await? || shared.users.now().await?.has_default())
    {
        acl::set_default_password(shared, password.as_bytes()).await?;
    }
    if !of_cluster.is_empty() {
        shared.settings.set(&of_cluster).await?;
        settings.retain(|setting| cluster_wide(setting).is_none());
    }
    if settings.is_empty() { Ok(()) } else { shared.reloader.set(&settings).map_err(refusal) }
}

fn cluster_wide(setting: &Setting) -> Option<(&'static ConfigOption, String)> {
    match setting {
        Setting::Option(option, value) if cluster_settings::includes(option) => Some((option, value.clone())),
        _ => None,
    }
}

fn password_of(setting: &Setting) -> Option<&str> {
    match setting {
        Setting::Option(option, value) if option.name() == "listen.password" => Some(value),
        _ => None,
    }
}

/// Whether this node is a member of a cluster.
pub(super) async fn is_replicated(shared: &Shared) -> Outcome<bool> {
    if !shared.is_clustered() {
        return Ok(false);
    }
    match shared.handle.read_barrier(Consistency::Eventual, 0).await {
        Ok(()) => Ok(true),
        Err(ReadError::NoCluster) => Ok(false),
        Err(error) => Err(error.stop()),
    }
}

/// Finds a parameter that is an alias of an earlier one.
fn names_of_one_option(settings: &[(String, Setting)]) -> Option<&str> {
    let option = |setting: &Setting| match setting {
        Setting::Option(option, _) => Some(std::ptr::from_ref(*option)),
        Setting::Parameter(..) => None,
    };
    let again = settings.iter().enumerate().find(|(index, (_, setting))| {
        let mut before = settings[..*index].iter().filter_map(|(_, earlier)| option(earlier));
        option(setting).is_some_and(|option| before.any(|earlier| earlier == option))
    });
    again.map(|(_, (name, _))| name.as_str())
}

/// `CONFIG REWRITE`: saves runtime changes to the configuration file.
async fn rewrite(context: &Context<'_>) -> Outcome<Reply> {
    let reloader = Arc::clone(&context.shared.reloader);
    let saves_password = reloader.saved_password().is_none();
    let rewritten = tokio::task::spawn_blocking(move || reloader.rewrite()).await;
    let rewritten = rewritten.map_err(|error| Stop::say(format!("ERR Rewriting config file: {error}")))?;
    rewritten.map_err(|error| Stop::say(format!("ERR {}", plain(&error.to_string()))))?;
    if saves_password {
        context.shared.users.password_saved().await;
    }
    Ok(Reply::OK)
}

fn failed(name: &str, reason: &str) -> Stop {
    Stop::say(format!(
        "ERR CONFIG SET failed (possibly related to argument '{}') - {}",
        plain(name),
        plain(reason)
    ))
}

/// Replaces line breaks, which an error reply cannot contain.
pub(super) fn plain(text: &str) -> String {
    text.replace(['\r', '\n'], " ")
}
