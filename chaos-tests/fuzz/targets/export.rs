//! A file for `tidemark import`.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tidemark_cli::fuzzing::export(bytes));
