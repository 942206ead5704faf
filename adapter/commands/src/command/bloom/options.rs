//! The options of `BF.RESERVE` and `BF.INSERT`. The two commands word their errors differently, as in Redis.

use adapter_api::Stop;
use adapter_api::error::Outcome;

use super::chain::{Chain, HASH_64, Layout, NO_ROUNDING, NON_SCALING, is_ratio};
use crate::command::arg::{is, parse_f64, parse_i64};
use crate::command::random::SeededRng;
use crate::command::{Call, text};

const BAD_ARGUMENT: Stop = Stop::text("Bad argument received");
const DEFAULT_EXPANSION: u32 = 2;

/// How to create a filter.
pub(super) struct Options {
    capacity: u64,
    error: f64,
    expansion: u32,
    is_non_scaling: bool,
    /// Either of these selects Valkey's layout. Valkey sends both to its replicas.
    seed: Option<[u8; 32]>,
    tightening: Option<f64>,
    /// The capacity that the filter must be able to reach.
    scale_to: Option<u64>,
    pub(super) may_create: bool,
}

impl Options {
    pub(super) const DEFAULT: Self = Self {
        capacity: 100,
        error: 0.01,
        expansion: DEFAULT_EXPANSION,
        is_non_scaling: false,
        seed: None,
        tightening: None,
        scale_to: None,
        may_create: true,
    };

    /// Parses `BF.RESERVE`. Unknown words are ignored, because Redis ignores and replicates them.
    pub(super) fn of_reserve(call: &Call<'_>) -> Outcome<Self> {
        let words = call.from(4);
        if words.len() > 3 {
            return Err(text::wrong_arity("bf.reserve"));
        }
        let error = ratio(call.arg(2), "ERR bad error rate", Stop::text("ERR (0 < error rate range < 1)"))?;
        let capacity =
            positive(call.arg(3), "ERR bad capacity", Stop::text("ERR (capacity should be larger than 0)"))?;
        let is_non_scaling = words.iter().any(|word| is(word, "nonscaling"));
        let mut options = Self { capacity, error, is_non_scaling, ..Self::DEFAULT };
        if let Some(at) = words.iter().position(|word| is(word, "expansion")) {
            options.expansion =
                expansion(words.get(at + 1).ok_or(Stop::text("ERR no expansion"))?, "ERR bad expansion")?;
            if is_non_scaling && options.expansion > 0 {
                return Err(Stop::text("Nonscaling filters cannot expand"));
            }
        }
        Ok(options)
    }

    /// Parses the options of `BF.INSERT`, and advances `words` to its items.
    pub(super) fn of_insert(words: &mut &[&[u8]]) -> Outcome<Self> {
        let mut options = Self::DEFAULT;
        while let Some(word) = words.split_off_first() {
            let is_last = words.is_empty();
            let mut value = || words.split_off_first().copied().ok_or_else(|| text::wrong_arity("bf.insert"));
            match &word.to_ascii_lowercase()[..] {
                b"items" if is_last => return Err(text::wrong_arity("bf.insert")),
                b"items" => break,
                b"nocreate" => options.may_create = false,
                b"nonscaling" => options.is_non_scaling = true,
                b"capacity" => options.capacity = positive(value()?, "Bad capacity", BAD_ARGUMENT)?,
                b"error" => options.error = ratio(value()?, "Bad error rate", BAD_ARGUMENT)?,
                b"expansion" => options.expansion = expansion(value()?, "Bad expansion")?,
                b"seed" => {
                    options.seed = Some(value()?.try_into().map_err(|_| Stop::text("ERR invalid seed"))?)
                }
                b"tightening" => {
                    options.tightening = Some(ratio(value()?, "ERR bad tightening ratio", BAD_ARGUMENT)?)
                }
                b"validatescaleto" => {
                    options.scale_to = Some(positive(value()?, "Bad capacity", BAD_ARGUMENT)?)
                }
                _ => return Err(Stop::text("Unknown argument received")),
            }
        }
        Ok(options)
    }

    /// An empty chain. `call_seed` supplies a missing seed.
    pub(super) fn chain(&self, call_seed: u64) -> Outcome<Chain> {
        let is_scaling = !self.is_non_scaling && self.expansion > 0;
        let (layout, expansion) = if self.seed.is_none() && self.tightening.is_none() {
            (
                Layout::Redis { options: NO_ROUNDING | HASH_64 | if is_scaling { 0 } else { NON_SCALING } },
                self.expansion,
            )
        } else {
            let mut random = SeededRng::new(call_seed);
            let seed = self.seed.unwrap_or_else(|| std::array::from_fn(|_| random.below(256) as u8));
            let layout = Layout::Valkey {
                error: self.error,
                tightening: self.tightening.unwrap_or(0.5),
                is_seed_random: true,
                seed,
            };
            (layout, if is_scaling { self.expansion } else { 0 })
        };
        let chain = Chain::new(layout, expansion, self.capacity, self.error)?;
        match self.scale_to {
            Some(_) if !is_scaling => {
                Err(Stop::text("ERR cannot use NONSCALING and VALIDATESCALETO options together"))
            }
            Some(wanted) if wanted > chain.max_capacity() => {
                Err(Stop::text("ERR the filter cannot grow to the capacity of VALIDATESCALETO"))
            }
            _ => Ok(chain),
        }
    }
}

fn ratio(word: &[u8], malformed: &'static str, out_of_range: Stop) -> Outcome<f64> {
    Some(parse_f64(word).ok_or(Stop::text(malformed))?).filter(|number| is_ratio(*number)).ok_or(out_of_range)
}

fn positive(word: &[u8], malformed: &'static str, out_of_range: Stop) -> Outcome<u64> {
    let number = parse_i64(word).ok_or(Stop::text(malformed))?;
    if number > 0 { Ok(number.unsigned_abs()) } else { Err(out_of_range) }
}

fn expansion(word: &[u8], malformed: &'static str) -> Outcome<u32> {
    parse_i64(word).and_then(|number| number.try_into().ok()).ok_or(Stop::text(malformed))
}
