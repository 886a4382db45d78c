//! The value of the header `authorization`.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tidemark_server::access::fuzzing::header(bytes));
