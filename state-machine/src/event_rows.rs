//! Writes and removes all rows of one event together: the event, its index entries, the boundary's counters, and
//! its schedule and expiry rows.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message;
use tidemark_storage::{
    Direction, EventId, EventKey, KeyRange, Position,
    metadata::encode_u64,
    tables::{self, Expiring},
};

use crate::{
    boundary::Boundary,
    fault::Fault,
    index::{
        entry::{self, Named, NewEntries},
        held,
    },
    query::LazyFields,
    scan::first_rows,
    seeded,
    state::State,
    stored_event::{Event, EventHeader},
};

impl State<'_> {
    /// Writes an event of an entry at `now_ms`. `together` takes the index entries of events whose ids are new, for
    /// [`write_entries`](Self::write_entries); those of an event that happens later are written at once in any case.
    pub(crate) fn write_event(
        &mut self,
        boundary: &Boundary,
        key: EventKey,
        value: Bytes,
        now_ms: u64,
        together: Option<&mut NewEntries>,
    ) -> Result<(), Fault> {
        let header = EventHeader::find_in(&value, &key)?;
        let is_scheduled = key.bucket > boundary.clock_bucket(now_ms);
        if is_scheduled {
            let due_ms = boundary.due_ms(key.bucket);
            self.put_schedule_row(due_ms, &key, value.len())?;
            self.cache.upcoming.note_due(due_ms);
        }
        if let Some(expires_at_ms) = header.expires_at_ms {
            self.overlay.put(tables::expiry_key(expires_at_ms, &Expiring::Event(key)), Bytes::new());
            self.cache.upcoming.note_expiry(expires_at_ms);
        }
        let is_new = together.is_some();
        let mut alone = NewEntries::default();
        let entries = together.filter(|_| !is_scheduled).unwrap_or(&mut alone);
        self.index(boundary, key, &value, &header, now_ms, entries)?;
        self.write_entries(alone);
        self.count(key.boundary, value.len(), is_scheduled)?;
        let physical =
            self.overlay.make(tables::PHYSICAL_KEY_LENGTH, |physical| tables::put_event_key(&key, physical));
        if is_new {
            self.overlay.put_new(physical, value);
        } else {
            self.overlay.put(physical, value);
        }
        Ok(())
    }

    /// From feature level 14 on, the row records the event's size: limits count only what has happened.
    pub(crate) fn put_schedule_row(
        &mut self,
        due_ms: u64,
        key: &EventKey,
        value_bytes: usize,
    ) -> Result<(), Fault> {
        let row = tables::schedule_key(due_ms, key);
        if self.has_retention() {
            self.counters_of(key.boundary)?.scheduled_bytes += value_bytes as u64;
            self.overlay.put(row, encode_u64(value_bytes as u64));
        } else {
            self.overlay.put(row, Bytes::new());
        }
        Ok(())
    }

    /// Writes the index entries of new events.
    pub(crate) fn write_entries(&mut self, entries: NewEntries) {
        entries.write(|key, value| self.overlay.put(key, value));
    }

    /// Adds an event that is about to be written to all indexes and to the window of its boundary. For most events
    /// only the type is needed, and nothing else is decoded.
    fn index(
        &mut self,
        boundary: &Boundary,
        key: EventKey,
        value: &Bytes,
        header: &EventHeader<'_>,
        now_ms: u64,
        entries: &mut NewEntries,
    ) -> Result<(), Fault> {
        let indexes = self.indexes(key.boundary, boundary.incarnation)?;
        let has_window = self.cache.windows.has(boundary);
        if let Some(event_type) = header.type_without_attributes()
            && indexes.has_only_type()
            && !has_window
        {
            self.cache.recent_values.add_type(key, event_type);
            entries.add(indexes.type_entry(event_type), key.position());
            return Ok(());
        }
        // A window keeps the event, and must not keep the shared buffer alive with it.
        let event = if has_window {
            Event::decode(key, Bytes::copy_from_slice(value))?
        } else {
            Event::decode_into(std::mem::take(&mut self.spare_event), key, value.clone())?
        };
        let mut fields = LazyFields::of(&event);
        self.index_fields(boundary, (&event, value), &mut fields, now_ms, entries)?;
        if let Some(known_values) = self.cache.windows.known_values(boundary, &mut fields) {
            // Before the row is there, or a window that looks for what came due would find it twice.
            self.cache.windows.add(&self.overlay, boundary, event, known_values, now_ms)?;
        } else {
            self.spare_event = event.stored;
        }
        Ok(())
    }

    /// Stores `after`, which has other fields than `before` and the same place and times.
    pub(crate) fn replace_event(
        &mut self,
        boundary: &Boundary,
        (before, value_bytes): (&Event, usize),
        after: &Event,
    ) -> Result<(), Fault> {
        let (key, value) = (after.key, Bytes::from(after.stored.encode_to_vec()));
        let schedule_row = tables::schedule_key(boundary.due_ms(key.bucket), &key);
        let has_size =
            after.is_scheduled() && self.overlay.get(&schedule_row)?.is_some_and(|size| !size.is_empty());
        if has_size {
            self.overlay.put(schedule_row, encode_u64(value.len() as u64));
        }
        self.recount(key.boundary, (value_bytes, value.len()), has_size)?;
        self.overlay.put(tables::event_key(&key), value.clone());

        let indexes = self.indexes(key.boundary, boundary.incarnation)?;
        let [mut old, mut new] =
            [before, after].map(|event| indexes.entries(&mut LazyFields::of(event), |_| true));
        for (prefix, multiplicity) in new.multiple.drain(..) {
            self.note_multiplicity(key.boundary, prefix, multiplicity)?;
        }
        // Also an entry whose key stays has a copy of what the event was. All old rows go before the new ones come.
        let old_entries = held::take_entries(&indexes, &mut old);
        let new_rows = held::take_rows(&indexes, &mut new, &value);
        if !seeded!(ErasureKeepsCopy) {
            for beginning in old_entries {
                self.overlay.delete(entry::key(&beginning, key.position()));
            }
            for (beginning, value) in new_rows {
                self.overlay.put(entry::key(&beginning, key.position()), value);
            }
        }
        let [old, new] = [old, new].map(|entries| BTreeSet::from_iter(entries.beginnings()));
        for beginning in old.symmetric_difference(&new) {
            if !seeded!(EntryHandedToErased) {
                self.split_rows_over(key, beginning)?;
            }
            if new.contains(beginning) {
                self.overlay.put(entry::key(beginning, key.position()), Bytes::new());
            } else {
                self.remove_entry(key, beginning)?;
            }
        }
        Ok(())
    }

    /// Gives each event of a shared index row that spans `key` a row of its own. A backfill may have put others in between.
    fn split_rows_over(&mut self, key: EventKey, beginning: &[u8]) -> Result<(), Fault> {
        let own = entry::key(beginning, key.position());
        let range =
            KeyRange::new(own.clone(), entry::key(beginning, Position::new(key.bucket, EventId::MAX)));
        let rows =
            first_rows(&self.overlay, &range, Direction::Ascending, (entry::ROW_EVENTS_MAX, usize::MAX))?;
        for (row, others) in
            rows.into_iter().filter(|(row, others)| row.len() == own.len() && !others.is_empty())
        {
            let named: Vec<_> = Named::of(&row, others).collect::<Result<_, _>>()?;
            if named.last().is_some_and(|first| *first > key.position()) {
                break;
            }
            for position in named {
                if self.overlay.get(&tables::event_key(&EventKey::at(key.boundary, position)))?.is_some() {
                    self.overlay.put(entry::key(beginning, position), Bytes::new());
                }
            }
        }
        Ok(())
    }

    /// Removes an event for good. The caller gives the size of its value.
    pub(crate) fn remove_event(
        &mut self,
        boundary: &Boundary,
        event: &Event,
        value_bytes: usize,
    ) -> Result<(), Fault> {
        self.gone.add(event.key.boundary, event.write_id()?.first_event().event_id);
        self.remove_rows(boundary, event, value_bytes)
    }

    /// Removes the rows of an event, which may be written again at another position.
    pub(crate) fn remove_rows(
        &mut self,
        boundary: &Boundary,
        event: &Event,
        value_bytes: usize,
    ) -> Result<(), Fault> {
        let key = event.key;
        self.uncount(key.boundary, value_bytes)?;
        if event.is_scheduled() {
            let row = tables::schedule_key(boundary.due_ms(key.bucket), &key);
            // It goes soon after the event has happened.
            if let Some(size) = self.overlay.get(&row)? {
                self.uncount_scheduled(key.boundary, &size)?;
                self.overlay.delete(row);
            }
        }
        if let Some(expires_at_ms) = event.stored.expires_at_ms {
            self.overlay.delete(tables::expiry_key(expires_at_ms, &Expiring::Event(key)));
        }
        let indexes = self.indexes(key.boundary, boundary.incarnation)?;
        self.overlay.delete(tables::event_key(&key));
        let mut entries = indexes.entries(&mut LazyFields::of(event), |_| true);
        // These rows are not shared, so they need not be read.
        for beginning in held::take_entries(&indexes, &mut entries) {
            if !seeded!(CopyOutlivesEvent) {
                self.overlay.delete(entry::key(&beginning, key.position()));
            }
        }
        for beginning in entries.beginnings() {
            if key.position() <= boundary.removed_to {
                // A shared row names only earlier events, and all of them are gone.
                self.overlay.delete(entry::key(&beginning, key.position()));
            } else {
                self.remove_entry(key, &beginning)?;
            }
        }
        Ok(())
    }

    /// Removes the index entry of an event that is gone.
    fn remove_entry(&mut self, key: EventKey, beginning: &[u8]) -> Result<(), Fault> {
        let physical = entry::key(beginning, key.position());
        // A shared row of another event may name it and is removed with that event; a search that finds the entry
        // checks that the event exists. Also, an index that is being built may not have the entry yet.
        let Some(others) = self.overlay.get(&physical)? else { return Ok(()) };
        self.overlay.delete(physical.clone());
        let mut named = Named::of(&physical, others);
        named.next().transpose()?;
        while let Some(position) = named.next().transpose()? {
            if self.overlay.get(&tables::event_key(&EventKey::at(key.boundary, position)))?.is_some() {
                // A backfill may have given it a row of its own, and so all events before it.
                let row = entry::key(beginning, position);
                if self.overlay.get(&row)?.is_none() {
                    self.overlay.put(row, named.into_others());
                }
                break;
            }
        }
        Ok(())
    }
}
