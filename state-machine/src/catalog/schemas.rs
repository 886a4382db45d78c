//! The schemas of a boundary: their row, and the catalog events that change it. Here a schema is only a string.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use tidemark_proto::record::StoredEvent;
pub use tidemark_proto::record::{SchemaMode, SchemaRow, SchemasRow};
use tidemark_storage::{BoundaryHash, Position, Read, tables};

use crate::{
    boundary::{Boundary, BoundaryState},
    command::EventToAppend,
    fault::Fault,
    state::State,
};

/// Types of a boundary.
pub const TYPES_MAX: usize = 1_000;
/// Schemas of one type that are not retired.
pub const ACCEPTED_MAX: usize = 32;
const BYTES_MAX: usize = 4 << 20;

const WITHDRAWN: &str = "SchemaWithdrawn";
const EVENT_TYPES: [&str; 5] =
    ["SchemasDeclared", "SchemaRetired", "SchemaReinstated", "SchemaModeChanged", WITHDRAWN];

/// A catalog event about the schemas of a boundary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaEvent {
    /// Of the boundary.
    pub name: String,
    /// Of the boundary.
    pub incarnation: u64,
    /// What happened.
    #[serde(flatten)]
    pub change: SchemaChange,
}

/// A change of schemas. Repeating it has no effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SchemaChange {
    /// Event types with their schemas.
    Declared(Vec<(String, String)>),
    /// An event type and the number of its schema.
    Retired(String, u32),
    /// The same, to accept it again.
    Reinstated(String, u32),
    /// The new mode.
    Mode(SchemaMode),
    /// An event type and the number of its schema, which is not used again.
    Withdrawn(String, u32),
}

/// A limit that a row exceeds, its maximum, and the actual value.
pub type Excess = (String, usize, usize);

/// The row of a boundary; an empty one if it has none.
pub fn read(source: &(impl Read + ?Sized), boundary: BoundaryHash) -> Result<SchemasRow, Fault> {
    let key = tables::schemas_key(boundary);
    SchemasRow::decode(source.get(&key)?.unwrap_or_default()).map_err(|source| Fault::CorruptRow {
        table: "schemas",
        key: key.to_vec(),
        source: Some(source),
    })
}

/// Decodes the row of an import, if it is within the limits.
pub fn imported(value: &[u8]) -> Option<SchemasRow> {
    let row = SchemasRow::decode(Some(value).filter(|value| value.len() <= 2 * BYTES_MAX)?).ok()?;
    (SchemaMode::is_valid(row.mode) && check_limits(&row).is_ok()).then_some(row)
}

fn check_limits(row: &SchemasRow) -> Result<(), Excess> {
    let (mut accepted, mut bytes) = (BTreeMap::<_, usize>::new(), 0);
    for schema in &row.schemas {
        if !schema.withdrawn {
            *accepted.entry(&schema.event_type).or_default() += usize::from(!schema.retired);
        }
        // The minimum bounds the number of retired schemas.
        bytes += (schema.event_type.len() + schema.schema.len()).max(128);
    }
    let (fullest, most) =
        accepted.iter().max_by_key(|(_, count)| **count).map_or(("", 0), |(name, count)| (name, *count));
    let limits = [
        ("the limit on the event types of a boundary".to_owned(), TYPES_MAX, accepted.len()),
        (format!("the limit on the schemas of {fullest} that are not retired"), ACCEPTED_MAX, most),
        ("the limit on the bytes of a boundary's schemas".to_owned(), BYTES_MAX, bytes),
    ];
    limits.into_iter().find(|(_, maximum, actual)| actual > maximum).map_or(Ok(()), Err)
}

