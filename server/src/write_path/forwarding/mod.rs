//! Carries requests from a follower (`client`) to the leader (`server`), and the answers back.

mod client;
mod codec;
mod server;
mod standstill;

pub(super) use client::Forwarder;
pub use server::accept;
