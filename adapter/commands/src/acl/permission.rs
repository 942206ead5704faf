//! ACL permission checks for calls.

use std::borrow::Cow;

use adapter_api::error::Stop;

use super::User;
use super::selector::{Access, Selector};
use crate::command::arg::is;
use crate::command::{self, Flags, Spec};

const NO_BY: Stop = Stop::text("ERR BY option of SORT denied due to insufficient ACL permissions.");
const NO_GET: Stop = Stop::text("ERR GET option of SORT denied due to insufficient ACL permissions.");

/// The denied part of a call. If selectors deny different parts, the greatest value is reported, as in Redis.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Denied {
    /// The command.
    Command,
    /// Access to the key at this argument index.
    Key(usize),
    /// The channel at this argument index.
    Channel(usize),
}

impl Denied {
    /// The name of the denied command, key or channel.
    pub fn object<'b>(self, (spec, parent, args): Called<'_, 'b>) -> Cow<'b, [u8]> {
        match self {
            Self::Command => Cow::Owned(spec.name_under(parent).into_bytes()),
            Self::Key(index) | Self::Channel(index) => {
                Cow::Borrowed(args.get(index).copied().unwrap_or_default())
            }
        }
    }
}

/// A command, its parent if it is a subcommand, and its arguments.
pub type Called<'a, 'b> = (&'static Spec, Option<&'static Spec>, &'a [&'b [u8]]);

/// Where a call is checked.
#[derive(Clone, Copy)]
enum Stage {
    /// On the node that received it.
    Admission,
    /// In a log entry of this cluster version, whose result must never change.
    Log(u16),
}

impl Stage {
    fn version(self) -> u16 {
        match self {
            Self::Admission => u16::MAX,
            Self::Log(version) => version,
        }
    }

    /// The keys of a call, and how each is used. In the log, `RAFT.ONCE` and `RAFT.IF` need full access to their first
    /// argument. A client meets this only if its permissions change while the call is in flight.
    fn key_uses(self, spec: &Spec, args: &[&[u8]]) -> Vec<(usize, &'static str)> {
        match (self, spec.name) {
            (Self::Log(_), "raft.once" | "raft.if") => {
                (1..args.len().min(2)).map(|index| (index, "RW access update")).collect()
            }
            _ => spec.keys_and_uses(args),
        }
    }
}

impl User {
    /// Checks whether the user may make a call. Nested calls are not checked; [`User::denied`] covers them.
    pub fn may(&self, called: Called<'_, '_>) -> Result<(), Denied> {
        self.may_by(called, Stage::Admission)
    }

    fn may_by(&self, (spec, _, args): Called<'_, '_>, stage: Stage) -> Result<(), Denied> {
        let mut why = None;
        for selector in &self.selectors {
            match selector.check(spec, args, stage) {
                Ok(()) => return Ok(()),
                Err(denied) => why = why.max(Some(denied)),
            }
        }
        why.map_or(Ok(()), Err)
    }

    /// Checks a call and its nested calls. Returns the first denial and the call that it refers to.
    pub fn denied<'a, 'b>(&self, called: Called<'a, 'b>) -> Option<(Denied, Called<'a, 'b>)> {
        self.denied_by(called, Stage::Admission)
    }

    /// Like `denied`, for use while a log entry is applied.
    pub(crate) fn denied_in_log<'a, 'b>(
        &self,
        called: Called<'a, 'b>,
        version: u16,
    ) -> Option<(Denied, Called<'a, 'b>)> {
        self.denied_by(called, Stage::Log(version))
    }

    fn denied_by<'a, 'b>(&self, called: Called<'a, 'b>, stage: Stage) -> Option<(Denied, Called<'a, 'b>)> {
        if self.may_do_everything() {
            return None;
        }
        let mut next = Some(called);
        while let Some((spec, parent, args)) = next {
            if let Err(denied) = self.may_by((spec, parent, args), stage) {
                return Some((denied, (spec, parent, args)));
            }
            next = command::nested_call(spec, args).ok().flatten().map(|(spec, args)| (spec, None, args));
        }
        None
    }

    /// Rejects a call that the user may not make, with the error for the client.
    pub fn check(&self, called: Called<'_, '_>) -> Result<(), Stop> {
        self.check_by(called, Stage::Admission)
    }

    /// Like `check`, for use while a log entry is applied.
    pub(crate) fn check_in_log(&self, called: Called<'_, '_>, version: u16) -> Result<(), Stop> {
        self.check_by(called, Stage::Log(version))
    }

