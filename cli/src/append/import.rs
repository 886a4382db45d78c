//! Saves batches one after another, through failovers, and counts the results.
//!
//! **Order.** With [`Order::Kept`] the next batch is sent only after the one before was acknowledged. That is what
//! keeps the input's order across a failover: of several saves in flight, a later one can reach the new leader
//! before an earlier one is repeated. A repeat of a save whose outcome is unknown carries the same idempotency key,
//! so a first attempt that lands late after all writes nothing. [`Order::Free`] trades the order of batches for
//! speed; the order within a batch always holds.

use std::{
    num::{NonZeroU32, NonZeroUsize},
    time::Duration,
};

use futures::{StreamExt, stream};
use tidemark_client::Error;
use tidemark_proto::{
    ApiError,
    v1::{Observation, SaveEventsRequest, Tracking, WriteResult},
};
use tokio::sync::mpsc;

use super::{
    destination::{Destination, patiently},
    entries::{Entries, Invalid},
    identity::Scope,
    origin::Earlier,
    plan::{Batch, Planner},
    rate_limit::RateLimit,
    tally::Tally,
};
use crate::exit::CliError;

/// Whether batches become visible in the order of the input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// They do: one save in flight.
    Kept,
    /// They may not.
    Free {
        /// Saves in flight.
        in_flight: NonZeroUsize,
    },
}

/// What is imported where, and how.
#[derive(Clone, Debug)]
pub struct ImportOptions {
    /// The boundary that gets the events.
    pub boundary: String,
    /// Among which inputs repeats are looked for.
    pub scope: Scope,
    /// The name of the input in messages, before the line number.
    pub label: String,
    /// What the events depend on. With any, all events are one save.
    pub observations: Vec<Observation>,
    /// Events per save.
    pub batch: usize,
    /// Lines that a progress file knows to be saved.
    pub skip_lines: u64,
    /// Whether order is kept.
    pub order: Order,
    /// Events per second; none: as fast as the cluster takes them.
    pub rate: Option<NonZeroU32>,
    /// How long one batch is repeated while the cluster does not answer.
    pub patience: Duration,
    /// Asks which events the schemas refuse before they are sent, and treats them like this.
    pub misfits: Option<Invalid>,
    /// The first save leaves this beside its own mark.
    pub text_mark: Option<Tracking>,
    /// How an earlier import has read the same file.
    pub earlier: Option<Earlier>,
}

/// Receives every batch that is done with, in the order of the input.
pub trait Observer: Send {
    /// The boundary has the events of the batch.
    ///
    /// # Errors
    /// An error ends the import.
    fn acknowledged(&mut self, batch: &Batch, tally: &Tally) -> Result<(), CliError>;
}

/// Imports until the events end or something goes wrong; `tally` and `observer` then hold what was acknowledged.
///
/// # Errors
/// A line that is not an event, an event that the server refuses, a cluster that does not answer for longer than
/// `patience`, an error of the observer.
pub async fn import(
    destination: &dyn Destination,
    entries: Entries,
    options: &ImportOptions,
    tally: &mut Tally,
    observer: &mut dyn Observer,
) -> Result<(), CliError> {
    let in_flight = match options.order {
        Order::Kept => 1,
        Order::Free { in_flight } => in_flight.get(),
    };
    // The next batches are looked up while these are saved.
    let (sender, batches) = mpsc::channel(in_flight);
    let planning = async move {
        let mut planner = Planner::new(destination, options, entries);
        while let Some(batch) = planner.next().await.transpose() {
            let is_last = batch.is_err();
            if sender.send(batch).await.is_err() || is_last {
                break;
            }
        }
        Ok(())
    };
    let rate_limit = options.rate.map(RateLimit::new);
    // `buffered` yields in the order of the input, so what was acknowledged is always a prefix of it.
    let mut saved = stream::unfold((batches, rate_limit), paced)
        .map(|batch| async { save(destination, batch?, options).await })
        .buffered(in_flight)
        .boxed();
    let saving = async {
        while let Some(result) = saved.next().await {
            let Saved { mut batch, written, retries } = result?;
            count(tally, &mut batch, written);
            tally.retries += retries;
            observer.acknowledged(&batch, tally)?;
        }
        Ok(())
    };
    tokio::try_join!(planning, saving).map(drop)
}

fn count(tally: &mut Tally, batch: &mut Batch, written: WriteResult) {
    let (known, saved) = (batch.left_out.events(), batch.events.len() as u64);
    tally.events += known + saved;
    tally.batches += u64::from(known + saved > 0);
    tally.already_applied += known + if written.already_applied { saved } else { 0 };
    tally.position = written.log_position.or(tally.position);
    let conditional = batch.events.iter().zip(&batch.lines).filter(|(event, _)| !event.fire_if.is_empty());
    tally.handles.extend(conditional.map(|(_, line)| *line).zip(written.handles));
    tally.left_out.append(std::mem::take(&mut batch.left_out));
}

type Incoming = Result<Batch, CliError>;

async fn paced(
    (mut batches, mut rate_limit): (mpsc::Receiver<Incoming>, Option<RateLimit>),
) -> Option<(Incoming, (mpsc::Receiver<Incoming>, Option<RateLimit>))> {
    let batch = batches.recv().await?;
    if let (Ok(batch), Some(rate_limit)) = (&batch, &mut rate_limit) {
        rate_limit.admit(batch.events.len()).await;
    }
    Some((batch, (batches, rate_limit)))
}

struct Saved {
    batch: Batch,
    written: WriteResult,
    retries: u64,
}

async fn save(
    destination: &dyn Destination,
    batch: Batch,
    options: &ImportOptions,
) -> Result<Saved, CliError> {
    if batch.events.is_empty() {
        return Ok(Saved { batch, written: WriteResult::default(), retries: 0 });
    }
    let request = || SaveEventsRequest {
        boundary: options.boundary.clone(),
        events: batch.events.clone(),
        consistency: options.observations.clone(),
        idempotency_key: batch.key.clone(),
        tracking: batch.mark.clone(),
        tracking_alias: batch.text_mark.clone(),
        ..Default::default()
    };
    let (written, retries) = patiently(options.patience, || destination.save(request())).await;
    match written {
        Ok(written) => Ok(Saved { batch, written, retries }),
        Err(error) => Err(refused(error, &batch, &options.label)),
    }
}

/// Adds the place in the input to an error that is about the batch.
fn refused(error: Error, batch: &Batch, label: &str) -> CliError {
    let line = match &error {
        Error::Api(error) => error.field().and_then(event_index).and_then(|index| batch.lines.get(index)),
        _ => None,
    };
    let place = match (line, batch.lines.as_slice()) {
        (Some(line), _) | (None, [line]) => format!("{label}:{line}"),
        (None, [first, .., last]) => format!("{label}:{first}-{last}"),
        (None, []) => label.to_owned(),
    };
    match error {
        Error::OutcomeUnknown { .. } => CliError::OutcomeUnknown { place },
        Error::Api(ApiError::IdempotencyKeyReused | ApiError::TrackingNotAdvanced { .. }) => {
            CliError::Contested { place }
        }
        source => CliError::EventRefused { place, source },
    }
}

/// The index in a field path like `events[3].data`.
fn event_index(field: &str) -> Option<usize> {
    field.strip_prefix("events[")?.split_once(']')?.0.parse().ok()
}

#[cfg(test)]
pub(super) mod tests;
