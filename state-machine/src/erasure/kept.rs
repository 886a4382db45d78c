//! Finds removed values in the places that an erasure does not change.

use std::{collections::BTreeSet, ops::ControlFlow};

use aho_corasick::AhoCorasick;
use tidemark_storage::{
    EventKey, Snapshot,
    tables::{self, ConditionalKey},
};

use super::{
    Field, ID, Selection,
    report::{LISTED_MAX, shortened},
};
use crate::{
    boundary::Boundary,
    command::Target,
    conditional,
    consumer_group::{self, GROUPS_MAX},
    fault::Fault,
    index::BoundaryIndexes,
    positions,
    query::{Query, Value},
    stored_event::Event,
};

/// The kind and the name of each place in which `removed` finds something.
pub(super) fn places(
    view: &dyn Snapshot,
    boundary: &Boundary,
    selection: &Selection,
    matches: &BTreeSet<Target>,
    removed: &AhoCorasick,
) -> Result<BTreeSet<(&'static str, String)>, Fault> {
    let (hash, mut places) = (boundary.hash(), BTreeSet::new());
    let mut search = |kind: &'static str, name: &str, text: &str| {
        if places.len() < LISTED_MAX && removed.is_match(text) {
            places.insert((kind, format!("{name:.256}")));
        }
    };
    let id = vec![Field { name: ID.to_owned(), prefix: None }];
    let everything = Selection { fields: id.clone(), all_except: id };
    for target in matches {
        let Some(Event { mut stored, .. }) = event_of(view, boundary, target)? else { continue };
        search("type", &stored.event_type, &stored.event_type);
        selection.erase(&mut stored, &mut |_, _| {});
        everything.erase(&mut stored, &mut |name, part| {
            part.visit_values(name, &mut |leaf, value| {
                search("field", name, shortened(leaf));
                if let Value::Text(text) | Value::Number(text) = value {
                    search("field", name, &text);
                }
            });
        });
    }

    let indexes = BoundaryIndexes::load(view, hash, boundary.incarnation)?;
    let groups = consumer_group::groups(view, hash, "", GROUPS_MAX)?.groups;
    let of_indexes =
        indexes.created().iter().map(|index| ("index", &index.definition.name, &index.definition.condition));
    let of_groups = groups.iter().map(|group| ("group", &group.life.name, &group.definition.query));
    for (kind, name, filter) in of_indexes.chain(of_groups) {
        filter
            .iter()
            .flat_map(Query::tags)
            .map(|tag| &tag.value)
            .chain([name])
            .for_each(|text| search(kind, name, text));
    }
    indexes.attributes().for_each(|(key, _)| search("attribute key", key, key));
    for (reader, _) in positions::all_committed(view, hash)? {
        search("subscriber", reader.name(), reader.name());
    }
    let sources = tables::tracking_key(hash, "");
    view.copy(&tables::prefix_range(&sources), &mut |key, _| {
        let name = String::from_utf8_lossy(&key[sources.len()..]);
        search("source", &name, &name);
        ControlFlow::Continue(())
    })?;
    Ok(places)
}

fn event_of(view: &dyn Snapshot, boundary: &Boundary, target: &Target) -> Result<Option<Event>, Fault> {
    match *target {
        Target::Event(position) => {
            Ok(Event::read(view, EventKey::at(boundary.hash(), position))?.map(|(event, _)| event))
        }
        Target::Pending(handle) => {
            let pending = conditional::pending(view, &ConditionalKey { boundary: boundary.hash(), handle })?;
            pending.map(|(event, _)| event.to_event(boundary)).transpose()
        }
        Target::Context { .. } | Target::Parked { .. } | Target::Dropped { .. } => Ok(None),
    }
}
