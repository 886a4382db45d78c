//! Generates saves and queries over few types and accounts, so that decisions conflict.

use std::collections::BTreeMap;

use rand::{RngExt, rngs::SmallRng};
use tidemark_proto::v1;

use super::to_message;
use crate::history::{Observation, PADDING, Query, TYPE_KEY, Tag};

/// A field of every event.
pub(super) const ACCOUNT_KEY: &str = "account";

/// Its values.
const ACCOUNTS: [&str; 4] = ["a0", "a1", "a2", "a3"];

/// The types of events.
const TYPES: [&str; 3] = ["Opened", "Moved", "Closed"];

/// A save as it is repeated.
#[derive(Clone, Debug)]
pub(super) struct Save {
    pub(super) request: v1::SaveEventsRequest,
    pub(super) event_ids: Vec<String>,
    pub(super) context: Vec<Observation>,
    pub(super) race: Option<u64>,
}

impl Save {
    /// A save that may be repeated under `key`, unless that is empty.
    pub(super) fn new(
        boundary: &str,
        events: Vec<v1::EventToSave>,
        context: Vec<Observation>,
        key: String,
    ) -> Self {
        let event_ids = events.iter().map(|event| event.event_id.clone()).collect();
        let request = v1::SaveEventsRequest {
            boundary: boundary.to_owned(),
            events,
            consistency: context.iter().map(observation).collect(),
            idempotency_key: key,
            ..Default::default()
        };
        Self { request, event_ids, context, race: None }
    }

    /// The key that it may be repeated under.
    pub(super) fn key(&self) -> Option<&str> {
        Some(self.request.idempotency_key.as_str()).filter(|key| !key.is_empty())
    }
}

/// What an event is about.
#[derive(Clone, Copy, Debug)]
pub(super) struct Subject {
    event_type: &'static str,
    account: &'static str,
}

impl Subject {
    pub(super) fn any(random: &mut SmallRng) -> Self {
        Self {
            event_type: TYPES[random.random_range(0..TYPES.len())],
            account: ACCOUNTS[random.random_range(0..ACCOUNTS.len())],
        }
    }

    /// A query that an event about it matches.
    pub(super) fn query(&self, shape: Shape) -> Query {
        let of_type = || Tag { key: TYPE_KEY.to_owned(), value: self.event_type.to_owned() };
        let of_account = || Tag { key: ACCOUNT_KEY.to_owned(), value: self.account.to_owned() };
        Query(match shape {
            Shape::Account => vec![vec![of_account()]],
            Shape::Type => vec![vec![of_type()]],
            Shape::Both => vec![vec![of_type(), of_account()]],
            Shape::Either => vec![vec![of_type()], vec![of_account()]],
        })
    }
}

/// The shapes of queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Shape {
    Account,
    Type,
    Both,
    Either,
}

impl Shape {
    pub(super) fn any(random: &mut SmallRng) -> Self {
        [Self::Account, Self::Account, Self::Type, Self::Both, Self::Either][random.random_range(0..5)]
    }
}

/// Numbers the events and keys of one client.
pub(super) struct Writer {
    client: u64,
    boundary: String,
    events: u64,
}

impl Writer {
    pub(super) fn new(client: u64, boundary: &str) -> Self {
        Self { client, boundary: boundary.to_owned(), events: 0 }
    }

    /// A save of one to three events, the first one about `subject`.
    pub(super) fn save(
        &mut self,
        random: &mut SmallRng,
        subject: Subject,
        context: Vec<Observation>,
        race: Option<u64>,
    ) -> Save {
        let mut events = vec![self.event(random, subject)];
        for _ in 1..random.random_range(1..=3) {
            let subject = Subject::any(random);
            events.push(self.event(random, subject));
        }
        let keyed = random.random_bool(0.6);
        let key = if keyed { format!("key-{}-{}", self.client, self.events) } else { String::new() };
        Save { race, ..Save::new(&self.boundary, events, context, key) }
    }

    fn event(&mut self, random: &mut SmallRng, subject: Subject) -> v1::EventToSave {
        self.events += 1;
        let (number, account) = (self.events, subject.account);
        let padding = "x".repeat(random.random_range(0..300));
        let data =
            format!("{{\"{ACCOUNT_KEY}\":\"{account}\",\"number\":{number},\"{PADDING}\":\"{padding}\"}}");
        v1::EventToSave {
            event_id: format!("event-{}-{number}", self.client),
            event_type: subject.event_type.to_owned(),
            data: data.into_bytes().into(),
            ..v1::EventToSave::default()
        }
    }
}

/// An event whose data are texts.
pub(super) fn event(event_id: String, event_type: &str, texts: &[(&str, String)]) -> v1::EventToSave {
    let data: BTreeMap<&str, &String> = texts.iter().map(|(key, text)| (*key, text)).collect();
    v1::EventToSave {
        event_id,
        event_type: event_type.to_owned(),
        data: serde_json::to_vec(&data).expect("texts can be written").into(),
        ..v1::EventToSave::default()
    }
}

fn observation(observation: &Observation) -> v1::Observation {
    let position = Some(to_message(observation.position));
    v1::Observation { query: Some(query(&observation.query)), position, ..Default::default() }
}

/// A query on the wire.
pub(super) fn query(query: &Query) -> v1::Query {
    // Clients of earlier releases send keys, and those of this one names.
    let tag = |Tag { key, value }: &Tag| match key.as_str() {
        ACCOUNT_KEY => v1::Tag { key: key.clone(), value: value.clone(), ..Default::default() },
        name => v1::Tag::new(name, "", value),
    };
    let criterion = |tags: &Vec<Tag>| v1::Criterion { tags: tags.iter().map(tag).collect() };
    v1::Query { criteria: query.0.iter().map(criterion).collect(), ..Default::default() }
}
