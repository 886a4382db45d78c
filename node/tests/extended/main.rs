//! More tests of real nodes, for `make test-rust`: those that are slow, or need other programs or privileges.

mod alerts;
mod backup;
mod blocked_log;
mod conditional_appends;
#[cfg(feature = "console")]
mod console;
mod earlier_programs;
mod embedded;
mod faults;
mod fire_if;
mod health;
#[allow(dead_code)] // Each test binary uses a part of it.
#[path = "../support/http.rs"]
mod http;
mod http_api;
mod interfaces;
mod leases;
mod maintenance;
mod metrics;
mod moved_members;
mod nats;
mod paused;
mod peer_tls;
mod rejoin;
mod relays;
mod releases;
mod scheduled_backups;
mod security;
#[path = "../support/skip.rs"]
mod skip;
#[allow(dead_code)] // Each test binary uses a part of it.
#[path = "../support/mod.rs"]
mod support;
mod traces;
mod transfer;
mod upgrade;
