//! What was set and makes no difference.

use std::collections::BTreeMap;
use std::fmt;

use super::{Parameter, by_name};
use crate::expected::Expected;

/// Values that were set and make no difference, by the name of the parameter. Those that are as if nobody had set them
/// are not in here.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Remembered(BTreeMap<&'static str, String>);

impl Remembered {
    /// The value of a parameter.
    pub fn value(&self, parameter: &Parameter) -> &str {
        self.0.get(parameter.name).map_or(parameter.value, String::as_str)
    }

    /// Remembers a value that [`Parameter::read`] has answered.
    pub fn set(&mut self, parameter: &'static Parameter, value: String) {
        if value == parameter.value {
            self.0.remove(parameter.name);
        } else {
            self.0.insert(parameter.name, value);
        }
    }

    /// Reads what was written: `name=value`, with commas between them.
    pub fn parse(text: &str) -> Result<Self, Expected> {
        let mut all = Self::default();
        for item in text.split(',').filter(|item| !item.trim().is_empty()) {
            let Some((name, value)) = item.split_once('=') else {
                return Err(format!("Redis parameters in the format name=value; {item:?} is not one").into());
            };
            let name = name.trim();
            // It is `limits.eviction_policy`. Files from before that may have the only value that it could have.
            if name.eq_ignore_ascii_case("maxmemory-policy") && value.eq_ignore_ascii_case("noeviction") {
                continue;
            }
            let parameter = by_name(name)
                .ok_or_else(|| Expected::from(format!("Redis parameters; {name} is not one")))?;
            let value = value.replace("%2C", ",").replace("%25", "%");
            let value = parameter
                .read(&value)
                .map_err(|reason| Expected::from(format!("valid values for {name}: {reason}")))?;
            all.set(parameter, value);
        }
        Ok(all)
    }
}

impl fmt::Display for Remembered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (name, value)) in self.0.iter().enumerate() {
            let comma = if index > 0 { "," } else { "" };
            write!(f, "{comma}{name}={}", value.replace('%', "%25").replace(',', "%2C"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "a test may panic")]
mod tests {
    use super::*;

    #[test]
    fn what_is_remembered_is_read_as_it_was_written() {
        let mut remembered = Remembered::default();
        for (name, value) in
            [("HZ", "20"), ("proc-title-template", "50%, or 100%2C"), ("save", "3600 1 300 100")]
        {
            let parameter = by_name(name).unwrap();
            remembered.set(parameter, parameter.read(value).unwrap());
        }
        let text = remembered.to_string();
        assert_eq!(text, "hz=20,proc-title-template=50%25%2C or 100%252C,save=3600 1 300 100");
        assert_eq!(Remembered::parse(&text).unwrap(), remembered);
        let hz = by_name("hz").unwrap();
        assert_eq!(remembered.value(hz), "20");
        remembered.set(hz, "10".to_owned());
        assert!(!remembered.to_string().contains("hz"));
        assert_eq!(Remembered::parse("maxmemory-policy=noeviction").unwrap(), Remembered::default());
        for bad in ["hz", "hz=x", "colour=red", "maxmemory-policy=allkeys-lru", "daemonize=yes"] {
            assert!(Remembered::parse(bad).is_err(), "{bad}");
        }
    }
}
