//! The options of SET and MSETEX.

use adapter_api::error::Outcome;
use adapter_api::keyspace::Meta;

use super::compare::Comparison;
use super::expiry::Expiry;
use crate::command::arg::is;
use crate::command::text;

/// The options of one call.
#[derive(Default)]
pub(super) struct SetOptions<'a> {
    /// Whether the key must exist (`XX`) or must not (`NX`).
    must_exist: Option<bool>,
    pub(super) comparison: Option<Comparison<'a>>,
    pub(super) get: bool,
    keep_deadline: bool,
    pub(super) expiry: Option<Expiry<'a>>,
}

impl<'a> SetOptions<'a> {
    /// Parses the options. `compares` enables `IFEQ` and the other comparisons.
    ///
    /// Redis accepts `NX` or `XX` after a comparison, but not before it, and replicates such calls verbatim.
    pub(super) fn parse(mut args: &[&'a [u8]], compares: bool) -> Outcome<Self> {
        let mut options = Self::default();
        while let [option, rest @ ..] = args {
            args = rest;
            if is(option, "nx") && options.must_exist != Some(true) {
                options.must_exist = Some(false);
            } else if is(option, "xx") && options.must_exist != Some(false) {
                options.must_exist = Some(true);
            } else if is(option, "get") {
                options.get = true;
            } else if is(option, "keepttl") && options.expiry.is_none() {
                options.keep_deadline = true;
            } else {
                let (value, rest) = rest.split_first().ok_or(text::SYNTAX)?;
                options.parse_with_value(option, value, compares)?;
                args = rest;
            }
        }
        Ok(options)
    }

    fn parse_with_value(&mut self, option: &[u8], value: &'a [u8], compares: bool) -> Outcome<()> {
        let conflicts = if let Some(expiry) = Expiry::option(option, value) {
            let earlier = self.expiry.replace(expiry);
            self.keep_deadline || earlier.is_some_and(|earlier| !earlier.same_option(&expiry))
        } else {
            let comparison = Comparison::option(option, value).filter(|_| compares).ok_or(text::SYNTAX)?;
            let earlier = self.comparison.replace(comparison);
            self.must_exist.is_some() || earlier.is_some_and(|earlier| !earlier.same_option(&comparison))
        };
        if conflicts { Err(text::SYNTAX) } else { Ok(()) }
    }

    /// Whether the result depends on what the key holds.
    pub(super) fn reads_key(&self) -> bool {
        self.must_exist.is_some() || self.comparison.is_some() || self.get || self.keep_deadline
    }

    /// Whether `NX` or `XX` allows setting a key.
    pub(super) fn allows(&self, meta: Option<Meta>) -> bool {
        self.must_exist.is_none_or(|must_exist| must_exist == meta.is_some())
    }

    /// The deadline that `KEEPTTL` keeps.
    pub(super) fn kept_deadline(&self, meta: Option<Meta>) -> Option<u64> {
        meta.filter(|_| self.keep_deadline).and_then(|meta| meta.deadline)
    }
}
