//! Calls about the archive. Its status is part of [`Client::cluster_info`].

use std::time::Duration;

use tidemark_proto::v1;

use crate::client::{Client, Timeouts};
use crate::error::Error;

impl Client {
    /// Starts continuous backup, or changes its policy.
    ///
    /// # Errors
    /// The archive is not configured, cannot be reached, or belongs to another cluster.
    pub async fn start_archive(
        &self,
        request: v1::StartArchiveRequest,
    ) -> Result<v1::StartArchiveResponse, Error> {
        self.call_within(waiting(self.timeouts().call), &request).await
    }

    /// Stops writing the archive. Its objects stay, and no longer expire.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn stop_archive(&self) -> Result<(), Error> {
        self.call(&v1::StopArchiveRequest {}).await.map(drop)
    }

    /// Waits until everything that was acknowledged before the call can be restored.
    ///
    /// # Errors
    /// The archive is not started, or has not caught up within `timeout`.
    pub async fn flush_archive(&self, timeout: Duration) -> Result<v1::FlushArchiveResponse, Error> {
        self.call_within(waiting(timeout), &v1::FlushArchiveRequest {}).await
    }

    /// Takes a base that shares no object with earlier ones, and waits until everything that was acknowledged before the call can
    /// be restored. Without `confirm` it gives up no restore point.
    ///
    /// # Errors
    /// The archive is not started, the repair needs `confirm`, or the base is not complete within `timeout`. It goes on then.
    pub async fn repair_archive(
        &self,
        confirm: bool,
        timeout: Duration,
    ) -> Result<v1::RepairArchiveResponse, Error> {
        self.call_within(waiting(timeout), &v1::RepairArchiveRequest { confirm }).await
    }

    /// As [`scrub`](Self::scrub), and deletes all earlier restore points. Without `confirm` it only reports them.
    ///
    /// # Errors
    /// The archive is not started, or cannot be reached.
    pub async fn scrub_archive(&self, confirm: bool) -> Result<v1::ScrubArchiveResponse, Error> {
        self.call_within(waiting(self.timeouts().call), &v1::ScrubArchiveRequest { confirm }).await
    }
}

/// The node waits for the bucket, which another attempt would not speed up.
fn waiting(timeout: Duration) -> Timeouts {
    Timeouts { call: timeout, attempt: timeout }
}
