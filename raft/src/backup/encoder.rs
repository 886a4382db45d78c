//! Writes a backup piece by piece from one view of the database.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use tidemark_state_machine::{Fault, counters, read};
use tidemark_storage::{BoundaryHash, contract::Snapshot};

use super::{
    Header,
    frame::{self, Kind},
    point::Point,
};
use crate::{
    identity::Identity,
    snapshot::{block::BlockBuilder, rows::Rows},
};

/// A backup that is being written. It keeps its view of the database, and with it old data, until it is dropped.
pub struct Encoder {
    rows: Rows,
    block_bytes: usize,
    events_total: u64,
    next: Next,
}

enum Next {
    Header(Box<Header>),
    Block,
    Nothing,
}

/// Adds the counts and the feature level by which a restore prepares its database.
fn with_contents(
    header: Header,
    view: &dyn Snapshot,
    boundary: Option<BoundaryHash>,
) -> Result<Header, Fault> {
    let counted = match boundary {
        Some(hash) => counters::counters(view, hash)?,
        None => counters::total(view)?,
    };
    Ok(Header {
        events: counted.events,
        event_bytes: counted.bytes,
        feature_level: read::feature_level(view)?,
        ..header
    })
}

impl Encoder {
    /// Begins a backup of `view`, which a member took at `taken_at_ms` of its wall clock; of everything in it, or of one
    /// boundary. Blocks on disk.
    pub(crate) fn new(
        view: Arc<dyn Snapshot>,
        boundary: Option<&str>,
        member: &Identity,
        group_id: u32,
        taken_at_ms: u64,
        block_bytes: usize,
    ) -> Result<Self, Fault> {
        let Point { applied, last_event_id, clock_ms } = Point::read(&*view)?;
        let hash = boundary.map(BoundaryHash::of);
        let header = Header {
            cluster_id: Bytes::copy_from_slice(&member.cluster_id),
            group_id,
            node_id: member.node_id,
            release: env!("CARGO_PKG_VERSION").to_owned(),
            taken_at_ms,
            applied,
            last_event_id,
            clock_ms,
            boundary: boundary.unwrap_or_default().to_owned(),
            ..Header::default()
        };
        let header = with_contents(header, &*view, hash)?;
        let rows = match hash {
            Some(hash) => Rows::of_boundary(view, hash),
            None if tidemark_state_machine::seeded!(BackupHasCredentials) => Rows::new(view),
            None => Rows::new(view).without_credentials(),
        };
        Ok(Self { rows, block_bytes, events_total: header.events, next: Next::Header(Box::new(header)) })
    }

    /// Writes a backup anew whose rows were loaded into `view` and changed there. Blocks on disk.
    ///
    /// # Errors
    ///
    /// When the database cannot be read.
    pub fn again(view: Arc<dyn Snapshot>, header: Header, block_bytes: usize) -> Result<Self, Fault> {
        let header = with_contents(header, &*view, None)?;
        Ok(Self {
            rows: Rows::new(view),
            block_bytes,
            events_total: header.events,
            next: Next::Header(Box::new(header)),
        })
    }

    /// Makes a backup of everything include the hashes of passwords and tokens. Call it before any bytes are taken.
    #[must_use]
    pub fn with_credentials(mut self) -> Self {
        if let Next::Header(header) = &mut self.next
            && header.boundary.is_empty()
        {
            header.credentials = true;
            self.rows = Rows::new(self.rows.into_view());
        }
        self
    }

    /// The next bytes of the file; `None` when it is complete. Blocks on disk.
    ///
    /// # Errors
    ///
    /// When the database cannot be read. What was written so far is no backup then, and no reader takes it for one.
    pub fn next_bytes(&mut self) -> Result<Option<Bytes>, Fault> {
        let mut bytes = BytesMut::new();
        self.next = match &self.next {
            Next::Header(header) => {
                frame::put_head(&mut bytes);
                frame::put_record(&mut bytes, Kind::Header, &**header);
                Next::Block
            }
            Next::Block => match self.rows.next_block(self.block_bytes)? {
                Some(block) => {
                    frame::put_record(&mut bytes, Kind::Block, &block);
                    Next::Block
                }
                None => {
                    frame::put_record(&mut bytes, Kind::Trailer, &self.rows.trailer());
                    Next::Nothing
                }
            },
            Next::Nothing => return Ok(None),
        };
        Ok(Some(bytes.freeze()))
    }

    /// The rows after the header, for a caller that chooses the blocks. Once it has taken all, the next bytes are the trailer.
    pub(crate) fn rows(&mut self) -> &mut Rows {
        &mut self.rows
    }

    /// The bytes of such a block in the file.
    pub(crate) fn encode(block: BlockBuilder) -> Vec<u8> {
        let mut bytes = BytesMut::new();
        frame::put_record(&mut bytes, Kind::Block, &block.finish());
        bytes.into()
    }

    /// Events in what was written so far.
    pub fn events(&self) -> u64 {
        self.rows.events()
    }

    /// Events that the backup will have.
    pub fn events_total(&self) -> u64 {
        self.events_total
    }
}
