//! Lists, cancels and moves scheduled events, and reads the outcomes of conditional ones.

use prost::Message;
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    Boundary, ChangeScheduledOutcome, ConditionalEvent, Event, Fault, ObservationKind, ScheduleRejection,
    command::{AppendRequest, ChangeScheduled, ScheduledEvent},
    conditional::{PendingPage, conditional_event, read_pending},
    counters::counters,
    outcome::DELAY_MS_MAX,
    query::Matcher,
    read::{self, Page},
    retention::{REMOVED, Release},
};
use tidemark_storage::{BoundaryHash, Position, tables::ConditionalKey};
use tokio::time::Instant;

use super::{Api, page::PageSize, validate};
use crate::{
    config::limits::GRPC_MESSAGE_BYTES,
    convert::{errors, event, position_to_message},
    reads::ReadLevel,
    write_path::{UnstampedCommand, WriteAnswer, WriteRequest},
};

/// What a page holds beside its events, in bytes at most.
const ENVELOPE_BYTES: usize = 256;

impl Api {
    /// A page of the events that are still to happen, the next one first.
    ///
    /// # Errors
    ///
    /// [`ApiError`].
    pub async fn list_scheduled(
        &self,
        request: &v1::ListScheduledRequest,
        deadline: Instant,
    ) -> Result<v1::ListScheduledResponse, ApiError> {
        let page = validate::list_scheduled(request, &self.limits)?;
        let check = |query| validate::checked_query(&request.boundary, Some(query), &self.limits);
        let matcher = request.query.as_ref().map(check).transpose()?.map(|query| Matcher::new(&query));
        let budget = self.reads.read_budgets();
        let size = self.page_size(request.count);
        let most = (page.count, size.bytes);
        let found = self.reads.read(&request.boundary, page.level, deadline, move |snapshot, boundary| {
            let plain = read::read_scheduled(snapshot, boundary, page.from, most, &mut budget())?;
            let pending = read_pending(snapshot, boundary, page.from, most)?;
            let (events, next) = in_order_of_time(boundary, plain, pending, matcher.as_ref(), size)?;
            Ok((
                events,
                next,
                read::last_upcoming(snapshot, boundary)?,
                counters(snapshot, boundary.hash())?.scheduled,
            ))
        });
        let ((events, next, last, scheduled), read_state) = found.await?;
        Ok(v1::ListScheduledResponse {
            events,
            next_position: next.map(position_to_message),
            last_position: last.map(position_to_message),
            scheduled,
            read_state: Some(read_state),
            is_filtered: request.query.is_some(),
        })
    }

    /// The outcome of an event that happens only if facts hold when its time has come.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if no such event is known, or none any more.
    pub async fn scheduled_outcome(
        &self,
        request: &v1::GetScheduledOutcomeRequest,
        deadline: Instant,
    ) -> Result<v1::GetScheduledOutcomeResponse, ApiError> {
        use v1::get_scheduled_outcome_response::Outcome;
        let (handle, level) = validate::scheduled_outcome(request, &self.limits)?;
        let found = self.reads.read(&request.boundary, level, deadline, move |snapshot, boundary| {
            conditional_event(snapshot, &ConditionalKey { boundary: boundary.hash(), handle })
        });
        let (found, read_state) = found.await?;
        let missing = || ApiError::NotFound { what: named(ScheduledEvent::Conditional(handle)) };
        let outcome = match found.ok_or_else(missing)? {
            ConditionalEvent::Pending(event) => Outcome::Pending(event::timestamp(event.due_ms)),
            ConditionalEvent::Happened(position) => Outcome::Happened(position_to_message(position)),
            ConditionalEvent::Dropped(dropped) => Outcome::Dropped(v1::ContextConflict {
                observation_index: dropped.observation_index,
                expected: Some(position_to_message(dropped.expected)),
                actual: Some(position_to_message(dropped.actual)),
                removed: dropped.actual == REMOVED,
            }),
            ConditionalEvent::Cancelled => Outcome::Cancelled(v1::Cancelled {}),
        };
        Ok(v1::GetScheduledOutcomeResponse { outcome: Some(outcome), read_state: Some(read_state) })
    }

