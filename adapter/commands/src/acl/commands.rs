//! The commands that a user may call: one bit for each command and subcommand in the command table.

use std::collections::HashMap;
use std::sync::LazyLock;

use crate::command::{self, Flags, Spec};

/// The bit index of each command, keyed by the address of its spec, which is unique.
static NUMBERS: LazyLock<HashMap<usize, usize>> = LazyLock::new(|| {
    let each = command::all().flat_map(|spec| std::iter::once(spec).chain(spec.subcommands));
    each.enumerate().map(|(number, spec)| (std::ptr::from_ref(spec).addr(), number)).collect()
});

fn number_of(spec: &'static Spec) -> usize {
    // A spec outside the table has no bit, so it is never allowed.
    NUMBERS.get(&std::ptr::from_ref(spec).addr()).copied().unwrap_or(usize::MAX)
}

/// A set of commands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Set(Vec<u64>);

impl Set {
    pub(super) fn of_all() -> Self {
        Self(vec![u64::MAX; NUMBERS.len().div_ceil(64)])
    }

    pub(super) fn has(&self, spec: &'static Spec) -> bool {
        let number = number_of(spec);
        self.0.get(number / 64).is_some_and(|word| word & (1 << (number % 64)) != 0)
    }

    /// Allows or denies a command and all its subcommands.
    pub(super) fn put(&mut self, spec: &'static Spec, is_allowed: bool) {
        for spec in std::iter::once(spec).chain(spec.subcommands) {
            let number = number_of(spec);
            self.0.resize(NUMBERS.len().div_ceil(64), 0);
            if let Some(word) = self.0.get_mut(number / 64) {
                let bit = 1 << (number % 64);
                *word = if is_allowed { *word | bit } else { *word & !bit };
            }
        }
    }
}

/// The commands and subcommands of an ACL category.
pub(super) fn in_category(category: &str) -> impl Iterator<Item = &'static Spec> {
    let public = command::all().filter(|spec| !spec.flags.has(Flags::INTERNAL));
    let each = public.flat_map(|spec| std::iter::once(spec).chain(spec.subcommands));
    each.filter(move |spec| spec.categories().contains(&category))
}