impl SchemaChange {
    /// The row after the change. New schemas come last.
    ///
    /// # Errors
    /// It would exceed a limit.
    pub fn applied_to(&self, mut row: SchemasRow) -> Result<SchemasRow, Excess> {
        match self {
            Self::Declared(declared) => {
                let mut known = BTreeMap::<_, BTreeSet<_>>::new();
                for schema in &row.schemas {
                    known
                        .entry(&schema.event_type)
                        .or_default()
                        .insert((&schema.schema, schema.withdrawn.then_some(schema.number)));
                }
                let new = Vec::from_iter(declared.iter().filter_map(|(event_type, schema)| {
                    let of_type = known.entry(event_type).or_default();
                    of_type.insert((schema, None)).then(|| SchemaRow {
                        event_type: event_type.clone(),
                        number: of_type.len() as u32,
                        schema: schema.clone(),
                        retired: false,
                        withdrawn: false,
                        binding: false,
                    })
                }));
                row.schemas.extend(new);
            }
            Self::Retired(event_type, number)
            | Self::Reinstated(event_type, number)
            | Self::Withdrawn(event_type, number) => {
                for schema in row
                    .schemas
                    .iter_mut()
                    .filter(|known| (&known.event_type, known.number) == (event_type, *number))
                {
                    schema.withdrawn |= matches!(self, Self::Withdrawn(..));
                    schema.retired = schema.withdrawn || matches!(self, Self::Retired(..));
                }
            }
            Self::Mode(mode) => row.set_mode(*mode),
        }
        check_limits(&row).map(|()| row)
    }
}

impl SchemaEvent {
    /// The event as it is appended. `event_id` is its label; `metadata` is JSON, or nothing.
    pub fn to_event(&self, event_id: String, metadata: Bytes) -> EventToAppend {
        let [declared, retired, reinstated, mode, withdrawn] = EVENT_TYPES;
        let event_type = match self.change {
            SchemaChange::Declared(_) => declared,
            SchemaChange::Retired(..) => retired,
            SchemaChange::Reinstated(..) => reinstated,
            SchemaChange::Mode(_) => mode,
            SchemaChange::Withdrawn(..) => withdrawn,
        };
        let data = serde_json::to_vec(self).expect("strings and numbers are JSON");
        super::to_save(&self.name, event_type, data.into(), event_id, metadata)
    }

    pub(super) fn parse(stored: &StoredEvent) -> Option<Self> {
        EVENT_TYPES.contains(&&*stored.event_type).then(|| serde_json::from_slice(&stored.data).ok())?
    }

    /// The boundary and its new row, if the event fits.
    pub(super) fn admit(&self, state: &mut State<'_>) -> Result<Option<(Box<Boundary>, SchemasRow)>, Fault> {
        let hash = BoundaryHash::of(&self.name);
        let mut row = read(&state.overlay, hash)?;
        if state.cache.feature_level < crate::command::FEATURE_LEVEL_RENAMES {
            // An earlier release imports the mark unseen, and loses it here.
            row.schemas.iter_mut().for_each(|schema| schema.withdrawn = false);
        }
        let declared_before = row.schemas.len();
        let mut row = self.change.applied_to(row).ok();
        let can_bind = state.cache.feature_level >= crate::command::FEATURE_LEVEL_BINDING_SCHEMAS;
        for (place, schema) in row.iter_mut().flat_map(|row| row.schemas.iter_mut().enumerate()) {
            // Below that level, a member of an earlier release drops the mark here, and all replicas must agree.
            schema.binding = can_bind && (schema.binding || place >= declared_before);
        }
        let known = state.boundary(hash)?;
        let known = known.filter(|known| {
            (known.state, known.incarnation.get()) == (BoundaryState::Active, self.incarnation)
        });
        Ok(known.map(|known| Box::new(Boundary::clone(known))).zip(row))
    }
}

pub(super) fn take_effect(
    state: &mut State<'_>,
    mut boundary: Boundary,
    row: &SchemasRow,
    position: Position,
) {
    state.overlay.put(tables::schemas_key(boundary.hash()), row.encode_to_vec());
    boundary.note_schemas(row, position);
    state.put_boundary(boundary.hash(), Boundary { changed_at: position, ..boundary });
}

impl Boundary {
    pub(super) fn note_schemas(&mut self, row: &SchemasRow, position: Position) {
        self.schema_mode = row.mode();
        self.schemas_id = (row.mode() != SchemaMode::Off).then_some(position.parts().1);
    }
}