    /// Takes an event back before it happens.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::EventHappened`] if it was too late, [`ApiError::NotFound`] if there is no such event. Only
    /// `OutcomeUnknown` means that it may have been cancelled.
    pub async fn cancel_scheduled(
        &self,
        request: &v1::CancelScheduledRequest,
        deadline: Instant,
    ) -> Result<v1::CancelScheduledResponse, ApiError> {
        let (position, handle) = (request.position.as_ref(), request.handle);
        let event = validate::scheduled_event(&request.boundary, position, handle, &self.limits)?;
        let mut removes = None;
        // Applications cancel deadlines all the time, and in most boundaries those hold nothing.
        if let ScheduledEvent::Conditional(handle) = event
            && self.catalog.get(&request.boundary).is_some_and(|known| known.definition.removes_events())
        {
            removes = self.announce(&request.boundary, Release::Pending(handle), true, deadline).await?;
        }
        match self.change_scheduled(&request.boundary, event, None, deadline).await? {
            ChangeScheduledOutcome::Cancelled => Ok(v1::CancelScheduledResponse { removes }),
            other => Err(refusal(other, event)),
        }
    }

    /// Lets an event happen at another time.
    ///
    /// # Errors
    ///
    /// As [`cancel_scheduled`](Self::cancel_scheduled).
    pub async fn reschedule_scheduled(
        &self,
        request: &v1::RescheduleScheduledRequest,
        deadline: Instant,
    ) -> Result<v1::RescheduleScheduledResponse, ApiError> {
        let (position, handle) = (request.position.as_ref(), request.handle);
        let event = validate::scheduled_event(&request.boundary, position, handle, &self.limits)?;
        // Before 1970 is as good as any other time in the past.
        let deliver_at_ms = u64::try_from(request.deliver_at_ms).unwrap_or(0);
        match self.change_scheduled(&request.boundary, event, Some(deliver_at_ms), deadline).await? {
            ChangeScheduledOutcome::Moved(position) => {
                Ok(v1::RescheduleScheduledResponse { position: Some(position_to_message(position)) })
            }
            ChangeScheduledOutcome::Postponed => Ok(v1::RescheduleScheduledResponse { position: None }),
            other => Err(refusal(other, event)),
        }
    }

    async fn change_scheduled(
        &self,
        boundary: &str,
        event: ScheduledEvent,
        deliver_at_ms: Option<u64>,
        deadline: Instant,
    ) -> Result<ChangeScheduledOutcome, ApiError> {
        self.reads.serving(deadline).await?;
        let submit = |incarnation| async move {
            let change = ChangeScheduled {
                time_ms: 0,
                boundary: BoundaryHash::of(boundary),
                incarnation,
                event,
                deliver_at_ms,
            };
            match self
                .router
                .submit(WriteRequest::Single(UnstampedCommand::ChangeScheduled(change)), deadline)
                .await?
            {
                WriteAnswer::ChangeScheduled(ChangeScheduledOutcome::Rejected(
                    ScheduleRejection::BoundaryGone,
                )) => Err(ApiError::BoundaryNotInstalled { boundary: boundary.to_owned() }),
                WriteAnswer::ChangeScheduled(outcome) => Ok(outcome),
                WriteAnswer::Refused(error) => Err(error),
                _ => Err(ApiError::Internal {
                    what: "match a response to a change of the schedule".to_owned(),
                }),
            }
        };
        self.reads.with_boundary(boundary, deadline, submit).await
    }

