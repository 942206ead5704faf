//! The options of `[redis]`.

use super::{ConfigOption, Form, Section, put};
use crate::redis_parameters::InertParameters;

pub(super) static SECTION: Section = Section {
    name: "redis",
    summary: "Redis parameters that CONFIG SET accepts but that have no effect.",
    options: OPTIONS,
};

static OPTIONS: &[ConfigOption] = &[
    live!("redis" "parameters", "name=value", "Redis parameters without an equivalent option", List,
        "Values that were set with CONFIG SET and that CONFIG GET returns under their Redis names. They have no effect.",
        |c| c.redis.parameters.to_string(),
        |c, t| put(&mut c.redis.parameters, InertParameters::parse(t))),
];
