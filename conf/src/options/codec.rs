//! How each type of option is read from text and written back.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use crate::expected::Expected;
use crate::value;

type Read<T> = dyn Fn(&str) -> Result<T, Expected>;

/// A parser, and a formatter whose output it accepts.
pub(super) struct Codec<T> {
    pub(super) read: Box<Read<T>>,
    pub(super) write: Box<dyn Fn(&T) -> String>,
}

pub(super) fn custom<T>(
    read: impl Fn(&str) -> Result<T, Expected> + 'static,
    write: impl Fn(&T) -> String + 'static,
) -> Codec<T> {
    Codec { read: Box::new(read), write: Box::new(write) }
}

/// A value that is written as it is displayed.
pub(super) fn parsed<T: Display>(read: impl Fn(&str) -> Result<T, Expected> + 'static) -> Codec<T> {
    custom(read, |value| value.to_string())
}

pub(super) fn text() -> Codec<String> {
    parsed(|text| Ok(text.to_owned()))
}

pub(super) fn path() -> Codec<PathBuf> {
    custom(|text| Ok(PathBuf::from(text)), |path| path.display().to_string())
}

pub(super) fn boolean() -> Codec<bool> {
    parsed(value::boolean)
}

pub(super) fn number<T: TryFrom<u64> + Display>(range: RangeInclusive<u64>) -> Codec<T> {
    parsed(move |text| value::number(text, range.clone()).and_then(narrow))
}

pub(super) fn size<T: TryFrom<u64> + TryInto<u64> + Copy>(range: RangeInclusive<u64>) -> Codec<T> {
    let write = |bytes: &T| value::write_size((*bytes).try_into().unwrap_or(u64::MAX));
    custom(move |text| value::size(text, range.clone()).and_then(narrow), write)
}

fn narrow<T: TryFrom<u64>>(number: u64) -> Result<T, Expected> {
    T::try_from(number).map_err(|_| "smaller on this platform".into())
}

pub(super) fn duration(range: RangeInclusive<Duration>) -> Codec<Duration> {
    custom(move |text| value::duration(text, range.clone()), |time| value::write_duration(*time))
}

/// The empty text stands for `None`.
pub(super) fn optional<T: 'static>(Codec { read, write }: Codec<T>) -> Codec<Option<T>> {
    custom(
        move |text| if text.is_empty() { Ok(None) } else { read(text).map(Some) },
        move |value| value.as_ref().map(&write).unwrap_or_default(),
    )
}

/// One of several values, by its name in any case.
pub(super) fn choice<T: Copy + PartialEq>(choices: &'static [(&str, T)]) -> Codec<T> {
    let name =
        move |value: &T| choices.iter().find(|(_, choice)| choice == value).map_or("", |(name, _)| name);
    custom(move |text| one_of(text, choices), move |value| name(value).to_owned())
}

pub(super) fn one_of<T: Copy>(text: &str, choices: &[(&str, T)]) -> Result<T, Expected> {
    let found = choices.iter().find(|(name, _)| name.eq_ignore_ascii_case(text.trim()));
    found.map(|(_, value)| *value).ok_or_else(|| {
        let names: Vec<_> = choices.iter().map(|(name, _)| format!("{name:?}")).collect();
        Expected::from(names.join(" or "))
    })
}
