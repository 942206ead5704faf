//! Reading the CBOR (RFC 8949) that RedisJSON stores since Redis 8.8: the JSON data model with definite lengths, and
//! arrays of numbers as little-endian typed arrays (RFC 8746).

use adapter_api::error::{Outcome, Stop};
use minicbor::data::Token;
use serde_json::{Map, Number, Value};

use super::budget::{MAX_DEPTH, MAX_VALUES, TOO_DEEP, TOO_LARGE};

const MALFORMED: Stop = Stop::text("ERR Bad data format");
/// RedisJSON's own tag for an array of bfloat16.
const BFLOAT16_ARRAY: u64 = 0x1_0000;
/// The head of a half-precision float.
const HALF_FLOAT: u8 = 0xf9;

/// The value that the bytes encode.
pub(super) fn decode(bytes: &[u8]) -> Outcome<Value> {
    let mut decoder = Decoder { tokens: minicbor::Decoder::new(bytes), values: 0 };
    let value = decoder.value(0)?;
    if decoder.tokens.position() == bytes.len() { Ok(value) } else { Err(MALFORMED) }
}

struct Decoder<'a> {
    tokens: minicbor::Decoder<'a>,
    values: usize,
}

impl<'a> Decoder<'a> {
    fn token(&mut self) -> Outcome<Token<'a>> {
        self.tokens.decode().map_err(|_| MALFORMED)
    }

    fn count(&mut self, values: usize) -> Outcome<()> {
        self.values += values;
        if self.values > MAX_VALUES { Err(TOO_LARGE) } else { Ok(()) }
    }

    fn value(&mut self, depth: usize) -> Outcome<Value> {
        self.count(1)?;
        Ok(match self.token()? {
            Token::Null => Value::Null,
            Token::Bool(value) => value.into(),
            Token::U8(number) => number.into(),
            Token::U16(number) => number.into(),
            Token::U32(number) => number.into(),
            Token::U64(number) => number.into(),
            Token::I8(number) => number.into(),
            Token::I16(number) => number.into(),
            Token::I32(number) => number.into(),
            Token::I64(number) => number.into(),
            Token::F16(number) | Token::F32(number) => finite(number.into())?,
            Token::F64(number) => finite(number)?,
            Token::String(text) => text.into(),
            Token::Array(_) | Token::Map(_) | Token::Tag(_) if depth == MAX_DEPTH => return Err(TOO_DEEP),
            Token::Array(len) => (0..len).map(|_| self.value(depth + 1)).collect::<Outcome<_>>()?,
            Token::Map(len) => {
                let mut members = Map::new();
                for _ in 0..len {
                    let Token::String(name) = self.token()? else { return Err(MALFORMED) };
                    members.insert(name.to_owned(), self.value(depth + 1)?);
                }
                members.into()
            }
            Token::Tag(tag) => self.typed_array(tag.as_u64())?,
            _ => return Err(MALFORMED),
        })
    }

    fn typed_array(&mut self, tag: u64) -> Outcome<Value> {
        let size: usize = match tag {
            64 | 72 => 1,
            69 | 77 | 84 | BFLOAT16_ARRAY => 2,
            70 | 78 | 85 => 4,
            71 | 79 | 86 => 8,
            _ => return Err(MALFORMED),
        };
        let Token::Bytes(bytes) = self.token()? else { return Err(MALFORMED) };
        let elements = bytes.chunks_exact(size);
        if !elements.remainder().is_empty() {
            return Err(MALFORMED);
        }
        self.count(elements.len())?;
        let unused_bits = 64 - 8 * size;
        let element = |bytes: &[u8]| {
            let bits = bytes.iter().rev().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
            match tag {
                64..=71 => Ok(bits.into()),
                72..=79 => Ok(((bits << unused_bits).cast_signed() >> unused_bits).into()),
                84 => finite(minicbor::decode(&[HALF_FLOAT, bytes[1], bytes[0]]).map_err(|_| MALFORMED)?),
                85 => finite(f32::from_bits(bits as u32).into()),
                86 => finite(f64::from_bits(bits)),
                _ => finite(f32::from_bits((bits as u32) << 16).into()),
            }
        };
        elements.map(element).collect()
    }
}

fn finite(number: f64) -> Outcome<Value> {
    Number::from_f64(number).map(Value::Number).ok_or(MALFORMED)
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    const SAMPLES: &[(&[u8], &str)] = &[
        (b"\xa2\x61b\x83\xf4\xf5\xf6\x61a\x62\xc3\xa9", r#"{"b":[false,true,null],"a":"é"}"#),
        (b"\x83\x17\x19\x03\xe8\x3b\x7f\xff\xff\xff\xff\xff\xff\xff", "[23,1000,-9223372036854775808]"),
        (b"\x83\xf9\xc4\x00\xfa\x47\xc3\x50\x00\xfb\x3f\xf1\x99\x99\x99\x99\x99\x9a", "[-4.0,100000.0,1.1]"),
        (b"\x82\xd8\x40\x42\x01\xff\xd8\x48\x42\x01\xff", "[[1,255],[1,-1]]"),
        (b"\x82\xd8\x45\x42\x00\x80\xd8\x4e\x44\xfe\xff\xff\xff", "[[32768],[-2]]"),
        (b"\x82\xd8\x54\x44\x00\x3e\xff\x7b\xda\x00\x01\x00\x00\x42\xc0\x3f", "[[1.5,65504.0],[1.5]]"),
        (b"\x82\xd8\x55\x44\x00\x00\x20\x40\xd8\x56\x48\x9a\x99\x99\x99\x99\x99\xf1\x3f", "[[2.5],[1.1]]"),
    ];

    #[test]
    fn items_and_typed_arrays_are_read_and_truncation_is_an_error() {
        for (bytes, text) in SAMPLES {
            assert_eq!(decode(bytes).unwrap().to_string(), *text);
            assert!((0..bytes.len()).all(|len| decode(&bytes[..len]).is_err()), "{text}");
        }
    }

    #[test]
    fn corrupt_input_is_rejected_or_decodes_to_valid_json() {
        let nested = |depth| [vec![0x81; depth], vec![0]].concat();
        assert!(decode(&nested(MAX_DEPTH)).is_ok());
        assert!(decode(&nested(MAX_DEPTH + 1)).is_err() && decode(&nested(1 << 20)).is_err());
        assert!(decode(b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff\x00").is_err());
        let mut rng = StdRng::seed_from_u64(33);
        for (bytes, _) in SAMPLES.iter().cycle().take(20_000) {
            let mut bytes = bytes.to_vec();
            let at = rng.random_range(0..bytes.len());
            bytes[at] = rng.random();
            if let Ok(value) = decode(&bytes) {
                assert_eq!(serde_json::from_str::<Value>(&value.to_string()).unwrap(), value);
            }
        }
    }
}
