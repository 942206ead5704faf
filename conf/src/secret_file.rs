//! Secrets in files of their own, as Docker, Kubernetes and systemd provide them.

use std::path::Path;

use crate::error::ConfigError;
use crate::loaded::Loaded;
use crate::{options, text_file};

const MAX_BYTES: usize = 4096;

/// Returns the file's only line, without a byte order mark and line ends. An error never quotes the content.
pub fn read(path: &Path) -> Result<String, String> {
    let text = text_file::read_to_string(path, MAX_BYTES as u64);
    let text = text.map_err(|error| format!("{}: {error}", path.display()))?;
    let line = text.trim_end_matches(['\r', '\n']);
    // An empty file must not turn authentication off.
    if line.is_empty() || line.contains(['\r', '\n', '\0']) {
        return Err(format!("{} must hold one line of text", path.display()));
    }
    Ok(line.to_owned())
}

/// Sets each secret that has a file and no value.
pub(crate) fn read_all(loaded: &mut Loaded) -> Result<(), ConfigError> {
    for (name, path) in loaded.config.secret_files.clone() {
        let Some(option) = name.strip_suffix("_file").and_then(options::by_name) else { continue };
        if (option.get)(&loaded.config).is_empty() {
            let secret = read(Path::new(&path)).map_err(|error| loaded.error(name, error))?;
            (option.set)(&mut loaded.config, &secret)
                .map_err(|expected| loaded.error(name, format!("{path} must hold {expected}")))?;
        } else {
            loaded
                .warnings
                .insert(name.to_owned(), format!("{name} is ignored, because {} is set", option.name()));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_holds_one_line_as_editors_save_it() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let of = |text: &str| std::fs::write(&file, text).map(|()| read(file.path()).ok()).unwrap();
        assert!(["a b", "a b\n", "\u{feff}a b\r\n\r\n"].into_iter().all(|text| of(text).unwrap() == "a b"));
        assert_eq!(["", "\n", "a\nb", "a\0b\0"].map(of), [const { None }; 4]);
        assert_eq!([MAX_BYTES, MAX_BYTES + 1].map(|len| of(&"x".repeat(len)).is_some()), [true, false]);
    }

    #[test]
    fn every_secret_has_a_file_option_and_is_known_to_the_helm_chart() {
        let names: Vec<String> =
            options::all().filter(|option| option.secret).map(|option| option.name()).collect();
        assert!(names.iter().all(|name| options::by_name(&format!("{name}_file")).is_some()));
        assert_eq!(
            include_str!("../../packaging/helm/kiwi-raft/secret-options.txt"),
            names.join("\n") + "\n"
        );
    }
}
