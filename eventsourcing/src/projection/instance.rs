//! One call of `run` or `catch_up`: follows the log, and tells the cluster how that goes.

use std::{sync::atomic::Ordering, time::Duration};

use tidemark_client::{ApiError, Error, v1};
use tidemark_proto::query_text::observed_text;
use tokio::time::{Instant, sleep, timeout};
use tracing::Instrument;

use super::{
    BEST_EFFORT, Batch, Projection, ProjectionError, ReadModel,
    source::{BATCH_EVENTS, Source, Step},
    verify::Verifier,
};
use crate::{
    DomainEvent,
    checkpoint::{Checkpoint, is_same_log},
    selection::order,
};

/// An idle projection looks for a reset of its checkpoint at each heartbeat.
const HEARTBEAT_MS: u32 = 1_000;
const STANDBY: Duration = Duration::from_millis(250);
const REPORT_EVERY: Duration = Duration::from_secs(5);
const PAUSE_FIRST: Duration = Duration::from_millis(50);
const PAUSE_MAX: Duration = Duration::from_secs(5);
const FAILURE_BYTES: usize = 512;

/// Why an instance no longer follows its subscription.
pub(super) enum Stop {
    /// Usually another instance has changed the checkpoint.
    StartOver,
    OtherOrigin,
    Failed(ProjectionError),
}

impl<E: Into<ProjectionError>> From<E> for Stop {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

pub(super) struct Instance<'p, M> {
    projection: &'p Projection<M>,
    pub(super) verifier: Verifier,
    /// Absent unless the stored one belongs to the log.
    checkpoint: Option<Checkpoint>,
    stands_by: bool,
    has_warned_of_cut: bool,
    warned_of_skips: Vec<v1::Position>,
    /// The cluster has no failure of the projection.
    is_known_to_work: bool,
    /// The first and the last event of the batch that the read model has failed on.
    failed_batch: Option<(v1::Position, v1::Position)>,
    /// Since when the read model has had transient errors, and the next pause.
    outage: Option<(Instant, Duration)>,
    failure_reported_at: Option<Instant>,
}

impl<M> Drop for Instance<'_, M> {
    fn drop(&mut self) {
        if self.stands_by {
            self.projection.stands_by.store(false, Ordering::Relaxed);
        }
    }
}

impl<'p, M: ReadModel> Instance<'p, M> {
    pub(super) fn new(projection: &'p Projection<M>) -> Self {
        Self {
            projection,
            verifier: Verifier::default(),
            checkpoint: None,
            stands_by: false,
            has_warned_of_cut: false,
            warned_of_skips: Vec::new(),
            is_known_to_work: false,
            failed_batch: None,
            outage: None,
            failure_reported_at: None,
        }
    }

    /// Ends at `target`, or when another instance has the name or has changed the checkpoint.
    pub(super) async fn follow(&mut self, target: Option<v1::Position>) -> Result<(), ProjectionError> {
        self.failed_batch = None;
        let (stored, checkpoint) = self.load().await?;
        let origin = checkpoint.origin.clone();
        match self.consume(stored, checkpoint, target).await {
            Ok(()) | Err(Stop::StartOver) => {}
            Err(Stop::OtherOrigin) => {
                self.verifier.history = None;
                sleep(PAUSE_FIRST).await;
            }
            Err(Stop::Failed(ProjectionError::Client(Error::Api(error)))) => match error.reason() {
                v1::Reason::SubscriberBusy | v1::Reason::LeaseLost => self.stand_by(&error).await,
                // The client may have moved to a restored cluster, which may still have all that was applied.
                v1::Reason::HistoryLost | v1::Reason::OtherCluster => {
                    self.verifier.history = None;
                    if is_same_log(&self.load().await?.1.origin, &origin) {
                        return Err(Error::Api(error).into());
                    }
                }
                _ => return Err(Error::Api(error).into()),
            },
            Err(Stop::Failed(error)) => return Err(error),
        }
        Ok(())
    }

    async fn load(&mut self) -> Result<(String, Checkpoint), ProjectionError> {
        let loaded = self.verifier.load(self.projection).await;
        if !matches!(loaded, Err(ProjectionError::ReadModel(_))) {
            self.checkpoint = loaded.as_ref().ok().map(|(_, checkpoint)| checkpoint.clone());
        }
        loaded
    }

