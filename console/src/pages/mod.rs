//! One file per page, with the forms that it has. `routes.rs` says where each is.

pub(crate) mod access;
pub(crate) mod boundaries;
pub(crate) mod chain;
pub(crate) mod cluster;
pub(crate) mod connections;
pub(crate) mod event;
pub(crate) mod events;
pub(crate) mod group;
pub(crate) mod groups;
pub(crate) mod leases;
pub(crate) mod login;
pub(crate) mod matches;
pub(crate) mod parked;
pub(crate) mod role;
pub(crate) mod schedule;
pub(crate) mod settings;
pub(crate) mod subscribers;
pub(crate) mod types;
pub(crate) mod user;
pub(crate) mod write;

/// Rows of a list on one page.
const ROWS: u32 = 50;
