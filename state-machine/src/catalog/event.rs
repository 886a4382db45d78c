//! The events of the catalog, and their form: type, JSON, and the boundary's name as an attribute to search by.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use tidemark_proto::record::{Attribute, StoredEvent, attribute};
use tidemark_storage::{EventId, Position};
use xxhash_rust::xxh64::xxh64;

use super::ADMIN_BOUNDARY;
use crate::{
    boundary::{Boundary, BoundaryDefinition, Retention},
    command::{Due, EventToAppend},
    retention::RetentionPolicy,
};

/// The attribute that holds the name of the boundary that an event is about.
pub const NAME_ATTRIBUTE: &str = "boundary";

const CREATED: &str = "BoundaryCreated";
const CHANGED: &str = "BoundaryChanged";
const IMPORT_BEGUN: &str = "BoundaryImportBegun";
const IMPORTED: &str = "BoundaryImported";
const ACTIVATED: &str = "BoundaryActivated";
const PROVISIONING_FAILED: &str = "BoundaryProvisioningFailed";
const DEACTIVATED: &str = "BoundaryDeactivated";
const DELETED: &str = "BoundaryDeleted";

/// Length limit of the reason in a `BoundaryProvisioningFailed`, in bytes.
const ERROR_BYTES_MAX: usize = 1_024;

/// One change of the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CatalogEvent {
    /// `BoundaryCreated`: a boundary of this definition is wanted.
    Created(BoundaryDefinition),
    /// `BoundaryImportBegun`: a boundary of this definition gets the rows that it had in another cluster.
    ImportBegun(BoundaryDefinition),
    /// `BoundaryImported`: it has all of them, and is prepared to take events.
    Imported {
        /// Which one.
        life: BoundaryLife,
        /// The replicated clock of the other cluster when the rows were read there, milliseconds since 1970.
        clock_ms: u64,
        /// Every event up to here had been removed there; [`Position::NONE`]: none had.
        removed_to: Position,
        /// The last event id there at that moment; 0: it is unknown.
        last_event_id: u64,
    },
    /// `BoundaryActivated`: it takes events.
    Activated(BoundaryLife),
    /// `BoundaryProvisioningFailed`: it cannot be prepared.
    ProvisioningFailed {
        /// Which one.
        life: BoundaryLife,
        /// Why.
        error: String,
    },
    /// `BoundaryDeactivated`: it takes no more requests, and its data is to be removed.
    Deactivated(BoundaryLife),
    /// `BoundaryDeleted`: its data is gone.
    Deleted(BoundaryLife),
    /// `BoundaryChanged`: it has another description or retention.
    Changed {
        /// Its incarnation.
        incarnation: EventId,
        /// The whole new definition.
        definition: BoundaryDefinition,
        /// Only this ends a pause, which may have begun since the change was decided.
        resumes: bool,
    },
}

/// One life of a boundary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundaryLife {
    /// The name.
    pub name: String,
    /// The event id of its `BoundaryCreated`.
    pub incarnation: EventId,
}

/// An event of the catalog does not say what its type promises.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the event is not a valid event of the catalog")]
pub struct MalformedCatalogEvent;

/// `data` of a `BoundaryCreated` and of a `BoundaryImportBegun`.
#[derive(Serialize, Deserialize)]
struct CreatedData {
    name: String,
    description: String,
    time_bucket_ms: u64,
    placement_group: u32,
    idempotency_retention_ms: u64,
    #[serde(default, skip_serializing_if = "keeps_everything")]
    retention: Retention,
    #[serde(default, skip_serializing_if = "RetentionPolicy::is_default")]
    policy: RetentionPolicy,
}

/// `data` of a `BoundaryChanged`.
#[derive(Serialize, Deserialize)]
struct ChangedData {
    #[serde(flatten)]
    definition: CreatedData,
    incarnation: u64,
    resumes: bool,
}

impl From<BoundaryDefinition> for CreatedData {
    fn from(definition: BoundaryDefinition) -> Self {
        let BoundaryDefinition {
            name,
            description,
            time_bucket_ms,
            placement_group,
            idempotency_retention_ms,
            retention,
            policy,
        } = definition;
        Self {
            name,
            description,
            time_bucket_ms,
            placement_group,
            idempotency_retention_ms,
            retention,
            policy,
        }
    }
}

impl From<CreatedData> for BoundaryDefinition {
    fn from(data: CreatedData) -> Self {
        let CreatedData {
            name,
            description,
            time_bucket_ms,
            placement_group,
            idempotency_retention_ms,
            retention,
            policy,
        } = data;
        Self {
            name,
            description,
            time_bucket_ms,
            placement_group,
            idempotency_retention_ms,
            retention,
            policy,
        }
    }
}

