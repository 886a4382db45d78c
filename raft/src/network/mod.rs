//! Calls between members: openraft's calls as messages of [`crate::peer`], and their transport by gRPC and TLS.
//!
//! Simulations replace the transport and keep `client` and [`service`].

pub(crate) mod client;
mod commit_notices;
mod connector;
pub mod grpc;
mod handshake;
mod http1;
pub mod listener;
pub(crate) mod messages;
mod outstanding;
mod replica;
pub(crate) mod replication;
pub mod service;
pub mod socket;
mod stall;
pub(crate) mod suspicion;
pub mod tls;
pub mod traffic;
pub mod watchdog;

pub(crate) use client::Network;
pub use handshake::FROM_ADDRESS;
