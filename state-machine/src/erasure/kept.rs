//! Finds removed values in the places that an erasure does not change, and in what it would store itself.

use std::{collections::BTreeSet, ops::ControlFlow};

use aho_corasick::AhoCorasick;
use tidemark_proto::record::StoredEvent;
use tidemark_storage::{Snapshot, tables};

use super::{
    Field, PlanError, Request, Selection, covers,
    plan::{event_of, visit},
    report::{LISTED_MAX, shortened},
    scope::Scope,
    visit_newest,
};
use crate::{
    boundary::Boundary,
    catalog::schemas,
    command::Target,
    conditional,
    consumer_group::{self, GROUPS_MAX},
    fault::Fault,
    index::BoundaryIndexes,
    positions,
    query::{Query, Value, fields::STORE_PREFIX},
    read::Budget,
    stored_event::Event,
};

/// The kind of place that a write context is. Its name is that of the tag.
pub const KEPT_CONDITION: &str = "condition on";

/// The places that have a removed value, by kind and name.
pub(super) struct Kept {
    removed: AhoCorasick,
    pub(super) places: BTreeSet<(&'static str, String)>,
    /// Sentences about names that stay, and differ from an erased one only in case. Some decoders read them as that field.
    pub(super) other_cases: BTreeSet<String>,
}

impl Kept {
    pub(super) fn new(removed: AhoCorasick) -> Self {
        Self { removed, places: BTreeSet::new(), other_cases: BTreeSet::new() }
    }

    pub(super) fn add(&mut self, kind: &'static str, name: &str) {
        if self.places.len() < LISTED_MAX {
            self.places.insert((kind, format!("{name:.256}")));
        }
    }

    fn search(&mut self, kind: &'static str, name: &str, text: &str) {
        if self.removed.is_match(text) {
            self.add(kind, name);
        }
    }

    /// Among all that other people have saved, some longer word or number contains a value by chance.
    pub(super) fn search_words(&mut self, kind: &'static str, name: &str, text: &str) {
        if self.words(text).next().is_some() {
            self.add(kind, name);
        }
    }

