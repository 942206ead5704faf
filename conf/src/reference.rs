//! The reference of all options, made from the table: a `cluster.conf` that sets every option to its default.

use std::fmt::Write;

use crate::options::{ConfigOption, Form, SECTIONS, Section};

/// The maximum width of a comment line.
const WIDTH: usize = 100;

/// The whole reference, as a commented `cluster.conf`.
pub fn reference() -> String {
    let mut page = String::from(
        "# Every option of cluster.conf with its default. A flag overrides an environment variable, \
         which\n# overrides this file.\n",
    );
    for Section { name, summary, options } in SECTIONS {
        // Writing to a String cannot fail.
        let _ = write!(page, "\n# {summary}\n[{name}]\n");
        for option in *options {
            describe(&mut page, option);
        }
    }
    page
}

fn describe(page: &mut String, option: &ConfigOption) {
    comment(page, option.summary);
    let live = if option.live { "; can be changed at any time" } else { "" };
    comment(
        page,
        &format!("{}; {}{live}; --{}, {}", option.unit, option.range, option.flag(), option.variable()),
    );
    let value = match option.form {
        Form::Bare => option.default(),
        Form::Text => format!("{:?}", option.default()),
        Form::List => {
            format!("{:?}", option.default().split(',').filter(|item| !item.is_empty()).collect::<Vec<_>>())
        }
    };
    let _ = writeln!(page, "{} = {value}\n", option.key);
}

fn comment(page: &mut String, text: &str) {
    let mut line = String::from("#");
    for word in text.split(' ') {
        if line.len() + 1 + word.len() > WIDTH {
            page.push_str(&line);
            page.push('\n');
            line = String::from("#");
        }
        line.push(' ');
        line.push_str(word);
    }
    page.push_str(&line);
    page.push('\n');
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::config::ClusterConfig;
    use crate::load::load;

    #[test]
    fn the_reference_is_a_valid_file_that_changes_nothing() {
        let page = reference();
        let flags = [("cluster.enabled".to_owned(), "false".to_owned())];
        let loaded = load(Some((Path::new("reference"), &page)), |_| None, &flags).unwrap();
        let mut expected = ClusterConfig::default();
        expected.cluster.enabled = false;
        assert_eq!(loaded.config, expected);
    }

    #[test]
    fn every_option_parses_its_default_and_has_a_known_section() {
        for option in crate::options::all() {
            let mut config = ClusterConfig::default();
            (option.set)(&mut config, &option.default()).unwrap();
            assert_eq!(config, ClusterConfig::default(), "{}", option.name());
            assert!(SECTIONS.iter().any(|section| section.name == option.section
                && section.options.iter().any(|own| std::ptr::eq(own, option))));
        }
    }
}
