//! Answers verdicts on events that are no longer open. The answer comes from the state, because such an event may be parked
//! or replayed, and is not done then.

use tidemark_proto::{ApiError, v1::SettleResult};
use tidemark_state_machine::{
    Fault,
    consumer_group::{self, Unfinished},
};
use tidemark_storage::Position;

use super::Dispatcher;
use crate::{consumer_groups::fetch::living, convert::errors};

/// Verdicts that one read answers.
const CHECKED_MAX: usize = 256;

/// A verdict that has changed nothing.
pub(super) struct Late {
    pub(super) position: Position,
    /// It asked for the event to be parked.
    pub(super) parks: bool,
    /// The request, and the place in its answer.
    pub(super) asked_by: (u64, usize),
}

/// Verdicts with what the state says of their events; nothing if the group is gone.
pub(super) type Checked = Result<Option<Vec<(Late, Option<Unfinished>)>>, Fault>;

impl Dispatcher {
    pub(super) fn start_checking(&mut self) {
        if self.check.is_some() || self.late.is_empty() {
            return;
        }
        let batch: Vec<_> = self.late.drain(..self.late.len().min(CHECKED_MAX)).collect();
        let (db, environment) = (self.shared.raft.database(), self.shared.environment.clone());
        let (life, incarnation) = (self.group.life.clone(), self.incarnation);
        let check = move || -> Checked {
            let snapshot = db.snapshot()?;
            if living(&*snapshot, &life, incarnation)?.is_none() {
                return Ok(None);
            }
            let read = |late: Late| {
                consumer_group::unfinished(&*snapshot, &life, late.position).map(|state| (late, state))
            };
            batch.into_iter().map(read).collect::<Result<_, _>>().map(Some)
        };
        self.check = Some(Box::pin(async move { environment.blocking(check).await }));
    }

    pub(super) fn checked(&mut self, checked: Checked) -> Result<(), ApiError> {
        let checked = checked.map_err(|fault| errors::fault(&fault))?.ok_or_else(|| self.gone())?;
        for (Late { parks, asked_by: (request, index), .. }, state) in checked {
            let result = match state {
                Some(Unfinished::Parked) if !parks => SettleResult::Parked,
                Some(Unfinished::Retrying) => SettleResult::Stale,
                Some(Unfinished::Parked) | None => SettleResult::Done,
            };
            self.answer(request, index, result);
        }
        Ok(())
    }
}
