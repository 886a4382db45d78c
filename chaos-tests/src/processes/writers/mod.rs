//! Clients that put a cluster under load.

pub(super) mod appends;
pub(super) mod filling;
pub(super) mod load;
pub(super) mod paced;
