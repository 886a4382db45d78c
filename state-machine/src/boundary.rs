//! The replicated row of a boundary, typed.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, Bucket, EventId, Position, key};

use crate::{
    command::AppendRequest,
    context::{position_from_record, position_to_record},
    fault::Fault,
    outcome::AppendRejection,
    retention::{RetentionPolicy, TrimState},
    seeded,
};

/// Length limit of a boundary's name in bytes.
pub const NAME_BYTES_MAX: usize = 63;

/// Length limit of a boundary's description in bytes.
pub const DESCRIPTION_BYTES_MAX: usize = 4_096;

/// Widest time bucket in milliseconds: 365 days. A scheduled event may be late by one bucket, so a wider one is of
/// no use.
pub const TIME_BUCKET_MS_MAX: u64 = 365 * 24 * 60 * 60 * 1_000;

/// How long idempotency keys are remembered unless the definition says otherwise: 24 hours, in milliseconds.
pub const IDEMPOTENCY_RETENTION_MS_DEFAULT: u64 = 24 * 60 * 60 * 1_000;

/// How long idempotency keys can be remembered: 365 days, in milliseconds.
pub const IDEMPOTENCY_RETENTION_MS_MAX: u64 = 365 * 24 * 60 * 60 * 1_000;

/// What a client says about a boundary. Name, width of buckets and placement never change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BoundaryDefinition {
    /// The name.
    pub name: String,
    /// Free text for people.
    pub description: String,
    /// Width of a time bucket in milliseconds; at least 1.
    pub time_bucket_ms: u64,
    /// The group that orders the boundary.
    pub placement_group: u32,
    /// How long idempotency keys are remembered, in milliseconds of replicated time; at least 1.
    pub idempotency_retention_ms: u64,
    /// Which events it keeps.
    pub retention: Retention,
    /// Its limits.
    pub policy: RetentionPolicy,
}

/// Which events a boundary keeps. An event with a lifetime expires in either case.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Retention {
    /// All.
    #[default]
    Everything,
    /// The first event that some consumer group is not done with, and all after it; all events while there is no
    /// group. Contexts are checked against the remaining events, so one may hold because a conflicting event was
    /// removed.
    UntilSettled,
}

/// A boundary as all replicas know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Boundary {
    /// What was asked for, with the defaults filled in.
    pub definition: BoundaryDefinition,
    /// The event id consumed by its creation. Requests name it, so that none reaches a later boundary of the
    /// same name.
    pub incarnation: EventId,
    /// Replicated time of its creation, milliseconds since 1970.
    pub created_at_ms: u64,
    /// What it can do at present.
    pub state: BoundaryState,
    /// Why it could not be prepared; empty unless it failed.
    pub failure: String,
    /// Position of the latest event of the catalog about it; [`Position::NONE`] for the admin boundary itself.
    pub changed_at: Position,
    /// How far its data is removed; only while it is inactive.
    pub erasure: Option<Erasure>,
    /// The cut: every event up to here was removed; [`Position::NONE`]: none was.
    pub removed_to: Position,
    /// What its trims remember.
    pub trim: TrimState,
    /// Identifies the definition at its creation, once that was changed.
    pub original_hash: Option<u64>,
    /// The event id of the latest step of an erasure that changed events; 0: none did.
    pub erased_id: EventId,
    /// What its schemas do.
    pub schema_mode: record::SchemaMode,
    /// The event id of the latest change of its schemas or their mode; nothing while the mode is off.
    pub schemas_id: Option<EventId>,
}

/// How far the data of a boundary is removed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Erasure {
    /// Everything below this physical key is gone.
    Below(Bytes),
    /// Everything is gone.
    Done,
}

impl Erasure {
    /// Nothing is removed yet.
    pub const START: Self = Self::Below(Bytes::new());
}

/// What a boundary can do at present.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoundaryState {
    /// It is being prepared.
    Provisioning,
    /// It takes events.
    Active,
    /// It could not be prepared.
    Failed,
    /// It was deleted, and its data is being removed.
    Inactive,
    /// It and its data are gone; the name can be used again.
    Deleted,
    /// It gets the rows that it had in another cluster.
    Importing,
}

impl BoundaryState {
    /// Whether the boundary keeps its rows in this state, readable or not.
    pub(crate) fn keeps_rows(self) -> bool {
        match self {
            // One that was imported is provisioned with everything in it.
            Self::Active | Self::Importing | Self::Provisioning => true,
            Self::Failed | Self::Inactive | Self::Deleted => false,
        }
    }
}

impl Boundary {
    /// A boundary at its beginning, of which the catalog has no event yet.
    pub fn new(
        definition: BoundaryDefinition,
        incarnation: EventId,
        created_at_ms: u64,
        state: BoundaryState,
    ) -> Self {
        Self {
            definition,
            incarnation,
            created_at_ms,
            state,
            failure: String::new(),
            changed_at: Position::NONE,
            erasure: None,
            removed_to: Position::NONE,
            trim: TrimState::default(),
            original_hash: None,
            erased_id: EventId::ZERO,
            schema_mode: record::SchemaMode::Off,
            schemas_id: None,
        }
    }

