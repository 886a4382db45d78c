//! The calls of a [`Client`](crate::Client), one file per subject. Saves and cluster calls are in `client.rs`.

mod access;
mod archive;
mod backups;
mod boundaries;
mod erasures;
mod event_types;
mod generated;
mod groups;
mod indexes;
mod leases;
mod members;
mod positions;
mod reads;
mod schedules;
