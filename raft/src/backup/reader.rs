//! Reads a backup and verifies every part of it.

use std::io::Read;

use bytes::Bytes;
use prost::Message;
use tidemark_proto::peer::{SnapshotBlock, SnapshotTrailer};
use tidemark_state_machine::{StateDigest, digest::DigestBuilder};
use tidemark_storage::{Overlay, tables};

use super::{
    Header,
    error::{Damage, ReadError},
    frame::{self, Kind},
    point::Point,
};
use crate::snapshot::block;

/// A backup that is being read.
pub struct Reader<R> {
    input: R,
    header: Header,
    /// Where the next record begins.
    offset: u64,
    last_key: Option<Bytes>,
    digest: DigestBuilder,
    /// The rows that the header must agree with.
    point: Overlay<'static>,
}

impl<R: Read> Reader<R> {
    /// Reads the beginning. `input` should be buffered.
    ///
    /// # Errors
    ///
    /// [`ReadError`].
    pub fn open(mut input: R) -> Result<Self, ReadError> {
        frame::read_head(&mut input)?;
        let offset = frame::HEAD_BYTES as u64;
        let (kind, payload, length) = frame::read_record(&mut input, offset)?;
        let damaged = |damage| ReadError::Damaged { offset, damage };
        if kind != Kind::Header {
            return Err(damaged(Damage::Misplaced));
        }
        let header = Header::decode(payload).map_err(|_| damaged(Damage::Undecodable))?;
        Ok(Self {
            input,
            header,
            offset: offset + length,
            last_key: None,
            digest: DigestBuilder::new(),
            point: Overlay::empty(),
        })
    }

    /// The header of the backup.
    pub fn header(&self) -> &Header {
        &self.header
    }

    pub(crate) fn input_mut(&mut self) -> &mut R {
        &mut self.input
    }

    /// Bytes of the file that were read and found intact.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// The digest of the rows so far.
    pub fn digest(&self) -> StateDigest {
        self.digest.finish()
    }

    /// The next rows in key order. `None` means that the backup is complete and intact; do nothing permanent with
    /// its rows before that.
    ///
    /// # Errors
    ///
    /// [`ReadError`].
    pub fn next_rows(&mut self) -> Result<Option<Vec<(Bytes, Bytes)>>, ReadError> {
        let offset = self.offset;
        let damaged = |damage| ReadError::Damaged { offset, damage };
        let (kind, payload, length) = frame::read_record(&mut self.input, offset)?;
        let rows = match kind {
            Kind::Header => return Err(damaged(Damage::Misplaced)),
            Kind::Block => {
                let block = SnapshotBlock::decode(payload).map_err(|_| damaged(Damage::Undecodable))?;
                let rows = block::rows(&block).map_err(|error| damaged(error.into()))?;
                rows.iter().try_for_each(|(key, value)| self.check(key, value)).map_err(damaged)?;
                // A slice would keep the whole block in memory.
                self.last_key = self.last_key.as_deref().map(Bytes::copy_from_slice);
                Some(rows)
            }
            Kind::Trailer => {
                let trailer = SnapshotTrailer::decode(payload).map_err(|_| damaged(Damage::Undecodable))?;
                self.check_end(&trailer).map_err(damaged)?;
                if !frame::is_at_end(&mut self.input)? {
                    return Err(ReadError::Damaged { offset: offset + length, damage: Damage::Trailing });
                }
                None
            }
        };
        self.offset += length;
        Ok(rows)
    }

    fn check(&mut self, key: &Bytes, value: &Bytes) -> Result<(), Damage> {
        if self.last_key.as_ref().is_some_and(|last| last >= key) {
            return Err(Damage::Order);
        }
        if tables::is_local(key) {
            return Err(Damage::LocalRow);
        }
        if Point::is_told_by(key) {
            self.point.put(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        }
        self.digest.add(key, value);
        self.last_key = Some(key.clone());
        Ok(())
    }

    fn check_end(&self, trailer: &SnapshotTrailer) -> Result<(), Damage> {
        let hash = trailer.digest.as_ref().try_into().map_err(|_| Damage::Undecodable)?;
        let (found, wanted) = (self.digest(), StateDigest { hash, rows: trailer.row_count });
        if found != wanted {
            return Err(Damage::Digest { found, wanted });
        }
        let point = Point::read(&self.point).map_err(|_| Damage::Undecodable)?;
        if point == Point::named_by(&self.header) { Ok(()) } else { Err(Damage::Header) }
    }
}
