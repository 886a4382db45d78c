//! A naive reference of the state machine: lists, searched from end to end, without keys, rows or caches.

use tidemark_state_machine::{
    AppendOutcome, AppendRejection, Boundary, BoundaryState, ChangeScheduledOutcome, Command, Outcome,
    ScheduleRejection,
    command::{AppendRequest, ChangeScheduled, Due, ScheduledEvent},
    outcome::{DELAY_MS_MAX, WrittenEvents},
};
use tidemark_storage::{BoundaryHash, EventId, Position};

use crate::fixture::Install;

#[derive(Clone, Debug, PartialEq)]
pub struct RefEvent {
    pub boundary: BoundaryHash,
    pub bucket: u64,
    pub event_id: u64,
    pub appended_at_ms: u64,
    pub happened_at_ms: u64,
    pub expires_at_ms: Option<u64>,
    pub first_of_save: Position,
    pub stored: bytes::Bytes,
    /// It has a row in the schedule.
    pub is_in_schedule: bool,
}

impl RefEvent {
    pub fn position(&self) -> Position {
        Position { commit_position: self.bucket as i64, prepare_position: self.event_id as i64 }
    }
}

#[derive(Clone, Debug)]
pub struct RefSave {
    pub boundary: BoundaryHash,
    pub key_hash: [u8; 16],
    pub request_digest: [u8; 32],
    pub written: WrittenEvents,
    pub expires_at_ms: u64,
}

#[derive(Clone, Debug, Default)]
pub struct Reference {
    pub clock_ms: u64,
    pub last_id: u64,
    pub boundaries: Vec<Boundary>,
    pub events: Vec<RefEvent>,
    pub saves: Vec<RefSave>,
}

impl Reference {
    pub fn install(&mut self, install: &Install) {
        self.clock_ms = self.clock_ms.max(install.time_ms);
        self.last_id = install.event_id.get();
        self.boundaries.push(Boundary::new(
            install.definition.clone(),
            install.event_id,
            self.clock_ms,
            BoundaryState::Active,
        ));
    }

    pub fn apply(&mut self, command: &Command) -> Outcome {
        match command {
            Command::Tick(tick) => {
                self.clock_ms = self.clock_ms.max(tick.time_ms);
                Outcome::Ticked { clock_ms: self.clock_ms }
            }
            Command::ChangeScheduled(change) => {
                self.clock_ms = self.clock_ms.max(change.time_ms);
                Outcome::ChangeScheduled(self.change(change))
            }
            Command::Sweep(sweep) => {
                self.clock_ms = self.clock_ms.max(sweep.time_ms);
                let now_ms = self.clock_ms;
                self.events.retain(|event| event.expires_at_ms.is_none_or(|at| at > now_ms));
                self.events
                    .iter_mut()
                    .for_each(|event| event.is_in_schedule &= event.happened_at_ms > now_ms);
                Outcome::Swept { more: false }
            }
            Command::Digest(digest) => Outcome::Digest { digest_id: digest.digest_id },
            Command::CreateBoundary(_)
            | Command::Bootstrap(_)
            | Command::EraseBoundary(_)
            | Command::CreateIndex(_)
            | Command::DropIndex(_)
            | Command::AcquireLease(_)
            | Command::RenewLeases(_)
            | Command::ReleaseLease(_)
            | Command::CommitPositions(_)
            | Command::CreateGroup(_)
            | Command::DeleteGroup(_)
            | Command::Settle(_)
            | Command::ChangeGroups(_)
            | Command::AdvanceFloors(_)
            | Command::ReplayParked(_)
            | Command::PurgeParked(_)
            | Command::RemoveSettled(_)
            | Command::ResolveConditional(_)
            | Command::GiveNodeIds(_)
            | Command::RaiseFeatureLevel(_)
            | Command::SetClusterNonce(_)
            | Command::ImportRows(_) => panic!("not in these histories"),
            Command::AppendBatch(batch) => {
                self.clock_ms = self.clock_ms.max(batch.time_ms);
                if batch.first_event_id.get() <= self.last_id {
                    return self.stale();
                }
                let mut next = batch.first_event_id.get();
                let mut outcomes = Vec::new();
                for request in &batch.requests {
                    outcomes.push(self.append(request, next));
                    for _ in &request.events {
                        self.last_id = next;
                        next += 1;
                    }
                }
                Outcome::AppendBatch(outcomes)
            }
        }
    }

    /// The positions that a reader of the boundary can see, ascending.
    pub fn visible(&self, boundary: &Boundary) -> Vec<Position> {
        let bucket = self.clock_ms / boundary.definition.time_bucket_ms;
        let mut visible: Vec<Position> = self
            .events
            .iter()
            .filter(|event| event.boundary == boundary.hash())
            .filter(|event| event.bucket <= bucket && event.expires_at_ms.is_none_or(|at| at > self.clock_ms))
            .map(RefEvent::position)
            .collect();
        visible.sort();
        visible
    }

    /// The save that a key stands for now.
    pub fn save(&self, boundary: BoundaryHash, key_hash: [u8; 16]) -> Option<&RefSave> {
        self.saves.iter().find(|save| {
            save.boundary == boundary && save.key_hash == key_hash && save.expires_at_ms > self.clock_ms
        })
    }

