//! PFDEBUG, PFSELFTEST.

use adapter_api::Reply;
use adapter_api::error::{Outcome, Stop};
use adapter_api::keyspace::{Keyspace, KeyspaceMut};
use bytes::Bytes;

use super::sketch::{MAX_SPARSE_BYTES, Sketch};
use super::{REGISTERS, stored};
use crate::command::arg::is;
use crate::command::{Call, text};

const MISSING: Stop = Stop::text("ERR The specified key does not exist");

/// `PFDEBUG GETREG | DECODE | ENCODING | TODENSE key`. As in Redis, GETREG also converts the sketch to dense.
pub(super) fn pfdebug(keyspace: &mut dyn KeyspaceMut, call: &Call<'_>) -> Outcome<Reply> {
    let (name, key) = (call.arg(1), call.arg(2));
    keyspace.count_work(REGISTERS as u64);
    let old = stored::read(keyspace, key)?.ok_or(MISSING)?;
    let mut sketch = old.sketch.clone();
    let reply = match name {
        name if is(name, "getreg") => {
            sketch.make_dense()?;
            Reply::Array(sketch.registers()?.iter().map(|value| Reply::Integer(i64::from(*value))).collect())
        }
        name if is(name, "decode") => decode(&sketch)?,
        name if is(name, "encoding") => Reply::status(if sketch.is_dense() { "dense" } else { "sparse" }),
        name if is(name, "todense") => {
            sketch.make_dense()?;
            Reply::Integer(i64::from(!old.sketch.is_dense()))
        }
        name => return Err(Stop::say(format!("ERR Unknown PFDEBUG subcommand '{}'", text::shown(name)))),
    };
    stored::write(keyspace, key, Some(&old.string), &sketch)?;
    Ok(reply)
}

/// The opcodes of a sparse sketch.
fn decode(sketch: &Sketch) -> Outcome<Reply> {
    if sketch.is_dense() {
        return Err(Stop::text("ERR HLL encoding is not sparse"));
    }
    let opcodes: Vec<String> = sketch.runs().flatten().map(|run| run.to_string()).collect();
    Ok(Reply::Bulk(Bytes::from(opcodes.join(" "))))
}

/// The number of elements that the self-test adds. Redis adds ten million and blocks all clients meanwhile.
const ELEMENTS: u64 = 10_000;
/// The work charged for the self-test, roughly the bytes that it scans.
const WORK: u64 = ELEMENTS * MAX_SPARSE_BYTES as u64;

/// `PFSELFTEST`: checks that the sparse and dense encodings agree and that estimates are within the error bound.
pub(super) fn pfselftest(keyspace: &dyn Keyspace, call: &Call<'_>) -> Outcome<Reply> {
    keyspace.count_work(WORK);
    let (mut sparse, mut dense) = (Sketch::new(), Sketch::new());
    dense.make_dense()?;
    for number in 1..=ELEMENTS {
        let element = (number ^ call.seed).to_le_bytes();
        if sparse.add(&element)? != dense.add(&element)? {
            return Err(Stop::text("ERR TESTFAILED dense/sparse disagree"));
        }
        if number.is_power_of_two() {
            check(number, &sparse, &dense)?;
        }
    }
    Ok(Reply::OK)
}

fn check(elements: u64, sparse: &Sketch, dense: &Sketch) -> Outcome<()> {
    if sparse.registers()? != dense.registers()? {
        return Err(Stop::text("ERR TESTFAILED dense/sparse disagree"));
    }
    if sparse.is_dense() && elements < MAX_SPARSE_BYTES as u64 / 4 {
        return Err(Stop::text("ERR TESTFAILED sparse encoding not used"));
    }
    // Allow six standard errors, plus one for a collision at low cardinality.
    let most = (6.0 * 1.04 / (REGISTERS as f64).sqrt() * elements as f64).ceil() + 1.0;
    let error = dense.count()?.abs_diff(elements);
    if error as f64 > most {
        return Err(Stop::say(format!("ERR TESTFAILED Too big error. card:{elements} abserr:{error}")));
    }
    Ok(())
}
