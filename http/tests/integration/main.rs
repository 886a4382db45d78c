//! Tests of the JSON mapping and of the HTTP layer.

#![allow(
    clippy::unwrap_used,
    reason = "the lint spares test functions, and here the helpers are test code too"
)]

mod json;
mod layer;
