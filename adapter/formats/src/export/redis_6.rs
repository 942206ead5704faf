//! Rewrites the [effects](adapter_api::effects) for a replica that runs Redis 6.2.

use adapter_api::effects::{Effects, Gap};
use adapter_commands::command::generic::rdb::redis_6::payload;
use bytes::Bytes;

/// The same commands without the stream counters of Redis 7. Fails if one of them loads a function library.
pub fn commands(effects: &[u8]) -> Result<Bytes, Gap> {
    let mut out = Effects::without_transactions(usize::MAX);
    for args in crate::aof::Commands::new(effects) {
        let args = args.map_err(|_| Gap::Inexpressible)?;
        let args: Vec<&[u8]> = args.iter().map(|arg| &arg[..]).collect();
        match args[..] {
            [b"FUNCTION", b"LOAD", ..] => return Err(Gap::Inexpressible),
            [b"FUNCTION", ..] => {}
            [b"XSETID", _, _, ..] => out.push_global(&args[..3]),
            [b"XGROUP", _, _, _, _, b"ENTRIESREAD", _] => out.push_global(&args[..5]),
            [b"RESTORE", _, _, value, ..] => out.push_global(
                &[&args[..3], &[&payload(value).map_err(|_| Gap::Inexpressible)?[..]], &args[4..]].concat(),
            ),
            _ => out.push_global(&args),
        }
    }
    out.finish().map(|encoded| encoded.bytes().clone())
}
