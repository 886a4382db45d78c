//! The messages of Tidemark: what is stored, logged, sent between peers and offered to clients.
//!
//! Without features there are only [`record`] and [`peer`] messages, with prost and bytes and nothing else. The
//! feature `grpc` adds the generated services, `ApiError` and its mapping to and from gRPC status.
//! Fields of type `bytes` are [`bytes::Bytes`]: a payload is never copied after it was decoded.

#[cfg(feature = "grpc")]
#[doc(hidden)]
pub mod causation;
#[cfg(feature = "grpc")]
mod causes;
#[cfg(feature = "grpc")]
mod cluster_identity;
mod disk_space;
#[cfg(feature = "grpc")]
#[doc(hidden)]
pub mod encoded;
#[cfg(feature = "grpc")]
mod error;
#[cfg(feature = "grpc")]
mod event_batch;
#[cfg(feature = "idempotency")]
#[doc(hidden)]
pub mod idempotency;
#[cfg(feature = "grpc")]
mod in_process;
#[doc(hidden)]
pub mod names;
#[cfg(feature = "outbound")]
#[doc(hidden)]
pub mod outbound;
#[cfg(feature = "grpc")]
mod queries;
#[cfg(feature = "grpc")]
pub mod query_text;
#[cfg(feature = "json")]
mod record_json;
#[cfg(feature = "grpc")]
mod secrets;
mod spelling;
#[cfg(feature = "grpc")]
mod status;
#[cfg(feature = "grpc")]
pub mod text;
#[cfg(feature = "grpc")]
mod timeout;
#[cfg(feature = "tls")]
#[doc(hidden)]
pub mod tls;
#[cfg(feature = "grpc")]
mod trace_context;
#[cfg(feature = "grpc")]
mod warning;

#[cfg(feature = "grpc")]
pub use causes::with_causes;
#[cfg(feature = "grpc")]
pub use cluster_identity::ClusterIdentity;
#[cfg(feature = "grpc")]
pub use error::{
    ApiError, FAILED_LOGINS_LIMIT, LeaderHint, LimitKind, MIN_FREE_BYTES_LIMIT, QUOTA_STORED_BYTES_LIMIT,
    Retry, UnknownCause, WRONG_PASSWORDS_LIMIT,
};
#[cfg(feature = "grpc")]
pub use in_process::Dialer;
#[cfg(feature = "grpc")]
pub use status::ERROR_DOMAIN;
#[cfg(feature = "grpc")]
pub use timeout::grpc_timeout;
#[cfg(feature = "grpc")]
pub use trace_context::{TRACEPARENT_KEY, TRACESTATE_KEY, TraceContext};

/// What is stored and logged (package `tidemark.record`).
#[allow(missing_docs)]
pub mod record {
    include!("generated/record/tidemark.record.rs");
}

/// What the members of a cluster send each other (package `tidemark.peer.v1`); with the feature `grpc` also the
/// service, in `peer_client` and `peer_server`.
#[allow(missing_docs)]
pub mod peer {
    include!("generated/peer/tidemark.peer.v1.rs");

    #[cfg(feature = "grpc")]
    include!("generated/peer_service/tidemark.peer.v1.rs");
}

/// What clients see (package `tidemark.v1`): messages, clients and servers of the services `EventStore`,
/// `Backups`, `Boundaries`, `Groups`, `Indexes`, `Leases`, `Reads`, `Schedules`, `Subscriptions` and `Cluster`.
#[cfg(feature = "grpc")]
#[allow(missing_docs)]
#[allow(clippy::large_enum_variant, reason = "the large one comes once, as the first message of a stream")]
pub mod v1 {
    pub use crate::event_batch::EventBatch;

    include!("generated/api/tidemark.v1.rs");
}

/// The key of the gRPC metadata that names the incarnation of a subscription's boundary, in decimal digits.
#[cfg(feature = "grpc")]
pub const INCARNATION_KEY: &str = "tidemark-incarnation";

/// The key of the gRPC metadata with which a subscriber takes its name back: the `epoch` of its broken stream, in decimal digits.
#[cfg(feature = "grpc")]
pub const PREVIOUS_EPOCH_KEY: &str = "tidemark-previous-epoch";

/// The key of the gRPC metadata that names the cluster which a call is meant for.
#[cfg(feature = "grpc")]
pub const CLUSTER_IDENTITY_KEY: &str = "tidemark-cluster-identity";

/// The key of the gRPC metadata with which a client names the connection of a call, for [`PROBE_KEY`].
#[cfg(feature = "grpc")]
pub const LINK_KEY: &str = "tidemark-link";

/// The key of the gRPC metadata with which a `Ping` asks whether a large request is arriving on the connection of this name.
#[cfg(feature = "grpc")]
pub const PROBE_KEY: &str = "tidemark-probe";

/// The payload of the response to such a `Ping` if one is.
#[cfg(feature = "grpc")]
pub const PROBE_MOVING: &[u8] = b"moving";

/// The key of the gRPC metadata with which `GetClusterInfo` waits for a leader other than the member with this id.
#[cfg(feature = "grpc")]
pub const SILENT_LEADER_KEY: &str = "tidemark-silent-leader";

/// The feature level that every member must support. A leader raises a lower state to it without asking anyone, before it logs
/// anything else. A higher level needs the agreement of all members.
pub const FEATURE_LEVEL_BASELINE: u32 = 32;

/// Whether an event with this `content_type` has JSON as data. Case and parameters do not matter (RFC 9110, section 8.3.1), and
/// JSON defines none (RFC 8259, section 11).
pub fn is_json(content_type: &str) -> bool {
    let media_type = content_type.split(';').next().unwrap_or_default().trim();
    content_type.is_empty() || media_type.eq_ignore_ascii_case("application/json")
}

/// The largest request that a node answers on `GetEventsStream`, as encoded.
#[cfg(feature = "grpc")]
pub const READ_STREAM_REQUEST_BYTES_MAX: usize = 4 << 10;

/// Reads of one `GetEventsStream` that a node works on at once. A further read waits for others, which may be slow.
#[cfg(feature = "grpc")]
pub const READ_STREAM_IN_FLIGHT: usize = 256;

/// The encoded `google.protobuf.FileDescriptorSet` of `tidemark.v1` and its imports, for server reflection.
#[cfg(feature = "grpc")]
pub const FILE_DESCRIPTOR_SET: &[u8] = include_bytes!("generated/descriptors.bin");