    async fn consume(
        &mut self,
        mut stored: String,
        mut checkpoint: Checkpoint,
        target: Option<v1::Position>,
    ) -> Result<(), Stop> {
        let projection @ Projection { client, name, model, .. } = self.projection;
        let subscription = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
            boundary: projection.boundary.clone(),
            query: Some(projection.query.clone()),
            after_position: Some(checkpoint.position),
            subscriber_name: name.clone(),
            heartbeat_ms: HEARTBEAT_MS,
            reports_position: true,
            ..Default::default()
        });
        let mut source = Source::start(projection, subscription, checkpoint.origin.clone()).await?;
        self.take_over(&checkpoint).await?;
        checkpoint.query = projection.encoded_query();
        let (mut reported, mut report_at) = (checkpoint.position, Instant::now() + REPORT_EVERY);
        // The first step only brings the checkpoint into its present form.
        let mut step = Step::default();
        loop {
            checkpoint.position = step.position.unwrap_or(checkpoint.position);
            checkpoint.applied = step.events.map_or(checkpoint.applied, |(_, last)| last);
            checkpoint.origin = source.origin().to_owned();
            self.warn_of_skips(&step.skipped);
            let is_done = target.is_some_and(|target| order(checkpoint.position) >= order(target));
            let works = step.events.is_some() || source.has_caught_up || is_done;
            let is_due = checkpoint.position != reported && (is_done || Instant::now() >= report_at);
            let reports = is_due || works && !self.is_known_to_work;
            // Reading ahead may wait for a heartbeat.
            let reads_ahead = step.events.is_some() && !source.has_caught_up && !reports && !is_done;
            let next = checkpoint.to_string();
            let applying = async {
                if next == stored {
                    Ok(model.checkpoint(name).await? == stored)
                } else {
                    let span = tidemark_client::process_span(step.batch.iter().map(|(_, event)| event));
                    model.advance(name, &stored, &next, step.batch).instrument(span).await
                }
            };
            let reading =
                async { Ok(if reads_ahead { Some(source.take(BATCH_EVENTS).await) } else { None }) };
            let outcome = tokio::try_join!(biased; applying, reading);
            let (is_ours, ahead) = outcome.inspect_err(|_| self.failed_batch = step.events)?;
            if !is_ours {
                return Err(Stop::StartOver);
            }
            (stored, self.checkpoint) = (next, Some(checkpoint.clone()));
            self.outage.take_if(|_| works);
            if reports {
                self.report(v1::CommitPositionRequest { has_recovered: works, ..Default::default() }).await?;
                self.is_known_to_work |= works;
                (reported, report_at) = (checkpoint.position, Instant::now() + REPORT_EVERY);
            }
            if is_done {
                return Ok(());
            }
            step = match ahead {
                Some(step) => step?,
                None => source.take(1).await?,
            };
        }
    }

    async fn stand_by(&mut self, refusal: &ApiError) {
        if !std::mem::replace(&mut self.stands_by, true) {
            let node =
                if let ApiError::SubscriberBusy { node_id, .. } = refusal { Some(*node_id) } else { None };
            tracing::info!(
                projection = self.projection.name,
                node,
                "standing by, because another instance is active"
            );
        }
        self.outage = None;
        self.projection.stands_by.store(true, Ordering::Relaxed);
        sleep(STANDBY).await;
    }

    /// Follows the start of the subscription, which makes this instance the active one.
    async fn take_over(&mut self, checkpoint: &Checkpoint) -> Result<(), ProjectionError> {
        let projection = &self.projection.name;
        if std::mem::take(&mut self.stands_by) {
            tracing::info!(projection, "taking over");
            self.projection.stands_by.store(false, Ordering::Relaxed);
        }
        self.report(v1::CommitPositionRequest { rewind: true, ..Default::default() }).await?;
        let has_changed = self.projection.compare_selections(checkpoint, true).await?;
        let Some(cut) = self.verifier.cut().map(|cut| observed_text(Some(&cut))) else { return Ok(()) };
        if has_changed {
            tracing::warn!(
                projection,
                cut,
                "the selection has changed, and the events that retention has removed could not be compared"
            );
        }
        if checkpoint.position == v1::Position::default()
            && !std::mem::replace(&mut self.has_warned_of_cut, true)
        {
            tracing::warn!(projection, cut, "beginning without the events that retention has removed");
        }
        Ok(())
    }

    fn warn_of_skips(&mut self, skipped: &[v1::Position]) {
        for position in skipped {
            if !self.warned_of_skips.contains(position) {
                self.warned_of_skips.push(*position);
                tracing::warn!(
                    projection = self.projection.name,
                    position = observed_text(Some(position)),
                    "skipping an event"
                );
            }
        }
    }

    /// The cluster's copy of the position holds retention back, and shows the lag.
    async fn report(&mut self, request: v1::CommitPositionRequest) -> Result<(), Error> {
        let request = v1::CommitPositionRequest {
            boundary: self.projection.boundary.clone(),
            subscriber_name: self.projection.name.clone(),
            position: Some(
                self.checkpoint.as_ref().map(|checkpoint| checkpoint.position).unwrap_or_default(),
            ),
            ..request
        };
        let origin = self.checkpoint.as_ref().map(|checkpoint| &*checkpoint.origin);
        self.projection.client.report_position(request, origin).await.map(drop)
    }

    /// Pauses after a transient error of the read model, unless such errors have lasted for longer than `patience`. Any other error
    /// is reported and returned.
    pub(super) async fn outlast(
        &mut self,
        error: ProjectionError,
        patience: Duration,
    ) -> Result<(), ProjectionError> {
        let (since, pause) = self.outage.unwrap_or((Instant::now(), PAUSE_FIRST));
        let is_transient = self.projection.is_transient(&error);
        if is_transient && since.elapsed() < patience {
            tracing::warn!(projection = self.projection.name, %error, "waiting for the database");
            // A standby must not report the active instance as failing.
            if !self.stands_by && self.failure_reported_at.is_none_or(|at| at.elapsed() >= REPORT_EVERY) {
                self.report_failure(error.to_string(), None).await;
            }
            self.outage = Some((since, PAUSE_MAX.min(2 * pause)));
            sleep(pause).await;
            return Ok(());
        }
        let position = match (&error, self.failed_batch) {
            (ProjectionError::Decode(error), _) => Some(error.position),
            (ProjectionError::ReadModel(_), Some((first, last))) if !is_transient => {
                Some(self.first_failing_save(first, last).await.unwrap_or(first))
            }
            _ => None,
        };
        if let Some(position) = position.map(|position| observed_text(Some(&position))) {
            tracing::warn!(projection = self.projection.name, position, %error, "stopping at an event: mend the cause, or skip it");
        }
        self.report_failure(error.to_string(), position).await;
        Err(error)
    }

    async fn report_failure(&mut self, mut message: String, position: Option<v1::Position>) {
        message.truncate((0..=FAILURE_BYTES).rfind(|end| message.is_char_boundary(*end)).unwrap_or_default());
        (self.is_known_to_work, self.failure_reported_at) = (false, Some(Instant::now()));
        let failure = Some(v1::SubscriberFailure { message, position, ..Default::default() });
        // The failure itself matters more than that of its report.
        let _ =
            timeout(BEST_EFFORT, self.report(v1::CommitPositionRequest { failure, ..Default::default() }))
                .await;
    }

    /// Reads the batch again, because a copy of each would slow down those that succeed.
    async fn first_failing_save(&mut self, first: v1::Position, last: v1::Position) -> Option<v1::Position> {
        let projection = self.projection;
        let mut reader = projection
            .client
            .read_events(v1::ReadEventsRequest { from_position: Some(first), ..projection.read_request() });
        let mut saves = Vec::<Batch<M::Event>>::new();
        while let Some(event) = timeout(BEST_EFFORT, reader.next()).await.ok()?.ok()? {
            let position = event.position?;
            if order(position) > order(last) {
                break;
            }
            if projection.skipped.contains(&position) {
                continue;
            }
            let decoded = M::Event::decode(&event).ok()?;
            match saves.last_mut().filter(|save| save[0].1.write_id == event.write_id) {
                Some(save) => save.push((decoded, event)),
                None => saves.push(vec![(decoded, event)]),
            }
        }
        let starts = Vec::from_iter(saves.iter().map(|save| save[0].1.position));
        let expected = self.checkpoint.as_ref()?.to_string();
        let index = if saves.len() > 1 {
            projection.model.first_failure(&projection.name, &expected, saves).await?
        } else {
            0
        };
        *starts.get(index)?
    }
}
