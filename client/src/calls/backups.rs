//! The [`Client`] calls for backups and imports.

use futures::{Stream, StreamExt};
use tidemark_proto::v1::{self, backups_client::BackupsClient};
use tidemark_proto::{ApiError, Retry};
use tonic::Status;

use crate::client::Client;
use crate::error::Error;
use crate::node::attempt;

impl Client {
    /// Takes a backup of the node that answers. The file is the data of all messages, concatenated. It is complete only
    /// if the stream ends without an error; otherwise take the backup again from the start.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events), until the first message; an error of the stream is its last item.
    pub async fn take_backup(
        &self,
        request: v1::TakeBackupRequest,
    ) -> Result<impl Stream<Item = Result<v1::TakeBackupResponse, Error>> + Send + Unpin + 'static, Error>
    {
        let timeouts = self.timeouts();
        let mut attempts = self.attempts(timeouts.call);
        while let Some(until) = attempts.next_deadline(timeouts.attempt) {
            let node = self.topology().preferred();
            let mut service = BackupsClient::new(node.channel());
            // The node is given no deadline: a backup takes as long as it takes.
            let request = request.clone();
            match attempt(until, |_timeout| async move { service.take_backup(request).await }).await {
                Ok(messages) => {
                    node.succeeded();
                    return Ok(messages.map(|message| message.map_err(|status| broken(&status))));
                }
                Err(failure) => {
                    if attempts.is_time_left() {
                        self.topology().learn_from(&node, &failure);
                    }
                    attempts.pause_after(failure).await?;
                }
            }
        }
        Err(attempts.out_of_time())
    }
}

impl Client {
    /// Creates a boundary for rows of another cluster, or finds it if its import was begun before.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn begin_import(&self, definition: v1::BoundaryDefinition) -> Result<v1::Boundary, Error> {
        let request = v1::BeginImportRequest { definition: Some(definition) };
        let answer = self.call(&request).await?;
        Ok(answer.boundary.unwrap_or_default())
    }

    /// Puts rows into a boundary that is being imported. Rows that are there already do no harm.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn import_rows(&self, request: v1::ImportRowsRequest) -> Result<(), Error> {
        self.call(&request).await.map(|_| ())
    }

    /// Activates an imported boundary, or returns how long to wait before calling again.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn finish_import(
        &self,
        request: v1::FinishImportRequest,
    ) -> Result<v1::FinishImportResponse, Error> {
        self.call(&request).await
    }
}

/// Why a backup ended in the middle.
fn broken(status: &Status) -> Error {
    let error = ApiError::from(status);
    match error.retryable() {
        Retry::Never => Error::Api(error),
        Retry::AtOnce | Retry::AfterBackoff | Retry::WithIdempotencyKey => {
            Error::Unavailable { last: Some(error) }
        }
    }
}
