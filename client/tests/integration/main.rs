//! Tests of the client against mock nodes.

#![allow(
    clippy::unwrap_used,
    reason = "the lint spares test functions, and here the helpers are test code too"
)]

mod calls;
mod client;
mod consumer;
mod decide;
mod groups;
mod mock;
mod reader;
mod requests;
mod traces;
mod worker;
