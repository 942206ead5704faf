//! The hashes of Redis 8.10 that share their field names in a *template*.
//!
//! | Record | Content |
//! |---|---|
//! | opcode 242, in files | id, count, names |
//! | type 29 | inline names, a listpack of an unused id and the values |
//! | type 30 | a listpack of the template's id and the values |
//! | type 31 | inline names, values |
//! | type 32 | the template's id, values |
//!
//! Inline names are `0 | listpack` or `1 | count | names`.

use std::collections::HashMap;
use std::sync::Arc;

use adapter_api::error::Outcome;

use super::reader::Source;
use super::{BAD_FORMAT, Dialect, listpack};
use crate::command::arg::parse_i64;

/// The opcode that defines a template.
pub const OPCODE: u8 = 242;
const INLINE_PACKED: u8 = 29;
const SHARED_PACKED: u8 = 30;
const INLINE: u8 = 31;

type Strings = Vec<Vec<u8>>;

/// The field names of a file's templates, by id.
#[derive(Debug, Default)]
pub struct Templates(HashMap<u64, Arc<Strings>>);

impl Templates {
    /// Reads what follows [`OPCODE`].
    pub fn define<'a>(&mut self, source: &mut impl Source<'a>) -> Outcome<()> {
        let (id, names) = (source.count()?, counted(source)?);
        if self.0.insert(id, Arc::new(names)).is_none() { Ok(()) } else { Err(BAD_FORMAT) }
    }

    fn get(&self, id: u64) -> Outcome<Arc<Strings>> {
        self.0.get(&id).cloned().ok_or(BAD_FORMAT)
    }
}

/// One hash of these types.
#[derive(Debug)]
pub(super) struct TemplateHash {
    pub(super) names: Arc<Strings>,
    /// The values, one for each name, unless they follow as strings.
    pub(super) values: Option<Strings>,
}

impl TemplateHash {
    pub(super) fn open<'a>(kind: u8, source: &mut impl Source<'a>, templates: &Templates) -> Outcome<Self> {
        let (names, values) = match kind {
            INLINE_PACKED => (inline_names(source)?, Some(packed_values(source)?.1)),
            SHARED_PACKED => {
                let (id, values) = packed_values(source)?;
                (templates.get(id.ok_or(BAD_FORMAT)?)?, Some(values))
            }
            INLINE => (inline_names(source)?, None),
            _ => (templates.get(source.count()?)?, None),
        };
        let is_valid = !names.is_empty() && values.as_ref().is_none_or(|values| values.len() == names.len());
        if is_valid { Ok(Self { names, values }) } else { Err(BAD_FORMAT) }
    }
}

fn inline_names<'a>(source: &mut impl Source<'a>) -> Outcome<Arc<Strings>> {
    match source.count()? {
        0 => packed(source).map(Arc::new),
        1 => counted(source).map(Arc::new),
        _ => Err(BAD_FORMAT),
    }
}

/// A template's id, and the values.
fn packed_values<'a>(source: &mut impl Source<'a>) -> Outcome<(Option<u64>, Strings)> {
    let mut entries = packed(source)?.into_iter();
    Ok((entries.next().and_then(|id| u64::try_from(parse_i64(&id)?).ok()), entries.collect()))
}

fn counted<'a>(source: &mut impl Source<'a>) -> Outcome<Strings> {
    (0..source.count()?).map(|_| Ok(source.string()?.into_owned())).collect()
}

fn packed<'a>(source: &mut impl Source<'a>) -> Outcome<Strings> {
    listpack::open(&source.string()?, Dialect::Redis810)?.map(|entry| Ok(entry?.into_owned())).collect()
}
