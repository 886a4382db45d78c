//! The value by which a group orders an event, under whichever name of the field the event has.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use tidemark_state_machine::{Boundary, Event, Fault, catalog::schemas, query::fields::Fields};
use tidemark_storage::{Position, Read};

use crate::{consumer_groups::deliveries::Key, schemas::renames};

pub(in crate::consumer_groups) struct Order {
    field: String,
    others: Mutex<OtherNames>,
}

#[derive(Default)]
struct OtherNames {
    /// The latest change of the boundary.
    as_of: Option<Position>,
    /// Withdrawn names stay, because a dispatcher finds the events that it has skipped by their key.
    by_type: BTreeMap<String, BTreeSet<String>>,
}

impl Order {
    pub(in crate::consumer_groups) fn by(field: &str) -> Self {
        Self { field: field.to_owned(), others: Mutex::default() }
    }

    pub(super) fn follow_renames(
        &self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
    ) -> Result<(), Fault> {
        let mut others = self.others.lock();
        if others.as_of != Some(boundary.changed_at) {
            let found = renames::of(&schemas::read(source, boundary.hash())?).other_names(&self.field);
            if found.is_err() {
                tracing::warn!(
                    boundary = boundary.definition.name,
                    "the field that orders a group has too many other names to follow"
                );
            }
            for (event_type, names) in found.unwrap_or_default() {
                others.by_type.entry(event_type).or_default().extend(names);
            }
            others.as_of = Some(boundary.changed_at);
        }
        Ok(())
    }

    /// Values can have any length; a digest stands for them. Events without a value are in no order.
    pub(super) fn key_of(&self, event: &Event) -> Option<Key> {
        let fields = Fields::of(event);
        let value = |name: &String| fields.get(name)?.identity();
        let identity = value(&self.field)
            .or_else(|| self.others.lock().by_type.get(&event.stored.event_type)?.iter().find_map(value))?;
        blake3::hash(identity.as_bytes()).as_bytes().first_chunk().copied()
    }
}