/// Identifies a definition, whether or not its retention is paused.
pub(super) fn definition_hash(definition: &BoundaryDefinition) -> u64 {
    let mut data = CreatedData::from(definition.clone());
    data.policy.paused = false;
    xxh64(&json(&data), 0)
}

impl Boundary {
    /// Whether `definition` is its present one or the one that it was created with.
    pub fn is_defined_as(&self, definition: &BoundaryDefinition) -> bool {
        let hash = definition_hash(definition);
        hash == definition_hash(&self.definition) || Some(hash) == self.original_hash
    }
}

fn keeps_everything(retention: &Retention) -> bool {
    *retention == Retention::Everything
}

/// `data` of all others.
#[derive(Serialize, Deserialize)]
struct LifeData {
    name: String,
    incarnation: u64,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    error: String,
    /// Only of a `BoundaryImported`, as the ones below.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    clock_ms: Option<u64>,
    /// Commit and prepare position.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    removed_to: Option<(i64, i64)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    last_event_id: Option<u64>,
}

impl CatalogEvent {
    /// Its type.
    pub fn event_type(&self) -> &'static str {
        match self {
            Self::Created(_) => CREATED,
            Self::ImportBegun(_) => IMPORT_BEGUN,
            Self::Imported { .. } => IMPORTED,
            Self::Activated(_) => ACTIVATED,
            Self::ProvisioningFailed { .. } => PROVISIONING_FAILED,
            Self::Deactivated(_) => DEACTIVATED,
            Self::Deleted(_) => DELETED,
            Self::Changed { .. } => CHANGED,
        }
    }

    /// The name of the boundary that it is about.
    pub fn name(&self) -> &str {
        match self {
            Self::Created(definition) | Self::ImportBegun(definition) | Self::Changed { definition, .. } => {
                &definition.name
            }
            Self::ProvisioningFailed { life, .. }
            | Self::Imported { life, .. }
            | Self::Activated(life)
            | Self::Deactivated(life)
            | Self::Deleted(life) => &life.name,
        }
    }

    /// The event as it is saved. `event_id` is its label; `metadata` is JSON, or nothing.
    pub fn to_event(&self, event_id: String, metadata: Bytes) -> EventToAppend {
        to_save(self.name(), self.event_type(), self.data(), event_id, metadata)
    }

    fn data(&self) -> Bytes {
        let of_life = |life: &BoundaryLife, error: &str| {
            let error = error[..error.floor_char_boundary(ERROR_BYTES_MAX)].to_owned();
            LifeData {
                name: life.name.clone(),
                incarnation: life.incarnation.get(),
                error,
                clock_ms: None,
                removed_to: None,
                last_event_id: None,
            }
        };
        match self {
            Self::Created(definition) | Self::ImportBegun(definition) => {
                json(&CreatedData::from(definition.clone()))
            }
            Self::Changed { incarnation, definition, resumes } => json(&ChangedData {
                definition: definition.clone().into(),
                incarnation: incarnation.get(),
                resumes: *resumes,
            }),
            Self::ProvisioningFailed { life, error } => json(&of_life(life, error)),
            Self::Imported { life, clock_ms, removed_to, last_event_id } => json(&LifeData {
                last_event_id: Some(*last_event_id).filter(|id| *id > 0),
                clock_ms: Some(*clock_ms),
                removed_to: (*removed_to != Position::NONE)
                    .then_some((removed_to.commit_position, removed_to.prepare_position)),
                ..of_life(life, "")
            }),
            Self::Activated(life) | Self::Deactivated(life) | Self::Deleted(life) => json(&of_life(life, "")),
        }
    }

    /// Reads what [`CatalogEvent::to_event`] wrote.
    ///
    /// # Errors
    ///
    /// [`MalformedCatalogEvent`] for any other event.
    pub fn parse(event_type: &str, data: &[u8]) -> Result<Self, MalformedCatalogEvent> {
        if event_type == CREATED || event_type == IMPORT_BEGUN {
            let data: CreatedData = serde_json::from_slice(data).map_err(|_| MalformedCatalogEvent)?;
            let begins = if event_type == CREATED { Self::Created } else { Self::ImportBegun };
            return Ok(begins(data.into()));
        }
        if event_type == CHANGED {
            let data: ChangedData = serde_json::from_slice(data).map_err(|_| MalformedCatalogEvent)?;
            let incarnation = EventId::new(data.incarnation).map_err(|_| MalformedCatalogEvent)?;
            return Ok(Self::Changed {
                incarnation,
                definition: data.definition.into(),
                resumes: data.resumes,
            });
        }
        let LifeData { name, incarnation, error, clock_ms, removed_to, last_event_id } =
            serde_json::from_slice(data).map_err(|_| MalformedCatalogEvent)?;
        let incarnation = EventId::new(incarnation).map_err(|_| MalformedCatalogEvent)?;
        let life = BoundaryLife { name, incarnation };
        match event_type {
            ACTIVATED => Ok(Self::Activated(life)),
            IMPORTED => Ok(Self::Imported {
                life,
                clock_ms: clock_ms.ok_or(MalformedCatalogEvent)?,
                last_event_id: last_event_id.unwrap_or(0),
                removed_to: removed_to.map_or(Position::NONE, |(commit_position, prepare_position)| {
                    Position { commit_position, prepare_position }
                }),
            }),
            PROVISIONING_FAILED => Ok(Self::ProvisioningFailed { life, error }),
            DEACTIVATED => Ok(Self::Deactivated(life)),
            DELETED => Ok(Self::Deleted(life)),
            _ => Err(MalformedCatalogEvent),
        }
    }
}

