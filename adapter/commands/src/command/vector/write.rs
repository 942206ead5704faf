//! VADD, VREM and VSETATTR. As in Redis, they send no keyspace notification.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::KeyspaceMut;
use adapter_api::usage::Charge;

use super::{
    Element, INVALID_VECTOR, Layout, MAX_DIMENSION, MAX_EFFORT, Quantization, VectorSet, dimension_mismatch,
    in_range, input_mismatch, math, parse_vector,
};
use crate::command::arg::is;
use crate::command::{Call, text};

const INVALID_OPTION: Stop = Stop::text("ERR invalid option after element");

/// `VADD key [REDUCE dim] (FP32 blob | VALUES n v…) element [option …]`
pub(super) fn vadd(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (reduced, mut rest) = match call.from(2) {
        [option, dimension, rest @ ..] if is(option, "reduce") => {
            (Some(in_range(dimension, 1..=MAX_DIMENSION).ok_or(INVALID_VECTOR)?), rest)
        }
        rest => (None, rest),
    };
    let mut vector = parse_vector(&mut rest)?;
    let given = vector.len();
    let [name, options @ ..] = rest else { return Err(text::wrong_arity("vadd")) };
    let mut layout = Layout { quantization: Quantization::Int8, ..Layout::plain(given as u32) };
    let attributes = parse_options(options, &mut layout)?;
    if let Some(dimension) = reduced {
        layout = Layout { dimension, input_dimension: given as u32, ..layout };
        keyspace.charge(Charge::Work(size_of_val(&vector[..]) as u64 * u64::from(dimension)))?;
        vector = math::project(&vector, dimension);
    }
    if !layout.is_valid() || !math::is_valid(&vector) {
        return Err(INVALID_VECTOR);
    }
    let mut set = VectorSet::find(keyspace, call.key())?.unwrap_or(VectorSet::empty(call.key(), layout));
    check_match(&layout, given, &set.layout)?;
    layout.quantize(&mut vector);
    set.put(keyspace, name, &vector, attributes).map(Reply::Boolean)
}

/// Applies the options after the element to `layout`, and returns the attributes.
fn parse_options<'a>(options: &[&'a [u8]], layout: &mut Layout) -> Outcome<Option<&'a [u8]>> {
    let (mut words, mut attributes) = (options.iter().copied(), None);
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or(INVALID_OPTION);
        let is_named =
            |quantization: &Quantization| word.eq_ignore_ascii_case(quantization.option().as_bytes());
        if let Some(quantization) = Quantization::ALL.into_iter().find(is_named) {
            layout.quantization = quantization;
        } else if is(word, "setattr") {
            attributes = Some(value()?);
        } else if is(word, "m") {
            layout.links = in_range(value()?, Layout::LINKS).ok_or(Stop::text("ERR invalid M"))?;
        } else if is(word, "ef") {
            in_range(value()?, 1..=MAX_EFFORT).ok_or(Stop::text("ERR invalid EF"))?;
        } else if is(word, "reduced-from") {
            // For imports: a dump holds only the projected vectors.
            layout.input_dimension = in_range(value()?, 0..=MAX_DIMENSION).ok_or(INVALID_VECTOR)?;
        } else if !is(word, "cas") {
            return Err(INVALID_OPTION);
        }
    }
    Ok(attributes)
}

/// Every `VADD` must repeat the options of the set, as in Redis. `given` is the dimension of the client's vector.
fn check_match(asked: &Layout, given: usize, existing: &Layout) -> Outcome<()> {
    if asked == existing {
        Ok(())
    } else if asked.quantization != existing.quantization {
        Err(Stop::text("ERR asked quantization mismatch with existing vector set"))
    } else if asked.links != existing.links {
        Err(Stop::text("ERR asked M value mismatch with existing vector set"))
    } else if existing.input_dimension == 0 && given == existing.dimension as usize {
        Err(Stop::text("ERR cannot add projection to existing set without projection"))
    } else if existing.input_dimension > 0
        && asked.input_dimension > 0
        && asked.dimension == existing.dimension
    {
        Err(input_mismatch(given, existing))
    } else {
        Err(dimension_mismatch(given, existing))
    }
}

/// `VREM key element`
pub(super) fn vrem(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let set = VectorSet::find(keyspace, call.key())?;
    set.map_or(Ok(false), |set| set.remove(keyspace, call.arg(2))).map(Reply::Boolean)
}

/// `VSETATTR key element attributes`
pub(super) fn vsetattr(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let name = call.arg(2);
    let Some(mut set) = VectorSet::find(keyspace, call.key())? else { return Ok(Reply::Boolean(false)) };
    let Some(stored) = set.get(keyspace, name)? else { return Ok(Reply::Boolean(false)) };
    set.put(keyspace, name, &Element::decode(name, &stored)?.vector(), Some(call.arg(3)))?;
    Ok(Reply::Boolean(true))
}
