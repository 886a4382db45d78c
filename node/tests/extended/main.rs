//! More tests of real nodes, for `make test-rust`: slow ones, operations, relays to NATS, and compatibility with earlier releases.

mod alerts;
mod backup;
mod blocked_log;
mod conditional_appends;
mod earlier_programs;
mod embedded;
mod fire_if;
mod health;
mod interfaces;
mod leases;
mod maintenance;
mod metrics;
mod moved_members;
mod nats;
mod paused;
mod peer_tls;
mod public_paths;
mod rejoin;
mod relays;
mod releases;
mod scheduled_backups;
#[path = "../support/skip.rs"]
mod skip;
#[allow(dead_code)] // Each test binary uses a part of it.
#[path = "../support/mod.rs"]
mod support;
mod traces;
mod transfer;
mod upgrade;