    /// Refuses a `fire_if` with an `after` beyond the head. The history check sees it only when the event is due.
    pub(super) async fn check_later_conditions(
        &self,
        name: &str,
        request: &AppendRequest,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let contexts =
            request.events.iter().enumerate().filter_map(|(at, event)| Some((at, event.fire_if.as_ref()?)));
        let afters = contexts.flat_map(|(event, context)| {
            let afters = context.iter().enumerate().filter(|(_, (_, kind))| *kind == ObservationKind::After);
            afters.map(move |(index, (observation, _))| (observation.position, event, index))
        });
        let Some((latest, event, index)) = afters.max() else { return Ok(()) };
        let head = |level| {
            self.reads.read(name, level, deadline, |snapshot, boundary| read::head(snapshot, boundary))
        };
        if head(ReadLevel::Local).await.is_ok_and(|(head, _)| latest <= head) {
            return Ok(());
        }
        match head(ReadLevel::Linearizable).await? {
            (head, _) if latest <= head => Ok(()),
            (head, _) => Err(errors::beyond_head(format!("events[{event}].fire_if[{index}].after"), head)),
        }
    }
}

/// Some of the events that are still to happen, with and without conditions, and where the next page begins. What a page
/// does not reach is beyond its end, so nothing of the other one from there on belongs to this page.
fn in_order_of_time(
    boundary: &Boundary,
    plain: Page,
    pending: PendingPage,
    matcher: Option<&Matcher>,
    size: PageSize,
) -> Result<(Vec<v1::Event>, Option<Position>), Fault> {
    let end = [plain.next, pending.next].into_iter().flatten().min();
    let mut events = Vec::with_capacity(plain.events.len() + pending.events.len());
    for (key, value) in plain.events {
        let event = Event::decode(key, value)?;
        if matcher.is_none_or(|matcher| matcher.matches(&event)) {
            events.push((key.position(), event::to_message(event)?));
        }
    }
    for (event, _) in pending.events {
        if let Some(matcher) = matcher
            && !matcher.matches(&event.to_event(boundary)?)
        {
            continue;
        }
        events.push((event.place(boundary), receivable(event::pending_to_message(&event, boundary)?, size)));
    }
    events.retain(|(place, _)| end.is_none_or(|end| *place < end));
    events.sort_by_key(|(place, _)| *place);
    let (page, next) = size.take_by(events, |(_, event)| event.encoded_len());
    Ok((page.into_iter().map(|(_, event)| event).collect(), next.map(|(place, _)| place).or(end)))
}

/// Shortens the condition of an event that ordinary clients could not receive: it would hide all events after it from them.
fn receivable(mut event: v1::Event, size: PageSize) -> v1::Event {
    let bytes_max = size.bytes.max(GRPC_MESSAGE_BYTES as usize - ENVELOPE_BYTES);
    let mut excess = event.encoded_len().saturating_sub(bytes_max);
    if let Some(condition) = &mut event.condition {
        while excess > 0
            && condition.fire_if.len() > 1
            && let Some(last) = condition.fire_if.pop()
        {
            excess = excess.saturating_sub(last.encoded_len());
            condition.next_index = u32::try_from(condition.fire_if.len()).unwrap_or(u32::MAX);
        }
    }
    event
}

fn named(event: ScheduledEvent) -> String {
    match event {
        ScheduledEvent::At(position) => format!("the event at {position}"),
        ScheduledEvent::Conditional(handle) => format!("the event with handle {handle}"),
    }
}

fn refusal(outcome: ChangeScheduledOutcome, event: ScheduledEvent) -> ApiError {
    let what = named(event);
    match outcome {
        ChangeScheduledOutcome::Rejected(ScheduleRejection::NotFound) => ApiError::NotFound { what },
        ChangeScheduledOutcome::Rejected(ScheduleRejection::Happened) => ApiError::EventHappened { what },
        ChangeScheduledOutcome::Rejected(ScheduleRejection::TooFarAhead) => ApiError::invalid(
            "deliver_at_ms",
            format!("it is more than {DELAY_MS_MAX} ms ahead, which is 100 years"),
        ),
        ChangeScheduledOutcome::Rejected(ScheduleRejection::BoundaryGone)
        | ChangeScheduledOutcome::Cancelled
        | ChangeScheduledOutcome::Moved(_)
        | ChangeScheduledOutcome::Postponed => {
            ApiError::Internal { what: "match a response to a change of the schedule".to_owned() }
        }
    }
}