    /// The hash of the name.
    pub fn hash(&self) -> BoundaryHash {
        BoundaryHash::of(&self.definition.name)
    }

    /// The bucket that the replicated clock is in, for this boundary.
    pub fn clock_bucket(&self, clock_ms: u64) -> Bucket {
        key::bucket_now(clock_ms, self.definition.time_bucket_ms)
    }

    /// When events in `bucket` happen, milliseconds since 1970: from then on the clock is in it.
    pub fn due_ms(&self, bucket: Bucket) -> u64 {
        bucket.get().saturating_mul(self.definition.time_bucket_ms)
    }

    /// Whether checks and reads may trust indexes and recent values without the general path (ADR 031). The shortcuts end
    /// for a boundary when it has removed settled events.
    pub(crate) fn allows_shortcuts(&self) -> bool {
        self.removed_to == Position::NONE || self.definition.retention == Retention::Everything
    }

    /// Whether events have lost fields since a check at `frontier`.
    pub fn was_erased_after(&self, frontier: Position) -> bool {
        frontier.prepare_position < self.erased_id.position_part()
    }

    /// What an append must name as its incarnation. Event ids never repeat, so it identifies the incarnation and also the schemas
    /// that the append was validated against.
    pub fn revision(&self) -> EventId {
        self.schemas_id.unwrap_or(self.incarnation)
    }

    /// Why the boundary does not take `request`, which names it.
    pub(crate) fn rejects(&self, request: &AppendRequest) -> Option<AppendRejection> {
        if self.revision() != request.incarnation
            && !(seeded!(AnySchemasCount) && self.incarnation <= request.incarnation)
        {
            Some(AppendRejection::BoundaryRecreated { incarnation: self.incarnation })
        } else if self.state != BoundaryState::Active {
            Some(AppendRejection::BoundaryNotActive { state: self.state })
        } else if request.events.is_empty() {
            Some(AppendRejection::NoEvents)
        } else {
            None
        }
    }

    /// The row's value.
    pub fn encode(&self) -> Vec<u8> {
        record::BoundaryRow {
            name: self.definition.name.clone(),
            description: self.definition.description.clone(),
            time_bucket_ms: self.definition.time_bucket_ms,
            placement_group: self.definition.placement_group,
            idempotency_retention_ms: self.definition.idempotency_retention_ms,
            incarnation: self.incarnation.get(),
            created_at_ms: self.created_at_ms,
            state: self.state.to_record().into(),
            failure: self.failure.clone(),
            changed_at: (self.changed_at != Position::NONE).then_some(record::Position {
                commit_position: self.changed_at.commit_position,
                prepare_position: self.changed_at.prepare_position,
            }),
            erasure: match &self.erasure {
                None => None,
                Some(Erasure::Below(key)) => Some(record::boundary_row::Erasure::ErasedBelow(key.clone())),
                Some(Erasure::Done) => Some(record::boundary_row::Erasure::Erased(true)),
            },
            retention: match self.definition.retention {
                Retention::Everything => record::boundary_row::Retention::Everything,
                Retention::UntilSettled => record::boundary_row::Retention::UntilSettled,
            }
            .into(),
            removed_to: (self.removed_to != Position::NONE).then(|| position_to_record(self.removed_to)),
            policy: self.definition.policy.to_record(),
            trim: self.trim.to_record(),
            original_hash: self.original_hash,
            erased_id: self.erased_id.get(),
            schema_mode: self.schema_mode.into(),
            schemas_id: self.schemas_id.map(EventId::get),
        }
        .encode_to_vec()
    }

    /// Reads the row's value; `key` is named in the fault.
    pub fn decode(key: &[u8], value: &[u8]) -> Result<Self, Fault> {
        let corrupt = |source| Fault::CorruptRow { table: "boundaries", key: key.to_vec(), source };
        let row = record::BoundaryRow::decode(value).map_err(|source| corrupt(Some(source)))?;
        let state = BoundaryState::from_record(row.state()).ok_or_else(|| corrupt(None))?;
        let retention = match record::boundary_row::Retention::try_from(row.retention) {
            Ok(record::boundary_row::Retention::Everything) => Retention::Everything,
            Ok(record::boundary_row::Retention::UntilSettled) => Retention::UntilSettled,
            Err(_) => return Err(corrupt(None)),
        };
        if row.time_bucket_ms == 0 || row.time_bucket_ms > TIME_BUCKET_MS_MAX {
            return Err(corrupt(None));
        }
        Ok(Self {
            incarnation: EventId::new(row.incarnation).map_err(|_| corrupt(None))?,
            created_at_ms: row.created_at_ms,
            state,
            failure: row.failure,
            changed_at: row.changed_at.map_or(Position::NONE, |position| Position {
                commit_position: position.commit_position,
                prepare_position: position.prepare_position,
            }),
            erasure: row.erasure.map(|erasure| match erasure {
                record::boundary_row::Erasure::ErasedBelow(key) => Erasure::Below(key),
                record::boundary_row::Erasure::Erased(_) => Erasure::Done,
            }),
            removed_to: row.removed_to.map_or(Position::NONE, position_from_record),
            trim: TrimState::from_record(row.trim),
            original_hash: row.original_hash,
            erased_id: EventId::new(row.erased_id).map_err(|_| corrupt(None))?,
            schema_mode: row.schema_mode.try_into().map_err(|_| corrupt(None))?,
            schemas_id: row.schemas_id.map(EventId::new).transpose().map_err(|_| corrupt(None))?,
            definition: BoundaryDefinition {
                name: row.name,
                description: row.description,
                time_bucket_ms: row.time_bucket_ms,
                placement_group: row.placement_group,
                idempotency_retention_ms: row.idempotency_retention_ms,
                retention,
                policy: RetentionPolicy::from_record(row.policy),
            },
        })
    }
}

