//! The environment variables that configure tests.

use std::env::var;
use std::str::FromStr;

/// The number in a variable, or `default` if it is not set.
pub fn number<T: FromStr>(name: &str, default: T) -> T {
    var(name).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name} is not a number")))
}

/// The Python interpreter that has the client libraries.
pub fn python() -> String {
    var("PYTHON").unwrap_or_else(|_| "python3".to_owned())
}
