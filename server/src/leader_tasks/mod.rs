//! Loops that work only while this node leads.

pub(crate) mod catalog_bootstrap;
pub mod cluster_nonce;
pub mod conditional_events;
pub mod feature_level;
pub mod janitor;
mod leadership;
pub(crate) mod trimmer;

pub(crate) use leadership::{LeaderTask, Term, while_leading};
