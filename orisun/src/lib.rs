//! The services `orisun.EventStore` and `orisun.Admin`, for programs that were written for Orisun. `docs/guides/orisun.md` is the manual.
//!
//! **Invariant**: every request becomes calls of `tidemark.v1`, so it gets the same validation, permissions, limits and metrics.

mod boundaries;
mod call;
mod convert;
mod error;
mod indexes;
mod reads;
mod saves;
mod services;
mod store;
mod subscription;
mod users;

pub use convert::{event::Data, index::definition as index_definition};
pub use services::Services;
pub use store::{Passwords, Store};

/// The messages, clients and servers of the package `orisun`.
#[allow(missing_docs, reason = "Orisun's documentation describes them")]
pub mod pb {
    include!("generated/orisun.rs");
}

/// The encoded `google.protobuf.FileDescriptorSet` of the package and its imports.
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("generated/descriptors.bin");

/// Where Orisun keeps its users and its catalog. Here it is an empty boundary, which exists only in these services.
pub const ADMIN_BOUNDARY: &str = "orisun_admin";

/// Commit positions of Orisun are below this. As milliseconds it is in 2001, so all later events sort after them.
pub const COPIED_POSITIONS_END: i64 = 1_000_000_000_000;

/// The name of an event's type in the queries of Orisun before 0.12.
pub const EVENT_TYPE_KEY: &str = "eventType";

/// The largest response.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// The most events in one page.
pub const PAGE_EVENTS_MAX: u32 = 10_000;
