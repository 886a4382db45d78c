//! Positions that the replicated clock has not reached. A save that ends with a scheduled event returns one.

use tidemark_proto::ApiError;
use tidemark_storage::{EventId, Position};
use tokio::time::Instant;

use super::StateReader;
use crate::convert::errors;

impl StateReader {
    /// Refuses to start after a lost position, or after an event that has not happened: everything until then would be skipped. A
    /// position that only names a time, with an id that no event has, is taken as meant.
    pub(crate) async fn check_start(
        &self,
        name: &str,
        after: Position,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        self.check_survived(name, after, deadline).await?;
        // The clock of an idle cluster stands still, but new events get the present time.
        let is_ahead = || !self.is_reached(name, after, self.applied_clock_ms().max(self.clock().wall_ms()));
        if after.prepare_position == 0 || !is_ahead() {
            return Ok(());
        }
        self.raft.read_barrier(deadline).await.map_err(errors::barrier)?;
        if is_ahead() && after.prepare_position.unsigned_abs() <= self.raft.progress().borrow().last_event_id
        {
            let why = format!(
                "{after} is the position of a scheduled event that has not happened, so all events until then would be skipped: \
                 start after the head_position of a read instead"
            );
            return Err(ApiError::invalid("after_position", why));
        }
        Ok(())
    }

    /// Waits for the tick that lets the event at `position` happen, if another node may have applied it.
    pub(super) async fn await_tick(
        &self,
        name: &str,
        position: Position,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        if !self.is_reached(name, position, self.applied_clock_ms())
            && self.is_reached(name, position, self.clock().wall_ms())
        {
            Box::pin(self.raft.read_barrier(deadline)).await.map_err(errors::barrier)?;
        }
        Ok(())
    }

    fn applied_clock_ms(&self) -> u64 {
        self.raft.progress().borrow().clock_ms
    }

    fn is_reached(&self, name: &str, position: Position, time_ms: u64) -> bool {
        self.catalog
            .get(name)
            .is_none_or(|boundary| position <= Position::new(boundary.clock_bucket(time_ms), EventId::MAX))
    }
}
