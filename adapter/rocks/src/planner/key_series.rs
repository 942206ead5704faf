//! Predicts the keys of a script or a client that counts through names such as `job:17`, `job:18`.

use std::collections::HashMap;
use std::ops::Range;

use super::window::{FIRST_WINDOW, GROWTH};

/// How many numbers in a key, from its end, may be the counter.
const MAX_NUMBERS: usize = 3;
/// With this many patterns, all are forgotten.
const MAX_PATTERNS: usize = 4096;

/// The text before and after a counter.
type Pattern = (Vec<u8>, Vec<u8>);

/// For each pattern, the number that was missed last, and the size of the next prediction.
#[derive(Default)]
pub(crate) struct KeySeries(HashMap<Pattern, (u64, u64)>);

impl KeySeries {
    /// Records a missed key. If it is close to the last one of its pattern, returns the keys that follow: at most
    /// `max_window` for each of its numbers.
    pub(crate) fn predict(&mut self, key: &[u8], max_window: u64) -> Vec<Vec<u8>> {
        if self.0.len() >= MAX_PATTERNS {
            self.0.clear();
        }
        let mut predicted = Vec::new();
        for digits in numbers(key).take(MAX_NUMBERS) {
            let (before, text, after) = (&key[..digits.start], &key[digits.clone()], &key[digits.end..]);
            let Some(number) = str::from_utf8(text).ok().and_then(|text| text.parse::<u64>().ok()) else {
                continue;
            };
            let (last, window) =
                self.0.entry((before.to_vec(), after.to_vec())).or_insert((number, FIRST_WINDOW));
            let distance = number.abs_diff(*last);
            if (1..=2 * *window).contains(&distance) {
                let step = if number > *last { u64::checked_add } else { u64::checked_sub };
                let width = if text[0] == b'0' { text.len() } else { 0 };
                let name = |next: u64| [before, format!("{next:0width$}").as_bytes(), after].concat();
                predicted.extend((1..=*window).map_while(|offset| step(number, offset)).map(name));
                *window = (*window * GROWTH).min(max_window);
            } else if distance > 0 {
                *window = FIRST_WINDOW;
            }
            *last = number;
        }
        predicted
    }
}

/// The runs of digits in a key, from its end.
fn numbers(mut key: &[u8]) -> impl Iterator<Item = Range<usize>> {
    std::iter::from_fn(move || {
        let end = key.iter().rposition(u8::is_ascii_digit)? + 1;
        let start = key[..end].iter().rposition(|byte| !byte.is_ascii_digit()).map_or(0, |other| other + 1);
        key = &key[..start];
        Some(start..end)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::embedded::tests::around;

    const MAX_WINDOW: u64 = 4096;

    fn misses(keys: impl Iterator<Item = String>) -> usize {
        let (mut series, mut known, mut misses) = (KeySeries::default(), HashSet::new(), 0);
        for key in keys {
            if !known.contains(key.as_bytes()) {
                misses += 1;
                known.extend(series.predict(key.as_bytes(), MAX_WINDOW));
            }
        }
        misses
    }

    #[test]
    fn a_series_takes_few_misses_in_any_direction_and_format() {
        assert_eq!(misses((1..=10_000).map(|number| format!("job:{number}"))), 7);
        assert_eq!(misses((0..1000).rev().map(|number| format!("app2:{number}:v1"))), 4);
        assert_eq!(misses((0..1000).map(|number| format!("{number:012}"))), 4);
        assert_eq!(misses((u64::MAX - 5..=u64::MAX).map(|number| number.to_string())), 2);
    }

    #[test]
    fn distant_numbers_are_no_series() {
        let with_gap = |gap: u64| misses([0, gap, gap + 1].iter().map(u64::to_string));
        assert_eq!(around(2 * FIRST_WINDOW).map(with_gap), [2, 2, 3]);
    }

    #[test]
    fn the_counter_is_one_of_the_last_numbers() {
        let at = |place: usize| misses((0..4).map(|number| format!("{number}{}", ":7".repeat(place - 1))));
        assert_eq!(around(MAX_NUMBERS).map(at), [2, 2, 4]);
    }

    #[test]
    fn patterns_are_forgotten_at_their_limit() {
        let is_kept = |patterns: usize| {
            let mut series = KeySeries::default();
            (0..patterns).for_each(|len| drop(series.predict(format!("{}1", "k".repeat(len)).as_bytes(), 1)));
            !series.predict(b"2", 1).is_empty()
        };
        assert_eq!(around(MAX_PATTERNS).map(is_kept), [true, false, false]);
    }

    #[test]
    fn the_window_stops_growing_at_its_limit() {
        let mut series = KeySeries::default();
        let largest =
            (0..9).map(|number| series.predict(number.to_string().as_bytes(), MAX_WINDOW).len() as u64).max();
        assert_eq!(largest, Some(MAX_WINDOW));
    }
}
