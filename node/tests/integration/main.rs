//! The tests of real nodes that `make test` runs. They need no other program and no privileges.

mod catalog;
mod cli;
mod cluster;
mod decisions;
mod errors;
mod event_types;
mod groups;
#[allow(dead_code)] // Each test binary uses a part of it.
#[path = "../support/http.rs"]
mod http;
mod identity;
mod lost_indexes;
mod membership;
mod no_seeded_faults;
#[cfg(feature = "orisun")]
mod orisun;
mod queries;
mod restores;
mod retention;
mod schedules;
mod subscriptions;
#[allow(dead_code)] // Each test binary uses a part of it.
#[path = "../support/mod.rs"]
mod support;
