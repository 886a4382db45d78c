//! Extracts the parts of one boundary from a backup.

use std::{collections::BTreeSet, io::Read};

use bytes::Bytes;
use prost::Message;
use tidemark_proto::{record, v1};
use tidemark_raft::backup::{Damage, ReadError, Reader};
use tidemark_server::convert::{definition_to_message, index_to_message, position_to_message};
use tidemark_state_machine::{
    Boundary, BoundaryState, Event, Fault, conditional::is_pending, digest::DigestBuilder,
    index::CreatedIndex, positions::is_of_subscriber,
};
use tidemark_storage::{
    BoundaryHash,
    tables::{self, GroupRow},
};

use super::{Batch, Head, Part};

/// Why a boundary cannot be taken out of a backup.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The backup cannot be used.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// It has no such boundary, or one that took no events.
    #[error(
        "there is no active boundary {0:?}; a deleted boundary is only in backups from before its deletion"
    )]
    NoBoundary(String),
}

/// Reads a whole backup and hands the parts of the boundary `name` to `take`, until that wants no more.
pub fn visit<R: Read>(
    mut backup: Reader<R>,
    name: &str,
    mut take: impl FnMut(Part, u64) -> bool,
) -> Result<(), Error> {
    let mut sorting = RowFilter {
        name,
        hash: BoundaryHash::of(name),
        clock_ms: backup.header().clock_ms,
        last_event_id: backup.header().last_event_id,
        has_head: false,
        groups: BTreeSet::new(),
        left_out: 0,
        batch: Batch::default(),
        digest: DigestBuilder::new(),
    };
    loop {
        let offset = backup.offset();
        let Some(rows) = backup.next_rows()? else { break };
        for (key, value) in rows {
            let sorted = sorting.sort(key, value);
            // The checksums hold, so another release wrote it, or a mistake did.
            let sorted = sorted.map_err(|_| ReadError::Damaged { offset, damage: Damage::Undecodable })?;
            if !sorted.into_iter().all(|part| take(part, offset)) {
                return Ok(());
            }
        }
    }
    if !sorting.has_head {
        return Err(Error::NoBoundary(name.to_owned()));
    }
    let end = Part::End { digest: sorting.digest.finish(), left_out: sorting.left_out };
    let _ = sorting.batch.take().into_iter().chain([end]).all(|part| take(part, backup.offset()));
    Ok(())
}

struct RowFilter<'a> {
    name: &'a str,
    hash: BoundaryHash,
    clock_ms: u64,
    last_event_id: u64,
    has_head: bool,
    /// Epochs of the groups that were not deleted; their own rows come before all others.
    groups: BTreeSet<Bytes>,
    left_out: u64,
    batch: Batch,
    digest: DigestBuilder,
}

impl RowFilter<'_> {
    /// What a row adds to the boundary.
    fn sort(&mut self, key: Bytes, value: Bytes) -> Result<Vec<Part>, Fault> {
        if key.get(1..9) != Some(&self.hash.0.to_be_bytes()[..]) {
            return Ok(Vec::new());
        }
        let is_wanted = match key[0] {
            tables::BOUNDARIES => return Ok(self.head(&Boundary::decode(&key, &value)?)),
            tables::INDEXES => return indexes(&key, value),
            tables::EVENTS => {
                let event = Event::decode(tables::parse_event_key(&key)?, value.clone())?;
                // Expired events are invisible, so they are left out.
                event.stored.expires_at_ms.is_none_or(|expires_at_ms| expires_at_ms > self.clock_ms)
            }
            tables::CONSUMER_GROUPS => self.is_of_group(&key, &value)?,
            // A relay's place belongs to its stream, which stays where it is.
            tables::POSITIONS => is_of_subscriber(&key)?,
            tables::SCHEMAS | tables::TRACKING | tables::WRITE_CONTEXTS => true,
            tables::CONDITIONAL_EVENTS => {
                self.left_out += u64::from(is_pending(&key, &value)?);
                false
            }
            // Counters are derived, and idempotency keys serve only the clients of the source cluster.
            _ => false,
        };
        if !is_wanted {
            return Ok(Vec::new());
        }
        self.digest.add(&key, &value);
        Ok(self.batch.add(key, value).into_iter().collect())
    }

    fn head(&mut self, boundary: &Boundary) -> Vec<Part> {
        let definition = &boundary.definition;
        if definition.name != self.name || boundary.state != BoundaryState::Active {
            return Vec::new();
        }
        self.has_head = true;
        vec![Part::Head(Head {
            definition: v1::BoundaryDefinition {
                placement: None,
                ..definition_to_message(definition.clone())
            },
            clock_ms: self.clock_ms,
            last_event_id: self.last_event_id,
            removed_to: boundary.cut().map(position_to_message),
        })]
    }

    /// Whether the row is of a group that was not deleted.
    fn is_of_group(&mut self, key: &Bytes, value: &Bytes) -> Result<bool, Fault> {
        if tables::parse_group_row(key)? == GroupRow::Group {
            let row = record::ConsumerGroupRow::decode(value.clone())
                .map_err(|source| Fault::Undecodable { source })?;
            if !row.deleted {
                self.groups.insert(Bytes::copy_from_slice(&row.epoch.to_be_bytes()));
            }
            return Ok(!row.deleted);
        }
        // Tag, boundary and kind stand before the epoch.
        Ok(key.get(10..18).is_some_and(|epoch| self.groups.contains(epoch)))
    }
}

/// The indexes that users created.
fn indexes(key: &Bytes, value: Bytes) -> Result<Vec<Part>, Fault> {
    let corrupt = || Fault::CorruptRow { table: "indexes", key: key.to_vec(), source: None };
    let row = record::IndexesRow::decode(value).map_err(|source| Fault::Undecodable { source })?;
    let created = row.created.into_iter().map(|index| {
        let index = CreatedIndex::from_record(index).ok_or_else(corrupt)?;
        Ok(Part::Index(index_to_message(&index.definition)))
    });
    created.collect()
}
