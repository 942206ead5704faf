//! `RAFT.CONFIG`: the options of all nodes.
//!
//! | call | reply |
//! |---|---|
//! | `GET pattern` | the [`Comparison`] of the matching options, as JSON |
//! | `SET option value` | `OK` once it is a [cluster-wide setting](crate::config::cluster_settings); `default` ends that |

use adapter::command::{glob, text};
use adapter::error::Outcome;
use adapter::{Reply, Stop};
use conf::options;

use super::config::{is_replicated, plain};
use super::parameters::{self, Meaning};
use super::{help, json};
use crate::cluster::version;
use crate::config::cluster_settings::{self, UNSET};
use crate::config::comparison::Comparison;
use crate::config::reload::Setting;
use crate::shared::Shared;

/// Runs a subcommand.
pub(super) async fn run(shared: &Shared, name: &str, args: &[&[u8]]) -> Outcome<Reply> {
    match (name, &args[2..]) {
        ("help", _) => Ok(help::from_table("RAFT.CONFIG subcommands are:", "raft.config")),
        ("get", [pattern]) => {
            let pattern = option_name(pattern);
            let mut all = Comparison::of(shared, &shared.handle.members().await).await;
            all.options.retain(|name, _| glob::matches(pattern.as_bytes(), name.as_bytes()));
            json(&all)
        }
        ("set", [name, value]) => set(shared, name, value).await.map(|()| Reply::OK),
        _ => Err(text::SYNTAX),
    }
}

/// The name of the option that a Redis parameter stands for, or else the given name in lower case.
fn option_name(given: &[u8]) -> String {
    let name = String::from_utf8_lossy(given).to_ascii_lowercase();
    parameters::aliases().find(|(alias, _)| *alias == name).map_or(name, |(_, option)| option.to_owned())
}

async fn set(shared: &Shared, given: &[u8], value: &[u8]) -> Outcome<()> {
    let name = option_name(given);
    let refused = |reason: &str| Stop::say(plain(&format!("ERR cannot set {name}: {reason}")));
    let option = options::by_name(&name).ok_or_else(|| refused("there is no such option"))?;
    if let Some(reason) = cluster_settings::obstacle(option) {
        return Err(refused(&reason));
    }
    if !is_replicated(shared).await? {
        return Err(refused("this node belongs to no cluster; use CONFIG SET and CONFIG REWRITE"));
    }
    version::require(&shared.handle, adapter::version::WITH_SITES).await?;
    if value == UNSET.as_bytes() {
        return shared.settings.set(&[(option, UNSET.to_owned())]).await;
    }
    let meaning = parameters::meaning(&shared.config.load(), &String::from_utf8_lossy(given), value);
    let Meaning::Change(Setting::Option(_, value)) = meaning.map_err(|reason| refused(&reason))? else {
        return Err(refused("it has no effect here"));
    };
    let checked = shared.reloader.validate(&[Setting::Option(option, value.clone())]);
    checked.map_err(|error| refused(&error.reason))?;
    shared.settings.set(&[(option, value)]).await
}
