//! Records every acknowledged event of the demo, and when it was acknowledged.

use std::{ops::Range, time::Duration};

use indicatif::ProgressBar;
use tokio::{sync::watch, time::Instant};

use crate::{
    append::{Batch, Observer, Tally},
    exit::CliError,
};

/// One event, to compare.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Record {
    /// The label that the client gave it.
    pub event_id: String,
    /// BLAKE3 of its data.
    pub data: [u8; 32],
}

impl Record {
    /// Of an event sent or read.
    pub fn new(event_id: &str, data: &[u8]) -> Self {
        Self { event_id: event_id.to_owned(), data: *blake3::hash(data).as_bytes() }
    }
}

/// Remembers acknowledged events in the order of the input.
pub struct Ledger {
    records: Vec<Record>,
    moments: Vec<Instant>,
    bar: ProgressBar,
    progress: watch::Sender<u64>,
}

impl Ledger {
    /// Nothing is acknowledged yet; `progress` is told the number of events.
    pub fn new(bar: ProgressBar, progress: watch::Sender<u64>) -> Self {
        Self { records: Vec::new(), moments: Vec::new(), bar, progress }
    }

    /// All acknowledged events.
    pub fn records(&self) -> &[Record] {
        &self.records
    }

    /// The longest wait for an acknowledgement that began during `failover`.
    pub fn pause(&self, failover: &Range<Instant>) -> Duration {
        let gaps = self.moments.windows(2).filter(|gap| gap[0] < failover.end);
        gaps.map(|gap| gap[1].saturating_duration_since(gap[0].max(failover.start))).max().unwrap_or_default()
    }
}

impl Observer for Ledger {
    fn acknowledged(&mut self, batch: &Batch, tally: &Tally) -> Result<(), CliError> {
        self.moments.push(Instant::now());
        self.records.extend(batch.events.iter().map(|event| Record::new(&event.event_id, &event.data)));
        self.bar.set_position(tally.events);
        self.progress.send_replace(tally.events);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use tidemark_proto::v1::EventToSave;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_pause_during_the_failover_counts() {
        let began = Instant::now();
        let (sender, receiver) = watch::channel(0);
        let mut ledger = Ledger::new(ProgressBar::hidden(), sender);
        let batch = Batch {
            events: vec![EventToSave { event_id: "e".to_owned(), ..EventToSave::default() }],
            ..Batch::default()
        };
        for (pause_ms, events) in [(1_000, 1), (510, 2), (70, 3), (900, 4)] {
            tokio::time::advance(Duration::from_millis(pause_ms)).await;
            let tally = Tally { events, ..Tally::default() };
            ledger.acknowledged(&batch, &tally).unwrap();
        }
        let failover = began + Duration::from_millis(1_500)..began + Duration::from_millis(1_550);
        assert_eq!(ledger.pause(&failover), Duration::from_millis(70));
        assert_eq!((ledger.records().len(), *receiver.borrow()), (4, 4));
    }
}
