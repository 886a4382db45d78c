//! A request in JSON, or the data of an event. Another parser reads all data that a node accepts.

#![no_main]

use tidemark_server::api::json::{Checker, RootKeys};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    tidemark_http::fuzzing::message(bytes);
    if Checker::new(64).object(bytes, RootKeys::Any).is_ok() {
        serde_json::from_slice::<&serde_json::value::RawValue>(bytes).expect("it is JSON");
    }
});
