//! A view of the database read block by block, in key order. Rows that a replica derives for itself stay out.

use std::{collections::VecDeque, ops::ControlFlow, sync::Arc};

use bytes::Bytes;
use tidemark_proto::peer;
use tidemark_state_machine::digest::DigestBuilder;
use tidemark_storage::{
    BoundaryHash, Position,
    contract::{KeyRange, Snapshot},
    error::Error,
    tables,
};

use super::block::BlockBuilder;

/// What is left of a view, and the digest of what was read.
pub(crate) struct Rows {
    view: Arc<dyn Snapshot>,
    /// Index entries can be most of a database, so they are passed over, not read and dropped.
    rest: VecDeque<KeyRange>,
    digest: DigestBuilder,
    events: u64,
}

impl Rows {
    pub(crate) fn new(view: Arc<dyn Snapshot>) -> Self {
        let index_entries = tables::table_range(tables::INDEX_ENTRIES);
        let before = KeyRange { lower: None, upper: index_entries.lower };
        let after = KeyRange { lower: index_entries.upper, upper: None };
        Self { view, rest: [before, after].into(), digest: DigestBuilder::new(), events: 0 }
    }

    /// The same rows, except the hashes of passwords and tokens.
    pub(crate) fn without_credentials(mut self) -> Self {
        let credentials = tables::table_range(tables::CREDENTIALS);
        let after = self.rest.pop_back().expect("the rows after the index entries");
        self.rest.push_back(KeyRange { lower: after.lower, upper: credentials.lower });
        self.rest.push_back(KeyRange { lower: credentials.upper, upper: after.upper });
        self
    }

    /// The rows of one boundary, and those that say which state they are of.
    pub(crate) fn of_boundary(view: Arc<dyn Snapshot>, boundary: BoundaryHash) -> Self {
        let own = tables::boundary_key(boundary);
        let own = KeyRange { upper: Some(tables::just_after(&own)), lower: Some(own) };
        let tables = tables::TABLES_OF_BOUNDARY.map(|tag| match tag {
            // No import needs the holds.
            tables::CONDITIONAL_EVENTS => KeyRange {
                upper: tables::pending_from(boundary, Position::START).upper,
                ..tables::boundary_range(tag, boundary)
            },
            _ => tables::boundary_range(tag, boundary),
        });
        let mut rest = vec![own, tables::table_range(tables::METADATA)];
        rest.extend(tables);
        rest.sort_by(|one, other| one.lower.cmp(&other.lower));
        Self { view, rest: rest.into(), digest: DigestBuilder::new(), events: 0 }
    }

    /// The next rows, at least `block_bytes` of them unless fewer remain; `None` when all were read.
    pub(crate) fn next_block(&mut self, block_bytes: usize) -> Result<Option<peer::SnapshotBlock>, Error> {
        let mut block = BlockBuilder::with_capacity(block_bytes);
        self.fill(&mut block, |_, _, bytes| bytes >= block_bytes)?;
        Ok((block.bytes() > 0).then(|| block.finish()))
    }

    /// Adds rows to `block` until it `ends_before` one. That gets the key, the size of the row, and the size of the block.
    pub(crate) fn fill(
        &mut self,
        block: &mut BlockBuilder,
        mut ends_before: impl FnMut(&[u8], usize, usize) -> bool,
    ) -> Result<(), Error> {
        while let Some(range) = self.rest.front_mut() {
            let mut next = None;
            self.view.copy(range, &mut |key, value| {
                if tables::is_local(key) {
                    return ControlFlow::Continue(());
                } else if ends_before(key, key.len() + value.len(), block.bytes()) {
                    next = Some(Bytes::copy_from_slice(key));
                    return ControlFlow::Break(());
                }
                block.push(key, value);
                self.digest.add(key, value);
                self.events += u64::from(tables::is_event_key(key));
                ControlFlow::Continue(())
            })?;
            if next.is_some() {
                range.lower = next;
                break;
            }
            self.rest.pop_front();
        }
        Ok(())
    }

    pub(crate) fn into_view(self) -> Arc<dyn Snapshot> {
        self.view
    }

    /// Events among the rows so far.
    pub(crate) fn events(&self) -> u64 {
        self.events
    }

    /// The digest and the number of the rows read so far.
    pub(crate) fn trailer(&self) -> peer::SnapshotTrailer {
        let digest = self.digest.finish();
        peer::SnapshotTrailer { row_count: digest.rows, digest: Bytes::copy_from_slice(&digest.hash) }
    }
}

#[cfg(test)]
mod tests {
    use tidemark_state_machine::digest::digest;
    use tidemark_storage::{
        contract::{Batch, Durability, Engine},
        model::{ModelDisk, ModelEngine},
    };

    use super::*;
    use crate::snapshot::block;

    #[test]
    fn blocks_of_any_size_hold_every_replicated_row_once_and_in_order() {
        let engine = ModelEngine::new(ModelDisk::new());
        let db = engine.create(std::path::Path::new("db")).expect("a fresh database");
        let mut batch = Batch::new();
        let keys = ["b1", "e1", "e2", "e3", "i1", "i2", "j1", "mclock", "mlocal/x", "x1"];
        for key in keys {
            batch.put(key.as_bytes(), &b"value"[..]);
        }
        db.commit(batch, Durability::Buffered).expect("the model takes it");
        let view = db.snapshot().expect("a view");
        for block_bytes in [1, 8, 9, 20, 1_000] {
            let mut rows = Rows::new(Arc::clone(&view));
            let mut found = Vec::new();
            while let Some(block) = rows.next_block(block_bytes).expect("readable") {
                found.extend(block::rows(&block).expect("intact").into_iter().map(|(key, _)| key));
            }
            let expected = ["b1", "e1", "e2", "e3", "j1", "mclock", "mformat", "x1"];
            assert_eq!(found, expected, "blocks of {block_bytes} bytes");
            assert_eq!(rows.events(), 3);
            let whole = digest(&*view).expect("readable");
            let trailer = rows.trailer();
            assert_eq!((trailer.row_count, trailer.digest.as_ref()), (whole.rows, &whole.hash[..]));
        }
    }
}
