//! A query or a condition. A query that is written back reads the same.

#![no_main]

use tidemark_proto::query_text::{TEXT_BYTES_MAX, parse_field, parse_observation, parse_query, query_text};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let Ok(text) = str::from_utf8(bytes) else { return };
    let _ = (parse_field(text), parse_observation(text).map_err(|error| error.to_string()));
    let Ok(query) = parse_query(text) else { return };
    let written = query_text(&query);
    if written.len() <= TEXT_BYTES_MAX {
        assert_eq!(parse_query(&written), Ok(query), "{written}");
    }
});
