//! The command that changes stored positions, and its conversion from and to what is logged.

use tidemark_proto::record::{self, position_commit::Reader};
use tidemark_storage::{BoundaryHash, EventId, Position};

pub use record::position_commit::Action as PositionAction;

use super::{checked_id, checked_time};
use crate::{
    context::position_to_record,
    fault::Malformed,
    lease::Fence,
    positions::{PositionReader, SubscriberFailure, place_from_record},
};

/// Advances, rewinds or deletes stored positions.
#[derive(Clone, Debug, PartialEq)]
pub struct CommitPositions {
    /// The leader's stamp, milliseconds since 1970; at most [`TIME_MS_MAX`](super::TIME_MS_MAX).
    pub time_ms: u64,
    /// In the order in which they are answered.
    pub commits: Vec<PositionCommit>,
    /// How far the archive, which reads the whole log, has come.
    pub archive: Option<Box<record::ArchiveProgress>>,
}

// prost derives no `Eq` for a message with a list of messages.
impl Eq for CommitPositions {}

/// How far one reader of one boundary has come.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PositionCommit {
    /// The boundary.
    pub boundary: BoundaryHash,
    /// The life of the boundary that was read.
    pub incarnation: EventId,
    /// Who has read.
    pub reader: PositionReader,
    /// Everything up to here, itself included, is done with.
    pub position: Position,
    /// Present if a duty commits: refused unless the lease is still held under this epoch.
    pub fence: Option<Fence>,
    /// An advance never moves the stored position back, and a rewind never forward.
    pub action: PositionAction,
    /// What becomes of the stored failure.
    pub health: ReportedHealth,
}

/// What a subscriber says of itself when it commits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ReportedHealth {
    /// Nothing: a stored failure stays.
    #[default]
    Unchanged,
    /// It works again.
    Recovered,
    /// It makes no progress.
    Failed(SubscriberFailure),
}

impl CommitPositions {
    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::CommitPositions {
        record::CommitPositions {
            time_ms: self.time_ms,
            commits: self.commits.iter().map(PositionCommit::to_record).collect(),
            archive: self.archive.as_deref().cloned(),
        }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(commit: record::CommitPositions) -> Result<Self, Malformed> {
        Ok(Self {
            time_ms: checked_time(commit.time_ms)?,
            commits: commit.commits.into_iter().map(PositionCommit::from_record).collect::<Result<_, _>>()?,
            archive: commit.archive.map(Box::new),
        })
    }
}

impl PositionCommit {
    fn to_record(&self) -> record::PositionCommit {
        record::PositionCommit {
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            reader: self.reader.kind().into(),
            name: self.reader.name().to_owned(),
            position: Some(position_to_record(self.position)),
            fence: self.fence.as_ref().map(Fence::to_record),
            action: self.action.into(),
            failure: match &self.health {
                ReportedHealth::Failed(failure) => Some(failure.to_record()),
                ReportedHealth::Unchanged | ReportedHealth::Recovered => None,
            },
            has_recovered: self.health == ReportedHealth::Recovered,
        }
    }

    fn from_record(commit: record::PositionCommit) -> Result<Self, Malformed> {
        let action = PositionAction::try_from(commit.action).map_err(|_| Malformed::Reader)?;
        Ok(Self {
            boundary: BoundaryHash(commit.boundary_hash),
            incarnation: checked_id(commit.incarnation)?,
            reader: match (commit.reader(), action) {
                (Reader::Source, PositionAction::Delete) => PositionReader::Source(commit.name),
                _ => PositionReader::new(commit.reader, commit.name)?,
            },
            action,
            position: place_from_record(commit.position)?,
            fence: commit.fence.map(Fence::from_record).transpose()?,
            health: match commit.failure {
                Some(failure) => ReportedHealth::Failed(SubscriberFailure::from_record(failure)),
                None if commit.has_recovered => ReportedHealth::Recovered,
                None => ReportedHealth::Unchanged,
            },
        })
    }
}
