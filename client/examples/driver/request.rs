//! The commands of the protocol, and their arguments as the client takes them.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use serde::Deserialize;
use serde_json::Value;
use tidemark_client::{ClientBuilder, Criterion, Error, EventToSave, Tls, any_of, field, tag, v1};
use tidemark_proto::query_text::{NOT, parse_observed};

#[derive(Deserialize)]
#[serde(tag = "do", rename_all = "snake_case")]
pub enum Command {
    Connect {
        addresses: Vec<String>,
        #[serde(default)]
        options: Options,
    },
    Close {
        client: u64,
    },
    Next {
        of: u64,
        count: usize,
        timeout_ms: u64,
    },
    Commit {
        of: u64,
    },
    Retry {
        of: u64,
    },
    Stop {
        of: u64,
    },
    Cancel {
        of: u64,
    },
    Node {
        client: u64,
    },
    Save(With<Save>),
    Read(With<Read>),
    Decide(With<Decide>),
    Subscribe(With<Subscribe>),
    Work(With<Work>),
    Warnings {
        containing: String,
    },
}

/// The arguments of a call to one boundary.
#[derive(Deserialize)]
pub struct With<T> {
    pub client: u64,
    pub boundary: String,
    #[serde(flatten)]
    pub call: T,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Options {
    discovery: Option<bool>,
    request_timeout_ms: Option<u64>,
    attempt_timeout_ms: Option<u64>,
    connect_timeout_ms: Option<u64>,
    refresh_interval_ms: Option<u64>,
    max_in_flight: Option<usize>,
    max_message_bytes: Option<usize>,
    cluster_identity: Option<String>,
    tls_ca: Option<PathBuf>,
}

impl Options {
    pub fn with(self, addresses: Vec<String>) -> Result<ClientBuilder, Error> {
        let default = tidemark_client::Options::new(addresses);
        let time = |given_ms: Option<u64>, default| given_ms.map_or(default, Duration::from_millis);
        let builder = ClientBuilder::new(tidemark_client::Options {
            discovery: if self.discovery == Some(false) {
                tidemark_client::Discovery::GivenOnly
            } else {
                default.discovery
            },
            request_timeout: time(self.request_timeout_ms, default.request_timeout),
            attempt_timeout: time(self.attempt_timeout_ms, default.attempt_timeout),
            connect_timeout: time(self.connect_timeout_ms, default.connect_timeout),
            refresh_interval: time(self.refresh_interval_ms, default.refresh_interval),
            max_in_flight: self.max_in_flight.unwrap_or(default.max_in_flight),
            max_message_bytes: self.max_message_bytes.unwrap_or(default.max_message_bytes),
            tls: self.tls_ca.map(|ca| Tls { ca: Some(ca), identity: None }),
            ..default
        });
        let identity = self.cluster_identity.map(|identity| identity.parse()).transpose()?;
        Ok(identity.into_iter().fold(builder, ClientBuilder::cluster_identity))
    }
}

#[derive(Deserialize)]
pub struct Save {
    pub events: Vec<Event>,
    #[serde(default)]
    pub observe: Vec<Observation>,
    pub tracking: Option<Tracking>,
    pub key: Option<String>,
    pub timeout_ms: Option<u64>,
}

#[derive(Deserialize)]
pub struct Observation {
    pub query: Query,
    pub position: Option<Position>,
    pub after: Option<Position>,
}

#[derive(Deserialize)]
pub struct Tracking {
    pub source: String,
    pub position: String,
}

#[derive(Deserialize)]
pub struct Read {
    pub query: Option<Query>,
    pub from: Option<Position>,
    #[serde(default)]
    pub count: u64,
    #[serde(default)]
    pub descending: bool,
    pub consistency: Option<Consistency>,
    #[serde(default)]
    pub pause_ms: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Consistency {
    Linearizable,
    Local,
    AtLeast(Position),
}

#[derive(Deserialize)]
pub struct Decide {
    pub facts: Vec<Facts>,
    pub attempts_max: Option<u32>,
    pub events_max: Option<usize>,
    #[serde(default)]
    pub optimistic: bool,
    pub fingerprint: Option<String>,
    pub key: Option<String>,
    pub events: Option<Vec<Event>>,
}

#[derive(Deserialize)]
pub struct Facts {
    pub query: Query,
    #[serde(default)]
    pub latest: bool,
}

#[derive(Deserialize)]
pub struct Subscribe {
    pub query: Option<Query>,
    pub after: Option<Position>,
    #[serde(default)]
    pub name: String,
    #[serde(default)]
    pub resume: bool,
}

#[derive(Deserialize)]
pub struct Work {
    pub group: String,
    pub create: Option<Group>,
    #[serde(default)]
    pub change_query: bool,
    pub concurrency: Option<u32>,
    pub grace_ms: Option<u64>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Group {
    pub after: Option<Position>,
    query: Option<Query>,
    ack_timeout_ms: u64,
    max_attempts: u32,
    shortest_backoff_ms: u64,
    longest_backoff_ms: u64,
    max_in_flight: u32,
    ordered_by: String,
}

impl From<Group> for v1::GroupDefinition {
    fn from(group: Group) -> Self {
        let Group {
            query,
            ack_timeout_ms,
            max_attempts,
            shortest_backoff_ms,
            longest_backoff_ms,
            max_in_flight,
            ordered_by,
            ..
        } = group;
        let (name, query) = (String::new(), query.map(|query| query.0));
        Self {
            name,
            query,
            ack_timeout_ms,
            max_attempts,
            shortest_backoff_ms,
            longest_backoff_ms,
            max_in_flight,
            ordered_by,
        }
    }
}

#[derive(Clone, Copy, Deserialize)]
#[serde(try_from = "String")]
pub struct Position(pub v1::Position);

impl TryFrom<String> for Position {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        parse_observed(&text).map(Self).ok_or(format!("{text} is not a position"))
    }
}

#[derive(Deserialize)]
#[serde(try_from = "WrittenQuery")]
pub struct Query(pub v1::Query);

#[derive(Deserialize)]
#[serde(untagged)]
enum WrittenQuery {
    Text(String),
    Criteria(Vec<Vec<Vec<String>>>),
}

impl TryFrom<WrittenQuery> for Query {
    type Error = &'static str;

