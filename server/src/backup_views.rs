//! Limits the views of the database that backups and the bases of the archive hold.

use std::sync::Arc;

use tidemark_proto::ApiError;
use tokio::sync::{OwnedSemaphorePermit, RwLock, Semaphore};

/// Backups that a node writes at a time: two, so that a replacement can start before a stalled one times out.
const BACKUPS_MAX: usize = 2;

/// Room for the backups of a node.
#[derive(Clone, Debug)]
pub(crate) struct Backups {
    places: Arc<Semaphore>,
    /// Shared by those that hold a view.
    pub(crate) reading: Arc<RwLock<()>>,
}

impl Default for Backups {
    fn default() -> Self {
        Self { places: Arc::new(Semaphore::new(BACKUPS_MAX)), reading: Arc::default() }
    }
}

impl Backups {
    pub(crate) fn begin(&self) -> Result<OwnedSemaphorePermit, ApiError> {
        Arc::clone(&self.places).try_acquire_owned().map_err(|_| {
            ApiError::full("backups of one node at a time", BACKUPS_MAX as u64, BACKUPS_MAX as u64 + 1)
        })
    }
}
