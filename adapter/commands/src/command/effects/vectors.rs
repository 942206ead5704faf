//! Translates changes to a vector set's records into commands for Redis replicas.

use adapter_api::effects::Gap;
use adapter_api::error::Outcome;
use adapter_api::keyspace::Kind;

use super::recorder::{Output, digits};
use crate::command::vector::records::{Record, element_of};
use crate::command::vector::{VectorSet, math};

/// Records that a record is about to be written. The head of a new set is always written first.
pub(super) fn put(out: &mut Output<'_>, key: &[u8], name: &[u8], stored: &[u8]) -> Outcome<()> {
    let Record::Element(element) = Record::decode(name, stored)? else { return Ok(()) };
    let Some(VectorSet { layout, .. }) = VectorSet::find(out.keyspace, key)? else { return Ok(()) };
    let (dimension, input);
    let mut command: Vec<&[u8]> = vec![b"VADD", key];
    if layout.input_dimension == 0 {
        command.extend([b"FP32", element.blob]);
    } else if let Some(vector) = math::unproject(&element.vector(), layout.input_dimension) {
        // Redis accepts only vectors that it projects itself.
        (dimension, input) = (digits(layout.dimension.into()), math::blob(&vector));
        command.extend([&b"REDUCE"[..], &dimension, b"FP32", &input]);
    } else {
        out.effects.fail(Gap::Inexpressible);
        return Ok(());
    }
    let links = digits(layout.links.into());
    command.extend([element.name, layout.quantization.option().as_bytes(), b"M", &links]);
    if !element.attributes.is_empty() || out.keyspace.stream_get(key, name)?.is_some() {
        command.extend([b"SETATTR", element.attributes]);
    }
    out.effects.note_kind(Kind::VectorSet);
    out.push(&command);
    Ok(())
}

pub(super) fn remove(out: &mut Output<'_>, key: &[u8], name: &[u8]) {
    if let Some(element) = element_of(name) {
        out.push(&[b"VREM", key, element]);
    }
}
