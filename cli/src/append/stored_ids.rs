//! Finds the events of a file that the boundary had before the import began, by their own ids.
//!
//! An id is a label that need not be unique, so type and data must agree, too. Of an erased event only the type can.

use std::collections::{BTreeMap, HashSet};

use blake3::{Hash, Hasher};
use serde_json::value::RawValue;
use tidemark_client::Error;
use tidemark_proto::v1::{
    Criterion, Direction, Event, EventToSave, GetEventsRequest, Index, IndexState, Position, Query, Tag,
};
use tidemark_state_machine::query::Value;

use super::{
    ImportOptions,
    destination::{Destination, patiently},
    identity::digest_of,
    input::line::compact,
};
use crate::output::event_lines::is_json;

const ID_FIELD: &str = "__eventId";

/// Without an index, this many of the newest events are read, or this many bytes of them: less than a second.
const NEWEST_EVENTS_MAX: u64 = 100_000;
const NEWEST_BYTES_MAX: usize = 64 << 20;

/// Ids in one query, and events in one page.
const IDS_PER_QUERY: usize = 100;
const PAGE: u32 = 1_000;

/// Deeper JSON is compared as it is written, because each level is parsed once more.
const LEVELS_MAX: usize = 32;

/// What the boundary has under the id of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stored {
    /// No event, as far as was searched.
    Nothing,
    /// This event.
    Same,
    /// Only events with another type or other data.
    Other,
}

/// The ids of one boundary.
pub struct StoredIds {
    /// The newest event before the import, if an index finds the ids up to it.
    indexed_to: Option<Position>,
    ids: HashSet<Hash>,
    events: HashSet<Hash>,
    /// The number of events that were read, if there are older ones.
    pub searched_only: Option<u64>,
}

impl StoredIds {
    /// Must be called before the import saves an event with an id.
    pub async fn load(destination: &dyn Destination, options: &ImportOptions) -> Result<Self, Error> {
        let mut stored =
            Self { indexed_to: None, ids: HashSet::new(), events: HashSet::new(), searched_only: None };
        let indexes = patiently(options.patience, || destination.indexes(&options.boundary)).await.0?;
        let mut request = newest_first(options);
        if indexes.iter().any(finds_ids) {
            request.count = 1;
            while stored.indexed_to.is_none()
                && let Some(events) = next_page(destination, options, &mut request).await?
            {
                stored.indexed_to = events.first().and_then(|event| event.position);
            }
            return Ok(stored);
        }
        let (mut read, mut bytes) = (0, 0);
        while let Some(events) = next_page(destination, options, &mut request).await? {
            read += events.len() as u64;
            bytes += events.iter().map(|event| event.data.len() + event.metadata.len()).sum::<usize>();
            stored.add(&events);
            if request.count > 0 && (read >= NEWEST_EVENTS_MAX || bytes >= NEWEST_BYTES_MAX) {
                stored.searched_only = Some(read);
                break;
            }
        }
        Ok(stored)
    }

    /// One answer for each of `events`.
    pub async fn find(
        &mut self,
        destination: &dyn Destination,
        options: &ImportOptions,
        events: &[EventToSave],
    ) -> Result<Vec<Stored>, Error> {
        if let Some(newest) = self.indexed_to {
            self.ids.clear();
            self.events.clear();
            let ids: Vec<&str> =
                events.iter().map(|event| event.event_id.as_str()).filter(|id| !id.is_empty()).collect();
            for ids in ids.chunks(IDS_PER_QUERY) {
                let criteria = ids.iter().map(|id| Criterion { tags: vec![Tag::new(ID_FIELD, "eq", *id)] });
                let mut request = GetEventsRequest {
                    query: Some(criteria.collect::<Query>()),
                    from_position: Some(newest),
                    ..newest_first(options)
                };
                while let Some(found) = next_page(destination, options, &mut request).await? {
                    self.add(&found);
                }
            }
        }
        let stored = |event: &EventToSave| match &event.event_id {
            id if !self.ids.contains(&blake3::hash(id.as_bytes())) => Stored::Nothing,
            id if self.events.contains(&fingerprint(
                id,
                &event.event_type,
                &event.content_type,
                &event.data,
            )) =>
            {
                Stored::Same
            }
            id if self.events.contains(&of_erased(id, &event.event_type)) => Stored::Same,
            _ => Stored::Other,
        };
        Ok(events.iter().map(stored).collect())
    }

