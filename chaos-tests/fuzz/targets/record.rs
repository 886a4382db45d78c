//! An object of the archive, or a decrypted record with its entries.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| tidemark_raft::archive::fuzz(bytes));
