//! The options of `[redis]`.

use super::codec::parsed;
use super::{ConfigOption, Form, Section};
use crate::redis_parameters::InertParameters;

pub(super) static SECTION: Section = Section {
    name: "redis",
    summary: "Redis parameters that CONFIG SET accepts but that have no effect.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    live!(redis.parameters: parsed(InertParameters::parse), "name=value", "Redis parameters without an equivalent option", List,
        "Values that were set with CONFIG SET and that CONFIG GET returns under their Redis names. They have no effect."),
];
