//! A JSON file for `tidemark append`.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tidemark_cli::fuzzing::events(bytes, false));
