//! The certificate of a client, in DER.

#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| drop(tidemark_raft::network::tls::ClientCertificate::parse(bytes)));
