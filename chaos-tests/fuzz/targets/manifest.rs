//! A decrypted manifest of the archive. It has a corpus of its own, because mutations of entries rarely make one.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tidemark_raft::archive::fuzz(bytes));
