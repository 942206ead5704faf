//! Stored values of Redis parameters that have no effect.

use std::collections::BTreeMap;
use std::fmt;

use super::{Parameter, by_name};
use crate::expected::Expected;

/// The non-default values of Redis parameters that have no effect, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InertParameters {
    values: BTreeMap<&'static str, String>,
}

impl InertParameters {
    /// The value of a parameter.
    pub fn value(&self, parameter: &Parameter) -> &str {
        self.values.get(parameter.name).map_or(parameter.value, String::as_str)
    }

    /// Remembers a value that [`Parameter::read`] has returned.
    pub fn set(&mut self, parameter: &'static Parameter, value: String) {
        if value == parameter.value {
            self.values.remove(parameter.name);
        } else {
            self.values.insert(parameter.name, value);
        }
    }

    /// Parses comma-separated `name=value` pairs.
    pub(crate) fn parse(text: &str) -> Result<Self, Expected> {
        let mut all = Self::default();
        for item in text.split(',').filter(|item| !item.trim().is_empty()) {
            let Some((name, value)) = item.split_once('=') else {
                return Err(format!("Redis parameters in the format name=value; {item:?} is not one").into());
            };
            let name = name.trim();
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

impl fmt::Display for InertParameters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (name, value)) in self.values.iter().enumerate() {
            let comma = if index > 0 { "," } else { "" };
            write!(f, "{comma}{name}={}", value.replace('%', "%25").replace(',', "%2C"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_parameters_round_trip() {
        let mut remembered = InertParameters::default();
        for (name, value) in
            [("HZ", "20"), ("proc-title-template", "50%, or 100%2C"), ("save", "3600 1 300 100")]
        {
            let parameter = by_name(name).unwrap();
            remembered.set(parameter, parameter.read(value).unwrap());
        }
        let text = remembered.to_string();
        assert_eq!(text, "hz=20,proc-title-template=50%25%2C or 100%252C,save=3600 1 300 100");
        assert_eq!(InertParameters::parse(&text).unwrap(), remembered);
        let hz = by_name("hz").unwrap();
        assert_eq!(remembered.value(hz), "20");
        remembered.set(hz, "10".to_owned());
        assert!(!remembered.to_string().contains("hz"));
        for bad in ["hz", "hz=x", "colour=red", "maxmemory-policy=allkeys-lru", "daemonize=yes"] {
            assert!(InertParameters::parse(bad).is_err(), "{bad}");
        }
    }
}
