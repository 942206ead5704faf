//! Reads the three sources in order of precedence: flags, then environment, then `cluster.conf`.

use std::path::Path;

use serde::de::{Deserialize, IntoDeserializer};
use toml::de::{DeTable, DeValue};

use crate::error::ConfigError;
use crate::expected::Expected;
use crate::loaded::Loaded;
use crate::options::{self, ConfigOption, Form, SECTIONS};
use crate::origin::Origin;
use crate::suggestion::unknown;
use crate::{check, lints, plugin, syntax};

/// Loads and checks a configuration.
///
/// `file` is the path and the text of `cluster.conf`; `variable` looks an environment variable up; `flags` are the
/// values given on the command line, by the option's name (`listen.resp`).
pub fn load(
    file: Option<(&Path, &str)>,
    variable: impl Fn(&str) -> Option<String>,
    flags: &[(String, String)],
) -> Result<Loaded, ConfigError> {
    let path = file.map(|(path, _)| path.to_path_buf());
    let mut loaded = Loaded::defaults(path);
    if let Some((path, text)) = file {
        read_file(&mut loaded, path, &syntax::quote_values(text))?;
    }
    for option in options::all() {
        let name = option.variable();
        match variable(&name) {
            // A template that expands an unset variable must not turn authentication off.
            Some(text) if text.is_empty() && lints::AUTH_OPTIONS.contains(&&*option.name()) => {
                let warning = format!("{}: is empty and is ignored", Origin::Variable(name));
                loaded.warnings.insert(option.name(), warning);
            }
            Some(text) => loaded.set(option, &text, Origin::Variable(name))?,
            None => {}
        }
    }
    for option in options::all() {
        let name = option.name();
        if let Some((_, text)) = flags.iter().find(|(flag, _)| *flag == name) {
            loaded.set(option, text, Origin::Flag(option.flag()))?;
        }
    }
    crate::secret_file::read_all(&mut loaded)?;
    inherit_tls(&mut loaded);
    check::check(&loaded)?;
    Ok(loaded)
}

/// Protects the HTTP port, which also takes passwords and returns data, like the client port, unless it has its own mode.
fn inherit_tls(loaded: &mut Loaded) {
    let inherits = |key: &str| *loaded.origin(&format!("tls_http.{key}")) == Origin::Default;
    let (tls, mut http) = (&loaded.config.tls, loaded.config.tls_http.clone());
    if !inherits("mode") {
        return;
    }
    http.mode = tls.mode;
    if inherits("client_auth") {
        http.client_auth = tls.client_auth;
    }
    if inherits("min_version") {
        http.min_version = tls.min_version;
    }
    loaded.config.tls_http = http;
}

fn read_file(loaded: &mut Loaded, path: &Path, text: &str) -> Result<(), ConfigError> {
    let at = |offset: usize| {
        let line =
            1 + text.as_bytes()[..offset.min(text.len())].iter().filter(|byte| **byte == b'\n').count();
        Origin::File(path.to_path_buf(), line)
    };
    let document = DeTable::parse(text).map_err(|error| {
        ConfigError::at(&at(error.span().map_or(0, |span| span.start)), syntax::explain(text, &error))
    })?;
    for (section, value) in document.get_ref() {
        let origin = at(section.span().start);
        let name: &str = section.get_ref();
        if !SECTIONS.iter().any(|known| known.name == name) {
            return Err(ConfigError::at(
                &origin,
                unknown("section", name, SECTIONS.iter().map(|known| known.name)),
            ));
        }
        let DeValue::Table(keys) = value.get_ref() else {
            return Err(ConfigError::at(&origin, format!("{name}: must be a section: [{name}]")));
        };
        for (key, value) in keys {
            let origin = at(key.span().start);
            if name == "storage" && plugin::is_declared(key.get_ref()) {
                let table = toml::Table::deserialize(value.clone().into_deserializer());
                let table = table.map_err(|error| {
                    ConfigError::at(&origin, format!("storage.{key}: {}", error.message()))
                })?;
                loaded.set_table(key.get_ref(), table, origin);
                continue;
            }
            let Some(option) = options::find(name, key.get_ref()) else {
                let known = options::all().filter(|option| option.section == name).map(|option| option.key);
                return Err(ConfigError::at(
                    &origin,
                    format!("{name}.{}: {}", key.get_ref(), unknown("key", key.get_ref(), known)),
                ));
            };
            let text = scalar(option, value.get_ref())
                .map_err(|wanted| ConfigError::at(&origin, format!("{}: must be {wanted}", option.name())))?;
            loaded.set(option, &text, origin)?;
        }
    }
    Ok(())
}

/// Converts a TOML value to text, checking that it is a list or a scalar as the option requires.
fn scalar(option: &ConfigOption, value: &DeValue<'_>) -> Result<String, Expected> {
    match (option.form, value) {
        (Form::List, DeValue::Array(items)) => {
            let items: Result<Vec<String>, Expected> = items
                .iter()
                .map(|item| match item.get_ref() {
                    DeValue::String(text) => Ok(text.to_string()),
                    _ => Err("an array of strings".into()),
                })
                .collect();
            Ok(items?.join(","))
        }
        (Form::List, _) => Err("an array of strings".into()),
        (_, DeValue::String(text)) => Ok(text.to_string()),
        (_, DeValue::Integer(number)) => Ok(number.to_string()),
        (_, DeValue::Float(number)) => Ok(number.to_string()),
        (_, DeValue::Boolean(value)) => Ok(value.to_string()),
        _ => Err("a single value".into()),
    }
}
