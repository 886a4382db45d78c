//! Typed events, decision models and projections on top of [`tidemark_client`].
//!
//! A [`DomainEvent`] is a serde enum. A [`Selection`] of its variants is folded into a [`Model`], and a [`Command`] decides on the
//! states of models. A [`Projection`] keeps a [`ReadModel`] up to date. The feature `sqlite` adds a read model, `schemas` declares
//! event types, and `testing` adds a node for tests.
//!
//! ```no_run
#![doc = include_str!("../examples/courses/domain.rs")]
//! # fn main() {}
//! ```

mod as_of;
mod cached;
mod checkpoint;
mod event;
mod json;
mod model;
mod names;
mod projection;
mod reaction;
#[cfg(feature = "schemas")]
pub mod schemas;
mod selection;
#[cfg(feature = "sqlite")]
pub mod sqlite;
mod stored;
#[cfg(feature = "testing")]
pub mod testing;
mod values;
mod variants;

pub use as_of::AsOf;
pub use cached::Cached;
pub use event::{DecodeError, DomainEvent};
pub use model::{Command, CommandError, Model, Models};
pub use projection::{Batch, Projection, ProjectionError, ReadModel};
pub use reaction::react;
pub use selection::Selection;
pub use values::{Base64, Exact, Timespan, Timestamp};

/// An error of the application.
pub type BoxError = Box<dyn std::error::Error + Send + Sync>;
