//! See [`fuzz::rdb_file`].

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::rdb_file(bytes));
