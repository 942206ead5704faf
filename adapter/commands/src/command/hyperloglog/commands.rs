//! PFADD, PFCOUNT, PFMERGE.

use adapter_api::Reply;
use adapter_api::error::Outcome;
use adapter_api::events::Class;
use adapter_api::keyspace::{Keyspace, KeyspaceMut, gather};

use super::sketch::{MAX_SPARSE_BYTES, Registers, Sketch, count};
use super::stored::{self, Stored};
use super::{REGISTERS, counts};
use crate::command::Call;

/// `PFADD key [element …]`
pub(super) fn pfadd(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (key, elements) = (call.key(), call.from(2));
    let (sketch, old) = stored::read(keyspace, key)?.map(|stored| (stored.sketch, stored.string)).unzip();
    let mut changed = old.is_none();
    let mut sketch = sketch.unwrap_or_else(Sketch::new);
    if !sketch.is_dense() {
        keyspace.count_work(elements.len() as u64 * MAX_SPARSE_BYTES as u64);
    }
    for element in elements {
        changed |= sketch.add(element)?;
    }
    if changed {
        sketch.invalidate_count();
        stored::write(keyspace, key, old.as_ref(), &sketch)?;
    }
    Ok(Reply::Integer(i64::from(changed)))
}

/// `PFCOUNT key [key …]`
pub(super) fn pfcount(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    let sketches = read_all(keyspace, call.from(1))?;
    if let [Some(only)] = &sketches[..]
        && let Some(count) = only.sketch.cached_count()
    {
        return Ok(Reply::count(count));
    }
    let values = sketches.iter().flatten().map(|stored| &stored.string.value[..]);
    counts::cached(values, || Ok(count(&merged(&sketches)?))).map(Reply::count)
}

/// `PFMERGE destination [source …]`
pub(super) fn pfmerge(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    // The destination is a source, too.
    let sketches = read_all(keyspace, call.from(1))?;
    let registers = merged(&sketches)?;
    let old = sketches.first().and_then(Option::as_ref);
    let mut sketch = old.map_or_else(Sketch::new, |old| old.sketch.clone());
    if sketches.iter().flatten().any(|stored| stored.sketch.is_dense()) {
        sketch.set_dense(&registers);
    } else {
        for (register, value) in registers.into_iter().enumerate().filter(|(_, value)| *value > 0) {
            sketch.raise(register, value)?;
        }
    }
    sketch.invalidate_count();
    stored::write(keyspace, call.key(), old.map(|old| &old.string), &sketch)?;
    keyspace.notify(Class::String, "pfadd", call.key());
    Ok(Reply::OK)
}

/// The register-wise maximum of the sketches.
fn merged(sketches: &[Option<Stored>]) -> Outcome<Registers> {
    let mut registers = [0; REGISTERS];
    for stored in sketches.iter().flatten() {
        stored.sketch.merge_into(&mut registers)?;
    }
    Ok(registers)
}

/// Reads the keys' sketches in order. The first invalid one determines the error.
fn read_all(keyspace: &dyn Keyspace, keys: &[&[u8]]) -> Outcome<Vec<Option<Stored>>> {
    keyspace.count_work((keys.len() * REGISTERS) as u64);
    gather(keys.iter().map(|key| stored::read(keyspace, key)))
}
