//! A JWT, or the claims of one.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tidemark_server::access::fuzzing::jwt(bytes));
