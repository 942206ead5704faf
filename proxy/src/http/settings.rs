//! `/config` and `/log-level`.

use conf::options::{SECTIONS, by_name};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::answer::{Failure, HttpResponse};
use super::call::HttpRequest;
use super::state::State;
use crate::config::reload::Setting;
use crate::shared::Shared;

/// `/log-level`
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LogLevel {
    /// In the syntax of `log.level`.
    level: String,
}

/// `GET /log-level`
pub(super) fn log_level(state: &State) -> Result<HttpResponse, Failure> {
    HttpResponse::json(&LogLevel { level: state.config.load().log.level.clone() })
}

/// `PUT /log-level`: changes the level until the configuration is reloaded.
pub(super) fn set_log_level(shared: &Shared, call: &HttpRequest) -> Result<HttpResponse, Failure> {
    let LogLevel { level } = call.json()?;
    let option = by_name("log.level").ok_or_else(|| Failure::bad("there is no option log.level"))?;
    let changed = shared.reloader.set(&[Setting::Option(option, level.clone())]);
    changed.map_err(|refused| Failure::bad(format!("level {}", refused.reason)))?;
    HttpResponse::json(&LogLevel { level })
}

/// `/config`: an object for each section of `cluster.conf`, with every option as it would be written there.
pub(super) fn config(state: &State) -> Result<HttpResponse, Failure> {
    let (mut sections, config) = (Map::new(), state.config.load());
    for section in SECTIONS {
        let values = section
            .options
            .iter()
            .map(|option| (option.key.to_owned(), Value::String(option.shown(&config))));
        sections.insert(section.name.to_owned(), Value::Object(values.collect()));
    }
    HttpResponse::json(&sections)
}