    fn add(&mut self, events: &[Event]) {
        for event in events.iter().filter(|event| !event.event_id.is_empty()) {
            self.ids.insert(blake3::hash(event.event_id.as_bytes()));
            self.events
                .extend((!event.erasure.is_empty()).then(|| of_erased(&event.event_id, &event.event_type)));
            self.events.insert(fingerprint(
                &event.event_id,
                &event.event_type,
                &event.content_type,
                &event.data,
            ));
        }
    }
}

fn finds_ids(index: &Index) -> bool {
    let definition = index.definition.as_ref().filter(|definition| definition.conditions.is_empty());
    index.state() == IndexState::Ready
        && definition
            .and_then(|definition| definition.fields.first())
            .is_some_and(|field| field.json_key == ID_FIELD)
}

fn newest_first(options: &ImportOptions) -> GetEventsRequest {
    let (boundary, direction) = (options.boundary.clone(), Direction::Descending.into());
    GetEventsRequest { boundary, direction, count: PAGE, ..GetEventsRequest::default() }
}

/// Moves `request` on; its `count` is 0 after the last page.
async fn next_page(
    destination: &dyn Destination,
    options: &ImportOptions,
    request: &mut GetEventsRequest,
) -> Result<Option<Vec<Event>>, Error> {
    if request.count == 0 {
        return Ok(None);
    }
    let asked = &*request;
    let page = patiently(options.patience, || destination.read(asked.clone())).await.0?;
    request.from_position = page.next_position;
    if !page.has_more || page.next_position.is_none() {
        request.count = 0;
    }
    Ok(Some(page.events))
}

fn of_erased(id: &str, event_type: &str) -> Hash {
    digest_of([id.as_bytes(), event_type.as_bytes()])
}

/// The same however the JSON is spaced, escaped and ordered, and however it writes its numbers.
fn fingerprint(id: &str, event_type: &str, content_type: &str, data: &[u8]) -> Hash {
    let json = is_json(content_type).then(|| serde_json::from_slice::<&RawValue>(data).ok()).flatten();
    let data = json.map_or_else(|| digest_of([data]), |json| meaning(json.get(), LEVELS_MAX));
    digest_of([id.as_bytes(), event_type.as_bytes(), data.as_bytes()])
}

/// `json` is one valid value.
fn meaning(json: &str, levels: usize) -> Hash {
    let mut hasher = Hasher::new();
    let inner = |json: &RawValue| meaning(json.get(), levels - 1);
    let identity = match json.as_bytes()[0] {
        b'{' if levels > 0 => serde_json::from_str::<BTreeMap<String, &RawValue>>(json).ok().map(|members| {
            for (name, value) in members {
                hasher
                    .update(&name.len().to_le_bytes())
                    .update(name.as_bytes())
                    .update(inner(value).as_bytes());
            }
            "{".to_owned()
        }),
        b'[' if levels > 0 => serde_json::from_str::<Vec<&RawValue>>(json).ok().map(|elements| {
            for element in elements {
                hasher.update(inner(element).as_bytes());
            }
            "[".to_owned()
        }),
        b'"' => {
            serde_json::from_str::<String>(json).ok().and_then(|text| Value::Text(text.into()).identity())
        }
        _ => Value::Number(json.into()).identity(),
    };
    let identity = identity.map_or_else(|| compact(json.as_bytes()), String::into_bytes);
    hasher.update(&identity).update(&identity.len().to_le_bytes()).finalize()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_the_same_however_another_program_writes_its_json() {
        let of = |json: &str| fingerprint("e", "T", "", json.as_bytes());
        let stored = r#"{"a":{"x":"Zürich/","y":[1.50,100,null]},"b":true}"#;
        assert_eq!(of(stored), of(r#" {"b":true, "\u0061":{"y":[1.5,1e2,null],"x":"Z\u00fcrich\/"}}"#));
        for (part, other) in [
            ("1.50,100", "100,1.50"),
            ("100", "\"100\""),
            ("1.50", "1.500000000000000001"),
            ("true", "false"),
            ("null", "[]"),
        ] {
            assert_ne!(of(stored), of(&stored.replace(part, other)), "{other}");
        }
        let deep = format!("{}{}", "[".repeat(100_000), "]".repeat(100_000));
        assert_ne!(of(&deep), of(&deep.replace("[]", "[1]")));
    }
}
