//! Watches the peak memory of a process.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::{task::JoinHandle, time::sleep};

use crate::processes::process::{LookError, resident_bytes};

/// Between two looks.
const LOOK: Duration = Duration::from_millis(100);

/// Watches the resident memory of a process until it is dropped.
pub(crate) struct Memory {
    first: u64,
    most: Arc<AtomicU64>,
    looking: JoinHandle<()>,
}

impl Memory {
    pub(crate) fn watch(pid: u32) -> Result<Self, LookError> {
        let first = resident_bytes(pid)?;
        let most = Arc::new(AtomicU64::new(first));
        let seen = Arc::clone(&most);
        let looking = tokio::spawn(async move {
            loop {
                // A process that has just ended has no memory.
                seen.fetch_max(resident_bytes(pid).unwrap_or(0), Ordering::Relaxed);
                sleep(LOOK).await;
            }
        });
        Ok(Self { first, most, looking })
    }

    /// The largest that was seen, in bytes.
    pub(crate) fn most(&self) -> u64 {
        self.most.load(Ordering::Relaxed)
    }

    /// By how much it was larger than at the beginning.
    pub(crate) fn growth(&self) -> u64 {
        self.most() - self.first
    }
}

impl Drop for Memory {
    fn drop(&mut self) {
        self.looking.abort();
    }
}
