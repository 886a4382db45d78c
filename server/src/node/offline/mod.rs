//! Work on a data directory or a backup while no node runs on it.

pub(super) mod clean_backup;
pub(super) mod examine;
pub(super) mod force_new;
pub(super) mod leftovers;
pub(super) mod restore;
