//! Long strings that differ in a few bytes, as the keys of tables.

#![allow(clippy::unwrap_used)]

use script::{CostModel, Interpreter, Limits, Reply, StateKind};

use crate::support::{Pair, StubHost, eval};

/// Returns the reply and the count of instructions.
fn run(prices: CostModel, script: &str) -> (Reply, u64) {
    let mut ours = Interpreter::new(Limits { prices, ..Limits::default() }).unwrap();
    (eval(&mut ours, script, StateKind::Warm, &mut StubHost::default()), ours.instructions_used())
}

/// A script that returns the order of twelve keys of this length.
fn order(length: usize) -> String {
    format!(
        "local t, order = {{}}, {{}} for i = 10, 21 do t[(i .. '-'):rep({length}):sub(1, {length})] = i end \
         for _, i in pairs(t) do order[#order + 1] = i end return table.concat(order, ' ')"
    )
}

#[test]
fn similar_keys_cost_the_same_wherever_they_differ() {
    const KEYS: u64 = 1000;
    let uses = [
        "local t = {} for i, key in ipairs(keys) do t[key] = i end",
        r#"local t = cjson.decode('{"' .. table.concat(keys, '":1,"') .. '":1}')"#,
        "local t = {} for i, key in ipairs(keys) do t[key] = i end t = cmsgpack.unpack(cmsgpack.pack(t))",
    ];
    for (length, usage) in
        [36, 64, 65, 129, 1600].into_iter().flat_map(|length| uses.map(|usage| (length, usage)))
    {
        let cost = |count: u64, before: usize| {
            let script = format!(
                "local keys, a, b = {{}}, ('x'):rep({before}), ('x'):rep({length} - 4 - {before}) \
                 for i = 1, {count} do keys[i] = a .. (1000 + i) .. b end {usage} \
                 local found = 0 for _, key in ipairs(keys) do if t[key] then found = found + 1 end end return found"
            );
            let (reply, cost) = run(CostModel::Current, &script);
            assert_eq!(reply, Reply::Integer(count as i64), "{script}");
            cost
        };
        let few = cost(KEYS / 10, 0);
        for before in [0, length / 2, length - 5, length - 4] {
            let many = cost(KEYS, before);
            assert!(many < 11 * few, "{few} and {many}, at byte {before} of {length}: {usage}");
        }
    }
}

#[test]
fn keys_of_up_to_64_bytes_have_the_order_that_redis_gives() {
    let mut pair = Pair::start();
    for length in [31, 32, 36, 63, 64] {
        assert_eq!(pair.compare(&order(length)), None);
    }
    // This string is as old as the sandbox.
    let script = "local t, order = {['Attempt to modify a readonly table'] = 0}, {} for i = 1, 100 do t['k' .. i] = i end \
                  for _, i in pairs(t) do order[#order + 1] = i end return order";
    assert_eq!(pair.compare(script), None);
}

/// The orders of version 7 are those of release 2e1ef845.
#[test]
fn each_cluster_version_keeps_its_order_of_keys() {
    for (length, old, current) in [
        (32, "10 16 15 13 12 21 17 20 19 18 11 14", "13 17 16 10 11 21 15 12 20 14 19 18"),
        (65, "18 13 14 21 15 20 10 19 12 16 11 17", "12 14 13 11 20 21 15 10 19 18 17 16"),
        (1600, "21 16 19 18 17 12 11 20 15 14 13 10", "17 13 12 11 16 21 20 19 18 10 15 14"),
    ] {
        for prices in [CostModel::Legacy, CostModel::WithoutArrayMetatable, CostModel::WithoutObjectKeys] {
            assert_eq!(run(prices, &order(length)).0, Reply::bulk(old.as_bytes()), "{length}");
        }
        assert_eq!(run(CostModel::Current, &order(length)).0, Reply::bulk(current.as_bytes()), "{length}");
    }
}