    fn stale(&self) -> Outcome {
        Outcome::StaleBatch { last_id: EventId::new(self.last_id).expect("in range") }
    }

    fn append(&mut self, request: &AppendRequest, first_id: u64) -> AppendOutcome {
        let Some(boundary) = self.boundaries.iter().find(|known| known.hash() == request.boundary).cloned()
        else {
            return AppendOutcome::Rejected(AppendRejection::BoundaryUnknown);
        };
        if boundary.incarnation != request.incarnation {
            let incarnation = boundary.incarnation;
            return AppendOutcome::Rejected(AppendRejection::BoundaryRecreated { incarnation });
        }
        if request.events.is_empty() {
            return AppendOutcome::Rejected(AppendRejection::NoEvents);
        }
        if let Some(idempotency) = &request.idempotency
            && let Some(save) = self.save(request.boundary, idempotency.key_hash)
        {
            return if save.request_digest == idempotency.request_digest {
                AppendOutcome::AlreadyApplied(save.written)
            } else {
                AppendOutcome::Rejected(AppendRejection::IdempotencyKeyReused)
            };
        }
        let mut placed = Vec::new();
        for (index, event) in request.events.iter().enumerate() {
            let Some((bucket, happened_at_ms)) = self.place(event.due, boundary.definition.time_bucket_ms)
            else {
                let event_index = index as u32;
                return AppendOutcome::Rejected(AppendRejection::DueTooFarAhead { event_index });
            };
            placed.push(RefEvent {
                boundary: request.boundary,
                bucket,
                event_id: first_id + index as u64,
                appended_at_ms: self.clock_ms,
                happened_at_ms,
                expires_at_ms: event.ttl_ms.map(|ttl| happened_at_ms + ttl.get()),
                first_of_save: Position::START,
                stored: event.stored.clone(),
                is_in_schedule: happened_at_ms > self.clock_ms,
            });
        }
        let first = placed[0].position();
        placed.iter_mut().for_each(|event| event.first_of_save = first);
        let written = WrittenEvents { first, last: placed[placed.len() - 1].position() };
        self.events.extend(placed);
        if let Some(idempotency) = &request.idempotency {
            self.saves
                .retain(|save| save.boundary != request.boundary || save.key_hash != idempotency.key_hash);
            self.saves.push(RefSave {
                boundary: request.boundary,
                key_hash: idempotency.key_hash,
                request_digest: idempotency.request_digest,
                written,
                expires_at_ms: self.clock_ms + boundary.definition.idempotency_retention_ms,
            });
        }
        AppendOutcome::Written(written)
    }

    fn change(&mut self, change: &ChangeScheduled) -> ChangeScheduledOutcome {
        let is_it =
            |known: &&Boundary| known.hash() == change.boundary && known.incarnation == change.incarnation;
        let Some(boundary) = self.boundaries.iter().find(is_it) else {
            return ChangeScheduledOutcome::Rejected(ScheduleRejection::BoundaryGone);
        };
        let width = boundary.definition.time_bucket_ms;
        let ScheduledEvent::At(position) = change.event else { panic!("not in these histories") };
        let is_asked_for =
            |event: &RefEvent| event.boundary == change.boundary && event.position() == position;
        let Some(at) = self.events.iter().position(is_asked_for) else {
            return ChangeScheduledOutcome::Rejected(ScheduleRejection::NotFound);
        };
        if self.events[at].bucket <= self.clock_ms / width {
            return ChangeScheduledOutcome::Rejected(ScheduleRejection::Happened);
        }
        let Some(deliver_at_ms) = change.deliver_at_ms else {
            self.events.remove(at);
            return ChangeScheduledOutcome::Cancelled;
        };
        if deliver_at_ms > self.clock_ms + DELAY_MS_MAX {
            return ChangeScheduledOutcome::Rejected(ScheduleRejection::TooFarAhead);
        }
        let event = &mut self.events[at];
        let ttl_ms = event.expires_at_ms.map(|expires_at_ms| expires_at_ms - event.happened_at_ms);
        event.bucket = deliver_at_ms.div_ceil(width).max(self.clock_ms / width + 1);
        event.happened_at_ms = event.bucket * width;
        event.expires_at_ms = ttl_ms.map(|ttl_ms| event.happened_at_ms + ttl_ms);
        ChangeScheduledOutcome::Moved(event.position())
    }

    /// Bucket and moment of happening; `None` if that is too far ahead.
    fn place(&self, due: Due, width: u64) -> Option<(u64, u64)> {
        let fires_at_ms = match due {
            Due::Now => self.clock_ms,
            Due::After { delay_ms } => self.clock_ms.checked_add(delay_ms)?,
            Due::At { time_ms } => time_ms,
        };
        if fires_at_ms <= self.clock_ms {
            return Some((self.clock_ms / width, self.clock_ms));
        }
        if fires_at_ms > self.clock_ms + DELAY_MS_MAX {
            return None;
        }
        let rounded_up = fires_at_ms / width + u64::from(!fires_at_ms.is_multiple_of(width));
        Some((rounded_up, rounded_up * width))
    }
}
