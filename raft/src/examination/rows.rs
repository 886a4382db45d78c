//! Checks that the rows of a database agree with each other and with the log.
//!
//! A write that the disk has lost leaves an old page with right checksums. Only contradictions show it.

use std::{ops::ControlFlow, path::Path};

use tidemark_state_machine::{
    Boundary, BoundaryState, Fault, WriteId, audit,
    command::{AppendBatch, AppendRequest, Due},
    conditional::is_pending,
    counters::counters,
    first_format::is_first_format,
    outcome::WrittenEvents,
    read,
};
use tidemark_storage::{
    Direction, EventKey, Snapshot,
    error::{Damage, Error},
    tables,
};

/// A view of the database in `dir`. A contradiction is reported as damage there.
pub(super) struct Rows<'a> {
    pub(super) view: &'a dyn Snapshot,
    pub(super) dir: &'a Path,
}

impl Rows<'_> {
    /// Counts the events of each boundary, and compares that with its counters.
    pub(super) fn check_counters(&self) -> Result<(), Fault> {
        if is_first_format(self.view)? {
            return Ok(());
        }
        let boundaries = read::boundaries(self.view, None, usize::MAX)?.boundaries;
        // The counters of a deleted boundary go before its events do.
        let mut active = boundaries.iter().filter(|boundary| boundary.state == BoundaryState::Active);
        active.try_for_each(|boundary| self.count(boundary))
    }

    fn count(&self, boundary: &Boundary) -> Result<(), Fault> {
        let (mut events, mut bytes, mut newest) = (0, 0, 0);
        self.view.copy(&tables::boundary_range(tables::EVENTS, boundary.hash()), &mut |key, value| {
            events += 1;
            bytes += value.len() as u64;
            newest = tables::parse_event_key(key).map_or(u64::MAX, |key| key.event_id.get()).max(newest);
            ControlFlow::Continue(())
        })?;
        // Conditional events count while they are pending.
        for row in self.view.rows(
            &tables::boundary_range(tables::CONDITIONAL_EVENTS, boundary.hash()),
            Direction::Ascending,
        )? {
            let (key, value) = row?;
            if is_pending(&key, &value)? {
                events += 1;
                bytes += value.len() as u64;
            }
        }
        let (name, kept) = (&boundary.definition.name, counters(self.view, boundary.hash())?);
        if (events, bytes) != (kept.events, kept.bytes) {
            return Err(self.damage(format!(
                "the boundary {name} holds {events} events of {bytes} bytes, but its counters say {} of {}",
                kept.events, kept.bytes
            )));
        }
        let last = read::last_event_id(self.view)?.get();
        if newest > last {
            return Err(self.damage(format!(
                "the boundary {name} holds event {newest}, but the last event id is {last}"
            )));
        }
        Ok(())
    }

    /// Looks for the rows that go with each event and each idempotency key.
    pub(super) fn check_references(&self) -> Result<(), Fault> {
        audit::first_lost(self.view)?.map_or(Ok(()), |lost| Err(self.damage(lost.to_string())))
    }

    /// Reads the index entries, which no digest covers, so that the engine checks their checksums.
    pub(super) fn check_index_entries(&self) -> Result<(), Fault> {
        let entries = tables::table_range(tables::INDEX_ENTRIES);
        Ok(self.view.scan(&entries, Direction::Ascending, &mut |_, _| ControlFlow::Continue(()))?)
    }

    /// Looks for what the applied entry `index` must have left.
    pub(super) fn check_batch(&self, index: u64, batch: &AppendBatch) -> Result<(), Fault> {
        let takes_ids = batch.requests.iter().any(|request| !request.events.is_empty());
        if takes_ids && read::last_event_id(self.view)? < batch.first_event_id {
            return Err(
                self.damage(format!("the last event id is older than entry {index}, which is applied"))
            );
        }
        let mut first_id = batch.first_event_id.position_part();
        for request in &batch.requests {
            if let Some((name, what)) = self.lacks(request, first_id)? {
                return Err(self.damage(format!(
                    "the boundary {name} lacks {what} that entry {index} of the log appended"
                )));
            }
            first_id = first_id.saturating_add_unsigned(request.events.len() as u64);
        }
        Ok(())
    }

    /// The name of the boundary and what it lacks without a reason, if the save was accepted. The log does not say which saves
    /// were accepted; their idempotency rows do.
    fn lacks(&self, request: &AppendRequest, first_id: i64) -> Result<Option<(String, &'static str)>, Fault> {
        if let Some(idempotency) = &request.idempotency
            && let Some(boundary) = read::boundary(self.view, request.boundary)?
            && boundary.state == BoundaryState::Active
            && boundary.incarnation <= request.incarnation
            && let Some(save) = read::recorded_save(self.view, request.boundary, idempotency.key_hash)?
            && (save.written.first.prepare_position, save.request_digest)
                == (first_id, idempotency.request_digest)
        {
            return Ok(self
                .lacking_row(request, &boundary, save.written)?
                .map(|what| (boundary.definition.name, what)));
        }
        Ok(None)
    }

    fn lacking_row(
        &self,
        request: &AppendRequest,
        boundary: &Boundary,
        written: WrittenEvents,
    ) -> Result<Option<&'static str>, Fault> {
        if let Some(tracking) = &request.tracking
            && read::tracked_position(self.view, request.boundary, &tracking.source)?
                < Some(tracking.position)
        {
            return Ok(Some("the position of a tracked source"));
        }
        let is_lasting =
            request.events.last().is_some_and(|event| event.due == Due::Now && event.ttl_ms.is_none());
        if !is_lasting || written.last <= boundary.removed_to {
            return Ok(None);
        }
        if self.view.get(&tables::event_key(&EventKey::at(request.boundary, written.last)))?.is_none() {
            return Ok(Some("an event"));
        }
        let write_id = WriteId::new(EventKey::at(request.boundary, written.first));
        let lacks_context = request.context.is_some()
            && written.first > boundary.removed_to
            && read::write_context(self.view, &write_id)?.is_none();
        Ok(lacks_context.then_some("a write context"))
    }

    pub(super) fn damage(&self, what: String) -> Fault {
        let damage = Damage::Structure("database");
        Error::Corruption { damage, path: self.dir.to_owned(), source: Some(what.into()) }.into()
    }
}
