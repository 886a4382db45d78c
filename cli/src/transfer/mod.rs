//! Moves one boundary between clusters, as lines of JSON or from a backup.
//!
//! ```text
//! running node ══ backup of the boundary ══► parts ──► lines ──► file      tidemark export
//! file ──► lines ──► parts ══► running cluster                             tidemark import
//! backup ──► parts ══► running cluster                                     tidemark restore --boundary
//! Orisun ══► parts ══► running cluster                                     tidemark import-orisun
//! ```
//!
//! **Invariant**: rows travel as they are stored, so positions, ids, write ids, contexts and groups are the same on the other
//! side. What a cluster derives from events, indexes above all, it derives anew.

pub mod export;
pub mod import;
pub(crate) mod in_memory;
mod line;
#[cfg(feature = "orisun")]
pub(crate) mod orisun;
mod parts;
mod upload;

pub use self::parts::Error as PartsError;

use bytes::Bytes;
use tidemark_proto::v1;
use tidemark_state_machine::StateDigest;

/// A part of a boundary.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Part {
    /// What it is; comes first.
    Head(Head),
    /// Some of its rows: physical keys and values.
    Rows(Vec<(Bytes, Bytes)>),
    /// An index that a user created.
    Index(v1::IndexDefinition),
    /// It is complete, and as it was written.
    End {
        /// Of all rows.
        digest: StateDigest,
        /// Conditional events that were still to be decided. They are not moved.
        left_out: u64,
    },
}

/// The definition of a boundary, and the state of its cluster when the rows were read.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Head {
    definition: v1::BoundaryDefinition,
    clock_ms: u64,
    last_event_id: u64,
    removed_to: Option<v1::Position>,
}

impl Head {
    fn finish_request(&self, incarnation: u64) -> v1::FinishImportRequest {
        v1::FinishImportRequest {
            boundary: self.definition.name.clone(),
            incarnation,
            clock_ms: self.clock_ms,
            removed_to: self.removed_to,
            last_event_id: self.last_event_id,
        }
    }
}

/// Rows that travel together: an entry of the log for each batch.
const BATCH_ROWS: usize = 512;

/// Their bytes, unless one row is larger.
const BATCH_BYTES: usize = 512 << 10;

/// Gathers rows until there are enough of them.
#[derive(Default)]
struct Batch {
    rows: Vec<(Bytes, Bytes)>,
    bytes: usize,
}

impl Batch {
    /// Adds a row; gives the rows before it if it would be too much with them.
    fn add(&mut self, key: Bytes, value: Bytes) -> Option<Part> {
        let bytes = key.len() + value.len();
        let is_full = self.rows.len() >= BATCH_ROWS || self.bytes + bytes > BATCH_BYTES;
        let full = if is_full { self.take() } else { None };
        self.bytes += bytes;
        self.rows.push((key, value));
        full
    }

    /// What is left.
    fn take(&mut self) -> Option<Part> {
        self.bytes = 0;
        (!self.rows.is_empty()).then(|| Part::Rows(std::mem::take(&mut self.rows)))
    }
}
