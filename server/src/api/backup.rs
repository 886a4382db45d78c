//! Backups: the state of this node at one entry of the log, as the bytes of a file.
//!
//! A backup reads one view of the database from its first row to its last, and what the view shows cannot be removed
//! meanwhile. So there are few at a time, and a receiver that takes nothing is given up. Backups that overlap would let
//! SQLite's WAL grow for ever, so one that finds it long waits for the other to end.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use tidemark_proto::{ApiError, v1};
use tidemark_raft::backup::{Encoder, STALL_TIMEOUT};
use tokio::{
    sync::{OwnedRwLockReadGuard, mpsc},
    time::Instant,
};

use super::{Api, validate};
use crate::convert::errors;

/// Messages of one backup. An error is the last item.
pub type BackupStream = BoxStream<'static, Result<v1::TakeBackupResponse, ApiError>>;

/// Bytes of the file in one message; clients in other languages stop at 4 MiB.
const MESSAGE_BYTES_MAX: usize = 1 << 20;

/// Interval between the empty messages of a backup that waits.
const WAIT_STEP: Duration = Duration::from_millis(250);

/// Steps that the database gets to catch up after the other backup has ended.
const CATCH_UP_STEPS: u32 = 40;

/// What the writer hands on.
enum Part {
    Message(v1::TakeBackupResponse),
    /// The file is complete.
    End,
}

type Parts = mpsc::Sender<Result<Part, ApiError>>;

impl Api {
    /// Sends a backup of this node's state.
    ///
    /// # Errors
    ///
    /// [`ApiError`] of the request; whatever goes wrong later is the last item of the stream.
    pub async fn take_backup(
        self: Arc<Self>,
        request: &v1::TakeBackupRequest,
        deadline: Instant,
    ) -> Result<BackupStream, ApiError> {
        let level = validate::level(request.consistency.as_ref())?;
        if request.credentials && !request.boundary.is_empty() {
            return Err(ApiError::invalid("credentials", "are only in a backup of everything"));
        }
        let permit = self.backups.begin()?;
        self.reads.fresh_enough(level, deadline).await?;
        let request = request.clone();
        let view = if self.raft.database().is_held_back_by_views() {
            None
        } else {
            Some(self.backup_view(&request).await?)
        };
        let (parts, received) = mpsc::channel(1);
        let executor = Arc::clone(&self.environment.executor);
        executor.spawn(Box::pin(async move {
            let write = async {
                let (encoder, _reading) = match view {
                    Some(view) => view,
                    None => {
                        self.wait_for_other_backups(&parts).await?;
                        self.backup_view(&request).await?
                    }
                };
                self.write(encoder, &parts).await
            };
            let written = tokio::select! {
                written = write => written,
                () = self.reads.shutting_down() => Err(ApiError::Stopping),
            };
            drop(permit);
            if let Err(error) = written {
                // The receiver may be gone, or may have stopped reading.
                let _ = parts.send_timeout(Err(error), STALL_TIMEOUT).await;
            }
        }));
        Ok(messages(received))
    }

    async fn backup_view(
        &self,
        request: &v1::TakeBackupRequest,
    ) -> Result<(Encoder, OwnedRwLockReadGuard<()>), ApiError> {
        let reading = Arc::clone(&self.backups.reading).read_owned().await;
        let (raft, boundary) = (self.raft.clone(), request.boundary.clone());
        let only = move || raft.backup((!boundary.is_empty()).then_some(&*boundary));
        let encoder = self.environment.blocking(only).await.map_err(|fault| errors::fault(&fault))?;
        Ok((if request.credentials { encoder.with_credentials() } else { encoder }, reading))
    }

    async fn wait_for_other_backups(&self, parts: &Parts) -> Result<(), ApiError> {
        tracing::info!("a backup waits until the database has emptied its write-ahead file");
        let mut steps_alone = 0;
        while steps_alone < CATCH_UP_STEPS && self.raft.database().is_held_back_by_views() {
            steps_alone += u32::from(self.backups.reading.try_write().is_ok());
            hand_on(parts, Part::Message(v1::TakeBackupResponse::default())).await?;
            tokio::time::sleep(WAIT_STEP).await;
        }
        Ok(())
    }

    async fn write(&self, mut encoder: Encoder, parts: &Parts) -> Result<(), ApiError> {
        let mut pace = self.raft.copy_pace();
        let events_total = encoder.events_total();
        tracing::info!(events = events_total, "writing a backup");
        loop {
            pace.wait().await;
            let read =
                self.environment.background(move || encoder.next_bytes().map(|bytes| (bytes, encoder)));
            let (bytes, rest) = read.await.map_err(|fault| errors::fault(&fault))?;
            encoder = rest;
            let Some(mut bytes) = bytes else { break };
            pace.sent(bytes.len());
            while !bytes.is_empty() {
                let data: Bytes = bytes.split_to(bytes.len().min(MESSAGE_BYTES_MAX));
                let message = v1::TakeBackupResponse { data, events: encoder.events(), events_total };
                hand_on(parts, Part::Message(message)).await?;
            }
        }
        hand_on(parts, Part::End).await
    }
}

async fn hand_on(parts: &Parts, part: Part) -> Result<(), ApiError> {
    // A closed channel ends the backup as well: the receiver is gone.
    parts.send_timeout(Ok(part), STALL_TIMEOUT).await.map_err(|_| ApiError::DeadlineExceeded)
}

/// A stream that ends without an error only after the whole file.
fn messages(received: mpsc::Receiver<Result<Part, ApiError>>) -> BackupStream {
    futures::stream::unfold(Some(received), |received| async {
        let mut received = received?;
        match received.recv().await {
            Some(Ok(Part::Message(message))) => Some((Ok(message), Some(received))),
            Some(Ok(Part::End)) => None,
            Some(Err(error)) => Some((Err(error), None)),
            None => Some((Err(ApiError::DeadlineExceeded), None)),
        }
    })
    .boxed()
}
