//! Values that are valid but probably not what the operator meant.
//!
//! An *objection* stops a new cluster and is a warning for an existing one, which must keep starting.

use crate::error::ConfigError;
use crate::loaded::Loaded;
use crate::options::{self, ConfigOption};
use crate::origin::Origin;
use crate::text_file::BOM;

/// Secrets and passwords that a release's manual shows, besides the placeholders that [`crate::check`] always refuses.
const SAMPLES: [&str; 4] = ["the-same-random-text-on-all-nodes", "SECRET", "PASSWORD", "…"];

/// Options that turn authentication off when they are empty.
pub(crate) const AUTH_OPTIONS: [&str; 3] = ["listen.password", "listen.acl_file", "cluster.secret"];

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

/// Warnings about passwords and secrets that were removed or kept.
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

/// The warning for setting an option to `text`, if there is one. `before` is its value from a lower-priority source.
pub(crate) fn warning(option: &ConfigOption, text: &str, origin: &Origin, before: &str) -> Option<String> {
    let name = option.name();
    (text.is_empty() && !before.is_empty() && AUTH_OPTIONS.contains(&&*name))
        .then(|| format!("{origin}: {name}: is empty, which removes the value that is set elsewhere"))
}
