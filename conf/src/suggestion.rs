//! Suggestions for misspelt names.

/// Builds the error for an unknown name, suggesting a similar known name if there is one.
pub(crate) fn unknown<'a>(what: &str, name: &str, known: impl Iterator<Item = &'a str>) -> String {
    let near = known.map(|candidate| (strsim::levenshtein(name, candidate), candidate)).min();
    match near {
        Some((edits, candidate)) if edits <= 3 && edits * 2 <= name.len() => {
            format!("unknown {what} {name:?}; did you mean {candidate:?}?")
        }
        _ => format!("unknown {what} {name:?}; `raft-proxy config reference` lists all"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggestions_around_the_maximum_edit_distance() {
        let suggests = |name, known| unknown("key", name, [known].into_iter()).contains("did you mean");
        assert_eq!(
            ["abcdefXX", "abcdeXXX", "abcdXXXX"].map(|name| suggests(name, "abcdefgh")),
            [true, true, false]
        );
        assert_eq!(["abcX", "abXX", "aXXX"].map(|name| suggests(name, "abcd")), [true, true, false]);
    }
}
