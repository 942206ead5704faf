//! Values that are valid but probably not what the operator meant.
//!
//! An *objection* stops a new cluster and is a warning for an existing one, which must keep starting.

use std::time::Duration;

use crate::error::ConfigError;
use crate::loaded::Loaded;
use crate::options::{self, ConfigOption};
use crate::origin::Origin;
use crate::text_file::BOM;
use crate::value::write_duration;

/// Secrets and passwords that a release's manual shows, besides the placeholders that [`crate::check`] always refuses.
const SAMPLES: [&str; 4] = ["the-same-random-text-on-all-nodes", "SECRET", "PASSWORD", "…"];

/// Options that turn authentication off when they are empty.
pub(crate) const AUTH_OPTIONS: [&str; 3] = ["listen.password", "listen.acl_file", "cluster.secret"];

/// Below this, a `raft.remove_dead_after` without a unit could be meant as seconds.
const UNAMBIGUOUS_REMOVAL: Duration = Duration::from_secs(3600);

/// The reasons not to form a new cluster with this configuration.
pub fn objections(loaded: &Loaded) -> Vec<ConfigError> {
    let objection = |option: &ConfigOption| {
        let value = (option.get)(&loaded.config);
        // Kiwi's password is Kiwi's choice.
        let reason = if option.section != "storage" && SAMPLES.contains(&&*value) {
            "is a sample from the manual and is public; generate your own, for example with `head -c 24 \
             /dev/urandom | base64`"
        } else {
            invisible_character(&value)?
        };
        Some(loaded.error(&option.name(), reason))
    };
    let secrets = options::all().filter(|option| option.secret).filter_map(objection);
    loaded.objections.iter().cloned().chain(secrets).collect()
}

/// Warnings about how ambiguous values were interpreted.
pub fn warnings(loaded: &Loaded) -> Vec<String> {
    loaded.warnings.values().cloned().collect()
}

/// Describes a character that a secret has picked up from the file that it was kept in.
pub fn invisible_character(secret: &str) -> Option<&'static str> {
    if secret.ends_with(['\n', '\r']) {
        Some("ends in a newline, which counts as part of it; create it with `printf %s` or `echo -n`")
    } else if secret.ends_with(char::is_whitespace) {
        Some("ends in white space, which counts as part of it")
    } else if secret.starts_with(BOM) {
        Some("begins with a byte order mark, which counts as part of it; save it as UTF-8 without BOM")
    } else {
        None
    }
}

/// The duration that `text` gives an option without naming a unit. Zero needs none.
pub(crate) fn unitless(option: &ConfigOption, text: &str) -> Option<Duration> {
    let number = match option.unit {
        "duration" => text,
        // `bounded 500`
        "level" => text.split_whitespace().nth(1)?,
        _ => return None,
    };
    number.trim().parse().ok().filter(|ms| *ms > 0).map(Duration::from_millis)
}

/// Whether `text` would have members removed a thousand times sooner than may be meant.
pub(crate) fn is_ambiguous_removal(option: &ConfigOption, text: &str) -> bool {
    option.key == "remove_dead_after"
        && unitless(option, text).is_some_and(|after| after < UNAMBIGUOUS_REMOVAL)
}

/// The warning for setting an option to `text`, if there is one. `before` is its value from a lower-priority source.
pub(crate) fn warning(option: &ConfigOption, text: &str, origin: &Origin, before: &str) -> Option<String> {
    let name = option.name();
    if text.is_empty() && !before.is_empty() && AUTH_OPTIONS.contains(&&*name) {
        return Some(format!("{origin}: {name}: is empty, which removes the value that is set elsewhere"));
    }
    let duration = unitless(option, text)?;
    let (number, read) = (duration.as_millis(), write_duration(duration));
    let effect = match is_ambiguous_removal(option, text) {
        true => ", which is too short to trust, so no member is removed automatically",
        false => "",
    };
    Some(format!(
        "{origin}: {name}: {number} has no unit and is read as milliseconds ({read}){effect}; write \"{number}ms\" or \
         \"{number}s\""
    ))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::options::by_name;

    fn load(text: &str) -> Loaded {
        crate::load(Some((Path::new("c"), text)), |_| None, &[]).unwrap()
    }

    #[test]
    fn every_duration_without_a_unit_is_reported() {
        let durations: Vec<_> = options::all().filter(|option| option.unit == "duration").collect();
        assert!(durations.len() > 10);
        for option in durations {
            let mut loaded = load("");
            let bare = loaded.set(option, "1000", Origin::Command);
            // These options require a unit.
            if option.name().starts_with("backup.") {
                assert!(bare.unwrap_err().to_string().contains("a duration with a unit"));
                continue;
            }
            bare.unwrap();
            assert!(warnings(&loaded)[0].contains("read as milliseconds (1s)"), "{}", option.name());
            loaded.set(option, "1s", Origin::Command).unwrap();
            assert_eq!(warnings(&loaded), [""; 0]);
        }
        assert_eq!(warnings(&load("[raft]\nconsistency = \"bounded 5\"")).len(), 1);
        assert_eq!(warnings(&load("[limits]\nidle_timeout = 0")), [""; 0]);
    }

    #[test]
    fn only_an_unambiguous_duration_removes_members() {
        for (text, seconds) in
            [("3600", 0), ("\"86400\"", 0), ("3600000", 3600), ("\"3s\"", 3), ("1d", 86_400)]
        {
            let loaded = load(&format!("[raft]\nremove_dead_after = {text}"));
            assert_eq!(loaded.config.raft.remove_dead_after.as_secs(), seconds, "{text}");
        }
        assert!(load("").change(by_name("raft.remove_dead_after").unwrap(), "3600").is_err());
    }

    #[test]
    fn unitless_removal_times_around_the_ambiguity_limit() {
        let limit = UNAMBIGUOUS_REMOVAL.as_millis();
        let read =
            |ms| load(&format!("[raft]\nremove_dead_after = {ms}")).config.raft.remove_dead_after.as_millis();
        assert_eq!([limit - 1, limit, limit + 1].map(read), [0, limit, limit + 1]);
    }
}
