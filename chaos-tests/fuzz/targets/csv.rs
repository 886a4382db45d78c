//! A CSV file for `tidemark append`: its header and rows.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tidemark_cli::fuzzing::events(bytes, true));
