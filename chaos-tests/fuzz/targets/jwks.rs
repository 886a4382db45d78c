//! The keys of an issuer.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tidemark_server::access::fuzzing::key_set(bytes));
