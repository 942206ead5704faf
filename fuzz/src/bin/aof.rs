//! See [`fuzz::aof`].

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| fuzz::aof(bytes));
