//! The names of plug-in storages, and their tables in `cluster.conf`, such as `[storage.redb]`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde::de::DeserializeOwned;

use crate::config::{Storage, StorageKind};
use crate::{ConfigError, Loaded, options};

const BUILT_IN: [StorageKind; 3] = [StorageKind::Embedded, StorageKind::Kiwi, StorageKind::Memory];

type Validators = BTreeMap<&'static str, fn(&Storage) -> Result<(), String>>;

fn declared() -> MutexGuard<'static, Validators> {
    static DECLARED: Mutex<Validators> = Mutex::new(BTreeMap::new());
    DECLARED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Why a storage cannot have a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The name is empty, or has a character that is not allowed.
    #[error("the storage name {0:?} must consist of lowercase ASCII letters, digits, - and _")]
    Invalid(&'static str),
    /// Another storage or an option of `[storage]` has the name.
    #[error("the storage name {0:?} is already in use")]
    Taken(&'static str),
}

/// Makes `name` a valid `storage.kind`, with a table of type `T`. Programs call `adapter::register` instead.
pub fn declare<T: DeserializeOwned>(name: &'static str) -> Result<(), NameError> {
    if name.is_empty() || !name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_')) {
        return Err(NameError::Invalid(name));
    }
    if kinds().iter().any(|(known, _)| *known == name) || options::find("storage", name).is_some() {
        return Err(NameError::Taken(name));
    }
    declared().insert(name, |storage| settings::<T>(storage).map(drop));
    Ok(())
}

/// Deserializes the table of the selected storage. The error is a message for the operator.
pub fn settings<T: DeserializeOwned>(storage: &Storage) -> Result<T, String> {
    let table = storage.tables.get(storage.kind.name()).cloned().unwrap_or_else(|| toml::Table::new().into());
    table.try_into().map_err(|error| error.to_string().trim().replace('\n', " "))
}

pub(crate) fn is_declared(name: &str) -> bool {
    declared().contains_key(name)
}

/// The valid values of `storage.kind`.
pub(crate) fn kinds() -> Vec<(&'static str, StorageKind)> {
    let declared = declared();
    let plugins = declared.keys().copied().map(StorageKind::Plugin);
    BUILT_IN.into_iter().chain(plugins).map(|kind| (kind.name(), kind)).collect()
}

/// Validates the table of the selected storage.
pub(crate) fn check(loaded: &Loaded) -> Result<(), ConfigError> {
    let (storage, name) = (&loaded.config.storage, loaded.config.storage.kind.name());
    let Some(validate) = declared().get(name).copied() else { return Ok(()) };
    validate(storage).map_err(|reason| loaded.error(&format!("storage.{name}"), reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, PartialEq, serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Settings {
        pages: u8,
    }

    fn load(text: &str) -> Result<Loaded, String> {
        let text = format!("cluster.enabled = false\n[storage]\n{text}");
        crate::load(Some(("c.conf".as_ref(), &text)), |_| None, &[]).map_err(|error| error.to_string())
    }

    #[test]
    fn a_declared_storage_gets_its_table_and_errors_name_their_place() {
        assert!(load("kind = 'paged'").unwrap_err().contains("storage.kind: must be"));
        declare::<Settings>("paged").unwrap();
        let with = |table: &str| load(&format!("kind = 'paged'\n[storage.paged]\n{table}"));
        let mut loaded = with("pages = 3").unwrap();
        assert_eq!(settings(&loaded.config.storage), Ok(Settings { pages: 3 }));
        for (table, cause) in
            [("", "missing field `pages`"), ("page = 3", "unknown field `page`"), ("pages = 300", "`pages`")]
        {
            let error = with(table).unwrap_err();
            assert!(error.starts_with("c.conf:4: storage.paged: ") && error.contains(cause), "{error}");
        }
        assert!(load("kind = 'paged'").unwrap_err().contains("missing field `pages`"));
        assert!(load("kind = 'pagd'").unwrap_err().contains("or \"paged\""));
        assert!(load("[storage.other]").unwrap_err().contains("storage.other"));
        let refused = loaded.reload(with("pages = 4").unwrap()).refused;
        assert_eq!(refused, ["storage.paged (it is passed to the storage at startup)"]);
    }

    #[test]
    fn a_name_must_be_valid_and_free() {
        for name in ["", "Redb", "a.b"] {
            assert_eq!(declare::<Settings>(name), Err(NameError::Invalid(name)));
        }
        for name in ["kiwi", "address"] {
            assert_eq!(declare::<Settings>(name), Err(NameError::Taken(name)));
        }
    }
}
