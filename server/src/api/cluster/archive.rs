//! The calls about the archive.

use std::sync::Arc;

use tidemark_proto::{ApiError, v1};
use tidemark_raft::archive::Archive;
use tidemark_state_machine::catalog::archive::ArchiveEvent;
use tokio::time::Instant;

use crate::{access::author, api::Api, archive::Archiver};

impl Api {
    /// Lets this node write `archive`. A node does that by its configuration; this is for the simulator.
    #[doc(hidden)]
    pub fn use_archive(&self, archive: Archive) {
        self.archiver.run(archive, self.leases.clone());
    }

    pub(crate) fn archiver(&self) -> &Arc<Archiver> {
        &self.archiver
    }

    /// Starts the archive, or changes its policy.
    ///
    /// # Errors
    ///
    /// [`ApiError`], also if the archive cannot be reached or belongs to another cluster.
    pub async fn start_archive(
        &self,
        request: v1::StartArchiveRequest,
        deadline: Instant,
    ) -> Result<v1::StartArchiveResponse, ApiError> {
        self.reads.serving(deadline).await?;
        Box::pin(self.archiver.start(request, author(), deadline)).await
    }

    /// Stops writing the archive, and releases the log.
    ///
    /// # Errors
    ///
    /// [`ApiError`].
    pub async fn stop_archive(
        &self,
        _: v1::StopArchiveRequest,
        deadline: Instant,
    ) -> Result<v1::StopArchiveResponse, ApiError> {
        self.reads.serving(deadline).await?;
        self.archiver.record(ArchiveEvent::Stopped {}, author(), deadline).await?;
        Ok(v1::StopArchiveResponse {})
    }

    /// Waits until everything that was acknowledged before the call can be restored.
    ///
    /// # Errors
    ///
    /// [`ApiError`], also if the archive is not started.
    pub async fn flush_archive(
        &self,
        _: v1::FlushArchiveRequest,
        deadline: Instant,
    ) -> Result<v1::FlushArchiveResponse, ApiError> {
        self.reads.serving(deadline).await?;
        tokio::select! {
            biased;
            flushed = Box::pin(self.archiver.flush(deadline)) => Ok(v1::FlushArchiveResponse { restorable_to_ms: flushed? }),
            () = self.reads.shutting_down() => Err(ApiError::Stopping),
        }
    }

    /// Takes a base that shares no object with earlier ones, and waits until the present can be restored from it.
    ///
    /// # Errors
    ///
    /// [`ApiError`], also if the archive is not started, or if the repair would give up restore points without `confirm`.
    pub async fn repair_archive(
        &self,
        request: v1::RepairArchiveRequest,
        deadline: Instant,
    ) -> Result<v1::RepairArchiveResponse, ApiError> {
        self.reads.serving(deadline).await?;
        let window = tokio::select! {
            biased;
            repaired = Box::pin(self.archiver.repair(request.confirm, deadline)) => repaired?,
            () = self.reads.shutting_down() => return Err(ApiError::Stopping),
        };
        Ok(v1::RepairArchiveResponse { restorable_from_ms: window.from_ms, restorable_to_ms: window.to_ms })
    }

    /// Requests a scrub of the members and of the archive.
    ///
    /// # Errors
    ///
    /// [`ApiError`], also if the archive is not started.
    pub async fn scrub_archive(
        &self,
        request: v1::ScrubArchiveRequest,
        deadline: Instant,
    ) -> Result<v1::ScrubArchiveResponse, ApiError> {
        self.reads.serving(deadline).await?;
        let (lost, mut scrub_id) = (self.archiver.windows(deadline).await?, 0);
        if request.confirm {
            scrub_id = self.scrub(&v1::ScrubRequest::default(), deadline).await?.scrub_id;
            self.archiver.record(ArchiveEvent::ScrubRequested {}, author(), deadline).await?;
        }
        Ok(v1::ScrubArchiveResponse { scrub_id, lost })
    }
}