    /// The removed values in `text` that are no part of a longer word.
    fn words<'t>(&self, text: &'t str) -> impl Iterator<Item = &'t str> {
        let found = self.removed.find_overlapping_iter(text);
        found.filter(|at| is_word(text, at.start(), at.end())).filter_map(|at| text.get(at.range()))
    }

    /// Returns the parts of the request that would store a removed value. A name may be a plain word that is a value, too, as in
    /// `{"contact": "email"}`; that is only reported.
    pub(super) fn search_request(&mut self, request: &Request) -> BTreeSet<&'static str> {
        let mut parts = BTreeSet::from_iter(self.words(&request.reference).next().map(|_| "reference"));
        let is_plain = |word: &str| word.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'_');
        let released =
            Vec::from_iter(request.release.iter().map(|name| Field { name: name.clone(), prefix: None }));
        let Selection { fields, all_except } = &request.selection;
        for (part, fields) in [("fields", fields), ("all_except", all_except), ("release", &released)] {
            for Field { name, prefix } in fields.iter().filter(|field| !field.name.starts_with(STORE_PREFIX))
            {
                let prefix = prefix.as_deref().unwrap_or_default();
                let words = Vec::from_iter(self.words(name).chain(self.words(prefix)));
                if words.iter().any(|word| !is_plain(word) || *word == prefix) {
                    parts.insert(part);
                }
                let mut asked = request.query.tags().map(|tag| &tag.value).filter(|value| !value.is_empty());
                let has = |value: &String| {
                    name.match_indices(value).any(|(at, _)| is_word(name, at, at + value.len()))
                };
                if !words.is_empty() || asked.any(has) {
                    self.add("erasure's own name", name);
                }
            }
        }
        parts
    }

    /// What stays of the matches.
    pub(super) fn search_matches(
        &mut self,
        view: &dyn Snapshot,
        boundary: &Boundary,
        scope: &Scope,
        matches: &BTreeSet<Target>,
    ) -> Result<(), Fault> {
        for target in matches {
            let Some(Event { mut stored, .. }) = event_of(view, boundary, target)? else { continue };
            self.search("type", &stored.event_type, &stored.event_type);
            self.search("trace state of", &stored.event_type, &String::from_utf8_lossy(&stored.trace));
            let selection = scope.selection(&stored.event_type);
            selection.erase(&mut stored, &mut |_, _| {});
            Selection::visit_all(stored, &mut |name, leaf, value| {
                visit_leaf(leaf, value, |text| self.search("field", name, text));
                selection.fields.iter().for_each(|field| self.compare_case(&field.name, leaf));
            });
        }
        Ok(())
    }

    fn compare_case(&mut self, erased: &str, kept: &str) {
        let Some(start) = kept.get(..erased.len()) else { return };
        let is_other_name = start != erased && covers(start, kept);
        if is_other_name
            && self.other_cases.len() < LISTED_MAX
            && start.to_lowercase() == erased.to_lowercase()
        {
            self.other_cases.insert(format!(
                "matching events keep {start:?}, which differs from {erased:?} only in case: add it to the fields if it is the same one"
            ));
        }
    }

    pub(super) fn search_names(&mut self, view: &dyn Snapshot, boundary: &Boundary) -> Result<(), Fault> {
        let (hash, definition) = (boundary.hash(), &boundary.definition);
        self.search_words("description of", &definition.name, &definition.description);
        let indexes = BoundaryIndexes::load(view, hash, boundary.incarnation)?;
        let groups = consumer_group::groups(view, hash, "", GROUPS_MAX)?.groups;
        let of_indexes = indexes
            .created()
            .iter()
            .map(|index| ("index", &index.definition.name, &index.definition.condition));
        let of_groups = groups.iter().map(|group| ("group", &group.life.name, &group.definition.query));
        for (kind, name, filter) in of_indexes.chain(of_groups) {
            let texts = filter.iter().flat_map(Query::tags).map(|tag| &tag.value).chain([name]);
            texts.for_each(|text| self.search(kind, name, text));
        }
        indexes.attributes().for_each(|(key, _)| self.search("attribute key", key, key));
        for known in schemas::read(view, hash)?.schemas {
            self.search_words("schema of", &known.event_type, &known.schema);
            // JSON may have a value in escapes.
            let schema = StoredEvent { data: known.schema.into(), ..StoredEvent::default() };
            visit_texts(schema, |_, text| self.search_words("schema of", &known.event_type, text));
        }
        for (reader, _) in positions::all_committed(view, hash)? {
            self.search("subscriber", reader.name(), reader.name());
        }
        let sources = tables::tracking_key(hash, "");
        view.copy(&tables::prefix_range(&sources), &mut |key, _| {
            let name = String::from_utf8_lossy(&key[sources.len()..]);
            self.search("source", &name, &name);
            ControlFlow::Continue(())
        })?;
        visit_newest(view, "", |row| {
            if row.name == definition.name {
                self.search_words("reference of erasure", &row.id, &row.reference);
            }
            Ok(ControlFlow::Continue(()))
        })
    }

    pub(super) fn has_values(&self) -> bool {
        self.removed.patterns_len() > 0
    }

    /// Reads all events again, because the values are known only after the first time.
    pub(super) fn search_other_events(
        &mut self,
        view: &dyn Snapshot,
        boundary: &Boundary,
        matches: &BTreeSet<Target>,
        budget: &mut dyn Budget,
    ) -> Result<(), PlanError> {
        for table in [tables::EVENTS, tables::CONDITIONAL_EVENTS] {
            visit((view, tables::boundary_range(table, boundary.hash())), budget, |key, value| {
                // JSON may have a value in escapes.
                if !self.removed.is_match(&value[..]) && !value.contains(&b'\\') {
                    return Ok(());
                }
                let (target, stored) = if table == tables::EVENTS {
                    let event = Event::decode(tables::parse_event_key(key).map_err(Fault::from)?, value)?;
                    (Target::Event(event.position()), event.stored)
                } else {
                    let Some(pending) = conditional::decode_pending(key, &value)? else { return Ok(()) };
                    (Target::Pending(pending.key.handle), pending.decode_stored()?)
                };
                if !matches.contains(&target) {
                    visit_texts(stored, |name, text| self.search_words("other events' field", name, text));
                }
                Ok(())
            })?;
        }
        Ok(())
    }
}

/// Visits keys, strings and numbers, each with the name at the root.
fn visit_texts(event: StoredEvent, mut visit: impl FnMut(&str, &str)) {
    Selection::visit_all(event, &mut |name, leaf, value| visit_leaf(leaf, value, |text| visit(name, text)));
}

/// Visits the full name of a value, and the value if it is a string or a number.
fn visit_leaf(leaf: &str, value: Value<'_>, mut visit: impl FnMut(&str)) {
    visit(shortened(leaf));
    if let Value::Text(text) | Value::Number(text) = value {
        visit(&text);
    }
}

fn is_word(text: &str, start: usize, end: usize) -> bool {
    let is_within = |at: usize| {
        let around = at.checked_sub(1).and_then(|before| text.as_bytes().get(before..=at));
        around.is_some_and(|both| both.iter().all(u8::is_ascii_alphanumeric))
    };
    !is_within(start) && !is_within(end)
}