/// An event of the catalog about the boundary `name`.
pub(crate) fn to_save(
    name: &str,
    event_type: &str,
    data: Bytes,
    event_id: String,
    metadata: Bytes,
) -> EventToAppend {
    let name = attribute::Value::Text(name.to_owned());
    let stored = StoredEvent {
        boundary: ADMIN_BOUNDARY.to_owned(),
        event_id,
        event_type: event_type.to_owned(),
        data,
        metadata,
        attributes: vec![Attribute { key: NAME_ATTRIBUTE.to_owned(), value: Some(name) }],
        ..StoredEvent::default()
    };
    EventToAppend { stored: stored.encode_to_vec().into(), due: Due::Now, ttl_ms: None, fire_if: None }
}

fn json(data: &impl Serialize) -> Bytes {
    serde_json::to_vec(data).expect("texts and numbers are always JSON").into()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn life() -> BoundaryLife {
        BoundaryLife { name: "orders".into(), incarnation: EventId::new(7).expect("in range") }
    }

    fn all() -> [CatalogEvent; 7] {
        let definition = BoundaryDefinition {
            name: "orders".into(),
            description: "all \"of\" them".into(),
            time_bucket_ms: 10,
            placement_group: 1,
            idempotency_retention_ms: 5,
            retention: Retention::Everything,
            policy: RetentionPolicy::default(),
        };
        [
            CatalogEvent::Created(definition.clone()),
            CatalogEvent::Activated(life()),
            CatalogEvent::ProvisioningFailed { life: life(), error: "group 1 does not exist".into() },
            CatalogEvent::Deactivated(life()),
            CatalogEvent::Deleted(life()),
            CatalogEvent::ImportBegun(definition),
            CatalogEvent::Imported {
                last_event_id: 0,
                life: life(),
                clock_ms: 9,
                removed_to: Position { commit_position: 3, prepare_position: 4 },
            },
        ]
    }

    #[test]
    fn events_come_back_as_they_were_written() {
        for event in all() {
            let stored = event.to_event("label".into(), Bytes::new()).stored;
            let stored = StoredEvent::decode(stored).expect("just encoded");
            assert_eq!(CatalogEvent::parse(&stored.event_type, &stored.data), Ok(event));
            assert_eq!(stored.attributes[0].key, NAME_ATTRIBUTE);
        }
    }

    #[test]
    fn the_form_is_the_documented_one() {
        let data = all().map(|event| String::from_utf8(event.data().to_vec()).expect("JSON is UTF-8"));
        assert_eq!(
            data[0],
            r#"{"name":"orders","description":"all \"of\" them","time_bucket_ms":10,"placement_group":1,"idempotency_retention_ms":5}"#
        );
        assert_eq!(data[1], r#"{"name":"orders","incarnation":7}"#);
        assert_eq!(data[2], r#"{"name":"orders","incarnation":7,"error":"group 1 does not exist"}"#);
    }

    #[test]
    fn a_boundary_that_removes_what_is_settled_says_so() {
        let definition =
            BoundaryDefinition { retention: Retention::UntilSettled, ..BoundaryDefinition::default() };
        let event = CatalogEvent::Created(definition);
        let data = event.data();
        assert!(data.ends_with(br#","retention":"until_settled"}"#), "{data:?}");
        assert_eq!(CatalogEvent::parse(CREATED, &data), Ok(event.clone()));
    }

    #[test]
    fn anything_else_is_refused() {
        for (event_type, data) in [
            ("BoundaryCreated", "{}"),
            ("BoundaryActivated", r#"{"name":"orders"}"#),
            ("BoundaryActivated", r#"{"name":"orders","incarnation":18446744073709551615}"#),
            ("BoundaryRenamed", r#"{"name":"orders","incarnation":1}"#),
            ("BoundaryDeleted", "no JSON"),
        ] {
            assert_eq!(CatalogEvent::parse(event_type, data.as_bytes()), Err(MalformedCatalogEvent));
        }
    }
}
