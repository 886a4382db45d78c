//! Reads a subscription in batches of whole saves.

use tidemark_client::{Received, Subscription, v1};

use super::{Batch, Projection, ReadModel, instance::Stop};
use crate::checkpoint::is_same_log;

/// While it catches up, a batch grows until it has reached one of these.
pub(super) const BATCH_EVENTS: usize = 2_000;
const BATCH_BYTES: usize = 1 << 20;

pub(super) struct Source<'p, M> {
    projection: &'p Projection<M>,
    subscription: Subscription,
    origin: String,
    /// The last events, while their save may go on.
    held: Vec<v1::Event>,
    /// Until then the node has more to send at once.
    pub(super) has_caught_up: bool,
}

/// What one transaction commits.
pub(super) struct Step<E> {
    pub(super) batch: Batch<E>,
    /// The first and the last event, including those that are skipped.
    pub(super) events: Option<(v1::Position, v1::Position)>,
    /// Nothing up to here remains to be applied. Absent: no progress.
    pub(super) position: Option<v1::Position>,
    pub(super) skipped: Vec<v1::Position>,
}

impl<E> Default for Step<E> {
    fn default() -> Self {
        Self { batch: Vec::new(), events: None, position: None, skipped: Vec::new() }
    }
}

impl<'p, M: ReadModel> Source<'p, M> {
    /// Returns when this instance has the subscriber name.
    pub(super) async fn start(
        projection: &'p Projection<M>,
        subscription: Subscription,
        origin: String,
    ) -> Result<Self, Stop> {
        let mut source = Self { projection, subscription, origin, held: Vec::new(), has_caught_up: false };
        source.subscription.start().await?;
        source.check_origin()?;
        Ok(source)
    }

    /// The longest form of the origin that is known.
    pub(super) fn origin(&self) -> &str {
        &self.origin
    }

    fn check_origin(&mut self) -> Result<(), Stop> {
        let origin = self.subscription.origin().unwrap_or_default();
        if !is_same_log(&origin, &self.origin) {
            return Err(Stop::OtherOrigin);
        }
        self.origin = origin.max(std::mem::take(&mut self.origin));
        Ok(())
    }

    /// Decodes whole saves, until it has `wanted` events or the node has no more.
    pub(super) async fn take(&mut self, wanted: usize) -> Result<Step<M::Event>, Stop> {
        let (mut step, mut bytes) = (Step { batch: Vec::with_capacity(wanted), ..Step::default() }, 0);
        while step.batch.len() + step.skipped.len() < wanted && bytes < BATCH_BYTES {
            let received = self.subscription.next().await?;
            self.check_origin()?;
            let (known, is_event) = (self.held.len(), matches!(received, Received::Event(_)));
            let is_whole = match received {
                Received::Event(first) => {
                    self.held.extend([first].into_iter().chain(self.subscription.take_arrived()));
                    self.ends_save()
                }
                Received::CaughtUp { .. } => {
                    self.has_caught_up = true;
                    true
                }
                _ => self.held.is_empty() || self.ends_save(),
            };
            // Only the new events and the one before them are searched, so a large save takes linear time.
            let last_save = || {
                (known.max(1)..self.held.len())
                    .rfind(|at| self.held[at - 1].write_id != self.held[*at].write_id)
            };
            let end = if is_whole { self.held.len() } else { last_save().unwrap_or(0) };
            for event in self.held.drain(..end) {
                let position = event.position.unwrap_or_default();
                step.events = Some((step.events.map_or(position, |(first, _)| first), position));
                step.position = Some(position);
                if self.projection.skipped.contains(&position) {
                    step.skipped.push(position);
                } else {
                    bytes += event.data.len() + event.metadata.len();
                    step.batch.push((self.projection.decoder.decode(&event)?, event));
                }
            }
            if is_whole {
                step.position = self.subscription.position();
            }
            if !is_event {
                break;
            }
        }
        Ok(step)
    }

    /// Whether the last event that has arrived is the last of its save.
    fn ends_save(&self) -> bool {
        self.subscription.has_more() == Some(false)
    }
}
