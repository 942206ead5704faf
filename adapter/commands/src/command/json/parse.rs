//! Parsing JSON text within the limits.

use std::fmt;

use adapter_api::error::{Outcome, Stop};
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};

use super::budget::{Budget, MAX_DEPTH, MAX_VALUES, TOO_DEEP, TOO_LARGE};

/// A value and its size.
#[derive(Debug)]
pub(super) struct Parsed {
    pub(super) value: Value,
    /// Levels of arrays and objects; 0 for a scalar.
    depth: usize,
    pub(super) values: usize,
    bytes: usize,
}

impl Parsed {
    /// Parses the whole text.
    pub(super) fn new(text: &[u8], budget: &mut Budget) -> Outcome<Self> {
        budget.spend_bytes(text.len())?;
        let mut count = Count::default();
        let mut input = serde_json::Deserializer::from_slice(text);
        let parsed = Node { count: &mut count, depth: 0 }.deserialize(&mut input);
        budget.spend(count.values)?;
        match parsed.and_then(|value| input.end().map(|()| value)) {
            Ok(value) => Ok(Self { value, depth: count.depth, values: count.values, bytes: text.len() }),
            Err(_) if count.values > MAX_VALUES => Err(TOO_LARGE),
            // The parser has the same depth limit, and reaches it first.
            Err(error) if error.to_string().starts_with("recursion limit") => Err(TOO_DEEP),
            Err(error) => Err(Stop::say(format!("ERR {error}"))),
        }
    }

    /// Parses several texts. `MAX_VALUES` applies to their total.
    pub(super) fn all(texts: &[&[u8]], budget: &mut Budget) -> Outcome<Vec<Self>> {
        let mut values = 0;
        let parse = |text: &&[u8]| {
            let parsed = Self::new(text, budget)?;
            values += parsed.values;
            if values > MAX_VALUES { Err(TOO_LARGE) } else { Ok(parsed) }
        };
        texts.iter().map(parse).collect()
    }

    /// Clones the value for insertion at nesting level `depth`, checking the depth limit.
    pub(super) fn copy_at(&self, depth: usize, budget: &mut Budget) -> Outcome<Value> {
        if depth + self.depth > MAX_DEPTH {
            return Err(TOO_DEEP);
        }
        // A copy costs more than a visit, because its memory stays allocated.
        budget.spend(6 * self.values + self.bytes / 8)?;
        Ok(self.value.clone())
    }
}

#[derive(Default)]
struct Count {
    values: usize,
    depth: usize,
}

/// Builds one value. `Value`'s own deserializer cannot be stopped at a size, and treats some member names specially.
struct Node<'c> {
    count: &'c mut Count,
    depth: usize,
}

impl Node<'_> {
    fn enter(&mut self) {
        self.depth += 1;
        self.count.depth = self.count.depth.max(self.depth);
    }

    fn child(&mut self) -> Node<'_> {
        Node { count: self.count, depth: self.depth }
    }
}

impl<'de> DeserializeSeed<'de> for Node<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, input: D) -> Result<Value, D::Error> {
        self.count.values += 1;
        if self.count.values > MAX_VALUES {
            return Err(D::Error::custom("too many values"));
        }
        input.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Node<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut input: A) -> Result<Value, A::Error> {
        self.enter();
        let mut items = Vec::new();
        while let Some(item) = input.next_element_seed(self.child())? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut input: A) -> Result<Value, A::Error> {
        self.enter();
        let mut members = Map::new();
        while let Some(name) = input.next_key()? {
            members.insert(name, input.next_value_seed(self.child())?);
        }
        Ok(Value::Object(members))
    }
}
