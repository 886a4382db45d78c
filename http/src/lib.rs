//! Serves the gRPC API over plain HTTP too: as JSON, as Connect and as gRPC-Web.
//!
//! [`Layer`] stands in front of the gRPC services and turns each such request into a call of them.
//!
//! **Invariant**: no method has code of its own here. The descriptors of the API say what a method takes and gives, and
//! the services decide about limits, errors and permissions.

mod connect;
mod descriptors;
mod expect;
mod guard;
mod gzip;
mod health;
pub mod json;
mod layer;
mod linger;
mod protocol;
mod refusal;

#[cfg(fuzzing)]
pub use connect::fuzzing;
pub use layer::{Handler, Layer, Options, Service};
