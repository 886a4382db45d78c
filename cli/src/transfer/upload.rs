//! Sends the rows of an import, several batches at a time.
//!
//! **Invariant**: a batch is sent only after all but the [`IN_FLIGHT`] before it are stored. So whatever interrupts an import,
//! it leaves gaps only that close to its last row.

use std::collections::VecDeque;

use indicatif::ProgressBar;
use tidemark_client::{Client, Error};
use tidemark_proto::v1;
use tokio::task::JoinHandle;

/// Batches on their way at once; the log has room for as many.
pub(super) const IN_FLIGHT: usize = 4;

pub(super) struct Upload<'u> {
    client: &'u Client,
    /// Without rows.
    request: v1::ImportRowsRequest,
    /// Counts the rows that are stored.
    bar: &'u ProgressBar,
    in_flight: VecDeque<JoinHandle<Result<u64, Error>>>,
}

impl<'u> Upload<'u> {
    pub(super) fn new(client: &'u Client, request: v1::ImportRowsRequest, bar: &'u ProgressBar) -> Self {
        Self { client, request, bar, in_flight: VecDeque::new() }
    }

    pub(super) async fn send(&mut self, rows: Vec<v1::ImportedRow>) -> Result<(), Error> {
        self.wait_until_in_flight(IN_FLIGHT - 1).await?;
        let (client, count) = (self.client.clone(), rows.len() as u64);
        let request = v1::ImportRowsRequest { rows, ..self.request.clone() };
        self.in_flight
            .push_back(tokio::spawn(async move { client.import_rows(request).await.map(|()| count) }));
        Ok(())
    }

    pub(super) async fn finish(mut self) -> Result<(), Error> {
        self.wait_until_in_flight(0).await
    }

    async fn wait_until_in_flight(&mut self, batches: usize) -> Result<(), Error> {
        while self.in_flight.len() > batches
            && let Some(oldest) = self.in_flight.pop_front()
        {
            self.bar.inc(oldest.await.expect("a request does not panic")?);
        }
        Ok(())
    }
}