impl BoundaryState {
    fn to_record(self) -> record::boundary_row::State {
        match self {
            Self::Provisioning => record::boundary_row::State::Provisioning,
            Self::Active => record::boundary_row::State::Active,
            Self::Failed => record::boundary_row::State::Failed,
            Self::Inactive => record::boundary_row::State::Inactive,
            Self::Deleted => record::boundary_row::State::Deleted,
            Self::Importing => record::boundary_row::State::Importing,
        }
    }

    fn from_record(state: record::boundary_row::State) -> Option<Self> {
        match state {
            record::boundary_row::State::Unspecified => None,
            record::boundary_row::State::Provisioning => Some(Self::Provisioning),
            record::boundary_row::State::Active => Some(Self::Active),
            record::boundary_row::State::Failed => Some(Self::Failed),
            record::boundary_row::State::Inactive => Some(Self::Inactive),
            record::boundary_row::State::Deleted => Some(Self::Deleted),
            record::boundary_row::State::Importing => Some(Self::Importing),
        }
    }
}

/// Whether `name` matches `^[A-Za-z_][A-Za-z0-9_]{0,62}$`.
pub fn is_valid_name(name: &str) -> bool {
    let bytes = name.as_bytes();
    let starts_well = bytes.first().is_some_and(|first| first.is_ascii_alphabetic() || *first == b'_');
    starts_well
        && bytes.len() <= NAME_BYTES_MAX
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn boundary(state: BoundaryState) -> Boundary {
        Boundary {
            definition: BoundaryDefinition {
                name: "orders".into(),
                description: "all of them".into(),
                time_bucket_ms: 250,
                placement_group: 3,
                idempotency_retention_ms: 60_000,
                retention: Retention::UntilSettled,
                policy: RetentionPolicy { max_events: Some(3), paused: true, ..RetentionPolicy::default() },
            },
            incarnation: EventId::new(17).expect("in range"),
            created_at_ms: 99,
            state,
            failure: if state == BoundaryState::Failed { "no room".into() } else { String::new() },
            changed_at: Position { commit_position: 7, prepare_position: 17 },
            erasure: (state == BoundaryState::Inactive).then_some(Erasure::Below("e".into())),
            removed_to: Position { commit_position: 5, prepare_position: 16 },
            trim: TrimState { trimmed_at_ms: 100, held_since_ms: Some(99), ..TrimState::default() },
            original_hash: Some(1),
            erased_id: EventId::ZERO,
            schema_mode: record::SchemaMode::Off,
            schemas_id: None,
        }
    }

    #[test]
    fn a_row_round_trips_in_every_state() {
        for state in [
            BoundaryState::Provisioning,
            BoundaryState::Active,
            BoundaryState::Failed,
            BoundaryState::Inactive,
            BoundaryState::Deleted,
            BoundaryState::Importing,
        ] {
            let row = boundary(state);
            assert_eq!(Boundary::decode(b"key", &row.encode()).expect("well formed"), row);
        }
        let erased = Boundary {
            erasure: Some(Erasure::Done),
            changed_at: Position::NONE,
            removed_to: Position::NONE,
            ..boundary(BoundaryState::Inactive)
        };
        assert_eq!(Boundary::decode(b"key", &erased.encode()).expect("well formed"), erased);
    }

    #[test]
    fn a_row_without_state_or_width_is_corrupt() {
        let no_width = Boundary {
            definition: BoundaryDefinition {
                time_bucket_ms: 0,
                ..boundary(BoundaryState::Active).definition
            },
            ..boundary(BoundaryState::Active)
        };
        let fault = Boundary::decode(&[0x62, 0xff], &no_width.encode()).expect_err("corrupt");
        assert_eq!(fault.to_string(), "a row of table boundaries is corrupt, its key is 62ff");
        assert!(Boundary::decode(b"key", b"").is_err());
        assert!(Boundary::decode(b"key", &[0xff]).is_err());
    }

    #[test]
    fn names_are_identifiers_of_at_most_63_bytes() {
        let longest = "a".repeat(63);
        for name in ["a", "_", "Orders_2", "__x", &longest] {
            assert!(is_valid_name(name), "{name}");
        }
        for name in ["", "1a", "a-b", "a b", "ä", "a\0", &"a".repeat(64), "a\n"] {
            assert!(!is_valid_name(name), "{name}");
        }
    }
}
