//! A running Tidemark node. [`node::Node`] starts one, and programs can embed it. Only that module and [`config`] are
//! for them: the other public modules serve the command line and the tests, and may change in any release.
//!
//! A module imports only modules that are listed before it here. `tests/integration/layers.rs` has the exact rule.

// Settings, their sources, and the limits of requests.
pub mod config;

// Outcomes, faults, events and queries as messages and errors of the API.
#[doc(hidden)]
pub mod convert;

// How many keys and how much time one search may take.
#[doc(hidden)]
pub mod scan_budget;

// Logging and histograms of durations.
#[doc(hidden)]
pub mod telemetry;

// A request on its way into the log.
#[doc(hidden)]
pub mod write_path;

// Loops that work only while this node leads.
#[doc(hidden)]
pub mod leader_tasks;

// The leases of this node, and the duties that run under them.
#[doc(hidden)]
pub mod lease_holder;

// The boundaries that this node knows, and their provisioning.
#[doc(hidden)]
pub mod catalog;

// When this node scrubs its files, and when all members have.
mod scrub;

// One view of a boundary, as fresh as the caller asks.
#[doc(hidden)]
pub mod reads;

// Room for the views that backups hold.
mod backup_views;

// When this node writes the archive, and what it knows of it.
mod archive;

// The event types and fields of boundaries, counted on request.
mod census;
mod schemas;

// Deliveries of consumer groups, on the leader.
mod consumer_groups;

// Running subscriptions, their names and their committed positions.
#[doc(hidden)]
pub mod subscriptions;

// The status of the relays of this node.
mod relay_status;

// Who calls, and what that caller may do.
#[doc(hidden)]
pub mod access;

// What clients can ask: validation, the services, gRPC.
#[doc(hidden)]
pub mod api;

// Publishes events or hints to NATS.
#[doc(hidden)]
pub mod relay;

// The page for Prometheus.
#[doc(hidden)]
pub mod metrics;

// Starts and stops all of the above.
pub mod node;

// Issues certificates for `tidemark cert` and for tests.
#[doc(hidden)]
pub mod certificate_authority;

/// The version of this release.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