    fn check_by(&self, called: Called<'_, '_>, stage: Stage) -> Result<(), Stop> {
        match self.denied_by(called, stage) {
            Some((denied, called)) => {
                Err(Stop::say(format!("NOPERM {}", self.text_of(denied, called, false))))
            }
            None => self.may_sort_by(called.0, called.2, stage),
        }
    }

    /// Checks the `BY` and `GET` options of `SORT`. The keys that they read depend on the data, so they require read
    /// access to all keys.
    pub(crate) fn may_sort_in_log(
        &self,
        spec: &'static Spec,
        args: &[&[u8]],
        version: u16,
    ) -> Result<(), Stop> {
        self.may_sort_by(spec, args, Stage::Log(version))
    }

    fn may_sort_by(&self, spec: &'static Spec, args: &[&[u8]], stage: Stage) -> Result<(), Stop> {
        if !matches!(spec.name, "sort" | "sort_ro") || self.may_do_everything() {
            return Ok(());
        }
        let reads_all =
            |selector: &Selector| selector.reads_all_keys() && selector.check(spec, args, stage).is_ok();
        if self.selectors.iter().any(reads_all) {
            return Ok(());
        }
        let mut rest = args.get(2..).unwrap_or_default();
        while let Some((option, behind)) = rest.split_first() {
            let skipped = match behind.first() {
                Some(pattern) if is(option, "by") && pattern.contains(&b'*') => return Err(NO_BY),
                Some(_) if is(option, "get") => return Err(NO_GET),
                _ if is(option, "by") || is(option, "store") => 1,
                _ if is(option, "limit") => 2,
                _ => 0,
            };
            rest = behind.get(skipped..).unwrap_or_default();
        }
        Ok(())
    }

    /// Whether the user may subscribe to a channel or a channel pattern.
    pub fn may_hear(&self, channel: &[u8], is_pattern: bool) -> bool {
        self.selectors.iter().any(|selector| selector.allows_channel(channel, is_pattern))
    }

    /// Redis's message for a denial. The verbose one, for `ACL DRYRUN`, names the key or channel.
    pub fn text_of(&self, denied: Denied, (spec, parent, args): Called<'_, '_>, is_verbose: bool) -> String {
        let name = String::from_utf8_lossy(&self.name);
        let at = |index: usize| String::from_utf8_lossy(args.get(index).copied().unwrap_or_default());
        match denied {
            Denied::Command => {
                let command = spec.name_under(parent);
                format!("User {name} has no permissions to run the '{command}' command")
            }
            Denied::Key(_) if !is_verbose => "No permissions to access a key".to_owned(),
            Denied::Channel(_) if !is_verbose => "No permissions to access a channel".to_owned(),
            Denied::Key(index) => format!("User {name} has no permissions to access the '{}' key", at(index)),
            Denied::Channel(index) => {
                format!("User {name} has no permissions to access the '{}' channel", at(index))
            }
        }
    }
}

impl Selector {
    fn check(&self, spec: &'static Spec, args: &[&[u8]], stage: Stage) -> Result<(), Denied> {
        if !spec.flags.has(Flags::NO_AUTH) && !self.allows_command(spec, args, stage.version()) {
            return Err(Denied::Command);
        }
        let uses = stage.key_uses(spec, args);
        // Key specs also list shard channels, flagged `not_key`.
        for (index, does) in uses.iter().filter(|(_, does)| !does.contains("not_key")) {
            if !self.allows_key(args[*index], Access::of(does)) {
                return Err(Denied::Key(*index));
            }
        }
        // A key that no key spec covers requires full access. The specs yield no keys for a malformed call, which the
        // command itself rejects.
        let is_told = |index: &usize| uses.is_empty() || uses.iter().any(|(told, _)| told == index);
        let untold = spec.key_indices(args).into_iter().find(|index| {
            !is_told(index) && args.get(*index).is_some_and(|key| !self.allows_key(key, Access::BOTH))
        });
        if let Some(index) = untold {
            return Err(Denied::Key(index));
        }
        let (count, is_pattern) = match spec.name {
            "publish" | "spublish" => (1, false),
            "subscribe" | "ssubscribe" => (usize::MAX, false),
            "psubscribe" => (usize::MAX, true),
            _ => (0, false),
        };
        for (index, channel) in args.iter().enumerate().skip(1).take(count) {
            if !self.allows_channel(channel, is_pattern) {
                return Err(Denied::Channel(index));
            }
        }
        Ok(())
    }
}
