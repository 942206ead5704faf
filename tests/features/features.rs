//! `make t`, `make demo` and `make test` share their compiled dependencies.

#![cfg(test)]

use std::collections::BTreeSet;
use std::process::Command;

/// The dependencies from outside the workspace, each with its enabled features.
fn dependencies(selection: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--frozen", "--prefix=none", "--format={p} {f}"]).args(selection);
    let output = tree.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    let text = String::from_utf8(output.stdout).unwrap();
    let external = text.lines().filter(|line| !line.is_empty() && !line.contains(" (/"));
    external.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

#[test]
fn this_package_enables_every_feature_of_the_workspace() {
    let (all, ours) =
        (dependencies(&["--workspace"]), dependencies(&["--package=features", "--edges=no-dev"]));
    assert!(!all.is_empty());
    let missing = Vec::from_iter(all.difference(&ours));
    assert!(missing.is_empty(), "add to tests/features/Cargo.toml: {missing:#?}");
}
