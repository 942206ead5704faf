//! What Redis 8 has added to `cjson`.

use tests::solo::Solo;
use tests::stock::{Flavor, Stock};

#[test]
#[ignore = "make test-all: interoperability suite"]
fn empty_arrays_survive_decoding_and_encoding() {
    let (node, redis) = (Solo::start(&[]), Stock::start(Flavor::Redis8, &[]));
    for value in [
        r#"cjson.decode('{"a":[[],{},[1,[]]]}')"#,
        "getmetatable(cjson.decode('[]')) or false",
        "setmetatable({}, getmetatable(cjson.decode('[1]')))",
        "setmetatable({1, x = 2}, {__is_cjson_array = 1})",
        "setmetatable({}, {__is_cjson_array = false})",
        "cjson.decode_array_with_array_mt()",
    ] {
        for setting in [true, false] {
            let script = format!("cjson.decode_array_with_array_mt({setting}) return cjson.encode({value})");
            let call: [&[u8]; 3] = [b"EVAL", script.as_bytes(), b"0"];
            assert_eq!(node.client().call(&call), redis.client().call(&call), "{script}");
        }
    }
}