    fn try_from(written: WrittenQuery) -> Result<Self, Self::Error> {
        let criterion = |tags: Vec<_>| {
            tags.into_iter().map(comparison).collect::<Option<Vec<_>>>()?.into_iter().reduce(Criterion::and)
        };
        Ok(Self(match written {
            WrittenQuery::Text(text) => v1::Query { text, criteria: Vec::new() },
            WrittenQuery::Criteria(criteria) => any_of(
                criteria
                    .into_iter()
                    .map(criterion)
                    .collect::<Option<Vec<_>>>()
                    .ok_or("a criterion cannot be built")?,
            ),
        }))
    }
}

fn comparison(words: Vec<String>) -> Option<Criterion> {
    let [name, operator, value] = words.first_chunk()?;
    let key = if words.len() > 3 { field(name) } else { tag(name) };
    let (key, operator) = operator.strip_prefix(NOT).map_or((key.clone(), &**operator), |rest| (!key, rest));
    Some(match operator {
        "eq" => key.eq(value),
        "ne" => key.ne(value),
        "gt" => key.gt(value),
        "gte" => key.gte(value),
        "lt" => key.lt(value),
        "lte" => key.lte(value),
        "prefix" => key.starts_with(value),
        "exists" => key.exists(),
        _ => return None,
    })
}

#[derive(Deserialize)]
#[serde(try_from = "WrittenEvent")]
pub struct Event(pub EventToSave);

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct WrittenEvent {
    r#type: String,
    data: String,
    data_base64: Option<String>,
    id: String,
    metadata: String,
    content_type: String,
    attributes: BTreeMap<String, Value>,
    delay_ms: Option<u64>,
    deliver_at_ms: Option<i64>,
    ttl_ms: Option<u64>,
}

impl TryFrom<WrittenEvent> for Event {
    type Error = base64::DecodeError;

    fn try_from(written: WrittenEvent) -> Result<Self, Self::Error> {
        let data =
            written.data_base64.map_or(Ok(written.data.into_bytes()), |text| BASE64_STANDARD.decode(text))?;
        let mut event = EventToSave::new(written.r#type, data)
            .event_id(written.id)
            .metadata(written.metadata)
            .content_type(written.content_type);
        for (key, values) in &written.attributes {
            for value in values.as_array().map_or(std::slice::from_ref(values), Vec::as_slice) {
                event = match value.as_i64() {
                    Some(number) => event.integer_attribute(key, number),
                    None => event.text_attribute(key, value.as_str().unwrap_or_default()),
                };
            }
        }
        event = written.delay_ms.map(Duration::from_millis).into_iter().fold(event, EventToSave::delay);
        event = written.deliver_at_ms.into_iter().fold(event, EventToSave::deliver_at_ms);
        Ok(Self(written.ttl_ms.map(Duration::from_millis).into_iter().fold(event, EventToSave::ttl)))
    }
}
