//! The fault that a harness plants in this crate, to see that its checks find it.

use std::sync::atomic::AtomicBool;

/// While this is set, SQLite goes on after a checkpoint that failed.
pub static FAILED_SYNC_IGNORED: AtomicBool = AtomicBool::new(false);
