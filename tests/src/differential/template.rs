//! A notation for large calls and long pipelines.
//!
//! | text | meaning |
//! |---|---|
//! | `GET a; GET b` | two calls |
//! | `3@SET k% v` | three calls, with 1 to 3 for `%` |
//! | `HSET h 3*f#,v` | three times the arguments between the commas, with 1 to 3 for `#` |
//! | `SET k 5^ab` | an argument of five bytes: `ababa` |

use super::Call;

/// The calls of a template.
pub fn expand(template: &str) -> Vec<Call> {
    let call = |line: &str| line.split_whitespace().flat_map(arguments).collect::<Call>();
    let calls = |line: &str| match counted(line.trim(), '@') {
        Some((count, line)) => (1..=count).map(|n| call(&line.replace('%', &n.to_string()))).collect(),
        None => vec![call(line)],
    };
    template.split(';').flat_map(calls).collect()
}

fn arguments(word: &str) -> Vec<Vec<u8>> {
    let Some((count, group)) = counted(word, '*') else { return vec![argument(word)] };
    let group = |n: usize| group.split(',').map(move |word| argument(&word.replace('#', &n.to_string())));
    (1..=count).flat_map(group).collect()
}

fn argument(word: &str) -> Vec<u8> {
    counted(word, '^')
        .map_or_else(|| word.into(), |(length, text)| text.bytes().cycle().take(length).collect())
}

fn counted(text: &str, operator: char) -> Option<(usize, &str)> {
    let (count, rest) = text.split_once(operator)?;
    Some((count.parse().ok()?, rest))
}
