//! A base is a backup file in parts. Each part ends between two records of that file.
//!
//! From feature level 29 on, bases share their parts (`parts.rs`). Before, each has its own, which this module writes.

use bytes::{Buf, Bytes, buf};
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use tidemark_proto::record::ArchiveBase;
use tidemark_state_machine::StateDigest;
use tidemark_storage::tables;

use super::{
    Archive, Damage, Result,
    parts::{self, is_shared, list_name},
    record::OBJECT_BYTES,
};
use crate::{
    Handle, Operation,
    backup::{Encoder, Header, Reader},
};

pub(super) const FOLDER: &str = "0/base";

/// The object that stands for the whole base in an error.
pub(super) fn first_name(base: &ArchiveBase) -> String {
    if is_shared(base) { list_name(base) } else { part_name(base, 1) }
}

pub(super) fn part_name(base: &ArchiveBase, part: u64) -> String {
    format!("{FOLDER}/{:020}-{:016x}/{part:06}", base.record, base.random)
}

impl Archive {
    /// Returns the number of parts.
    pub(super) async fn write_base(
        &self,
        raft: &Handle,
        base: &ArchiveBase,
        mut encoder: Encoder,
    ) -> Result<u64> {
        let (mut pace, mut part, mut parts) = (raft.copy_pace(), Vec::new(), 0);
        loop {
            pace.wait().await;
            let read = raft.inner.replica.environment.background(move || (encoder.next_bytes(), encoder));
            let bytes;
            (bytes, encoder) = read.await;
            let bytes = bytes?;
            if bytes.is_none() || part.len() >= OBJECT_BYTES {
                parts += 1;
                let full = std::mem::take(&mut part);
                self.write(&part_name(base, parts), || full).await?;
            }
            let Some(bytes) = bytes else { return Ok(parts) };
            pace.sent(bytes.len());
            part.extend_from_slice(&bytes);
        }
    }

    /// Reads the header. The parts are read as the rows are taken.
    pub(super) async fn open_base(&self, base: &ArchiveBase) -> Result<BaseRows<'_>> {
        let (names, ends) = if is_shared(base) {
            let list = self.read_list(list_name(base)).await?;
            (Vec::from_iter(list.parts.iter().map(parts::name)), Some((list.head, list.tail)))
        } else {
            (Vec::from_iter((1..=base.parts).map(|part| part_name(base, part))), None)
        };
        let objects =
            stream::iter(names).map(async |name| Ok((name.clone(), self.read(name).await?.1))).buffered(2);
        let (head, tail) =
            ends.map(|(head, tail)| (Ok((list_name(base), head)), Ok((list_name(base), tail)))).unzip();
        let mut pieces = stream::iter(head).chain(objects).chain(stream::iter(tail)).boxed();
        let (name, first) =
            pieces.next().await.transpose()?.unwrap_or_else(|| (first_name(base), Bytes::new()));
        let reader = Reader::open(first.reader()).map_err(|error| Damage::Base(error).of(&name))?;
        let operation = Operation::begin("reads a base", reader.header().events);
        Ok(BaseRows { reader, name, pieces, operation })
    }

    /// Checks all rows.
    pub(super) async fn check_base(&self, base: &ArchiveBase) -> Result<StateDigest> {
        let mut rows = self.open_base(base).await?;
        while rows.next().await?.is_some() {}
        Ok(rows.reader.digest())
    }

    /// The names of the objects of a base.
    pub(super) async fn objects_of(&self, base: &ArchiveBase) -> Result<Vec<String>> {
        if !is_shared(base) {
            return Ok((1..=base.parts).map(|part| part_name(base, part)).collect());
        }
        let list = self.read_list(list_name(base)).await?;
        Ok(list.parts.iter().map(parts::name).chain([list_name(base)]).collect())
    }
}

/// A base that is being read.
pub(super) struct BaseRows<'a> {
    reader: Reader<buf::Reader<Bytes>>,
    /// Of the object that the reader has.
    name: String,
    pieces: BoxStream<'a, Result<(String, Bytes)>>,
    operation: Operation,
}

impl BaseRows<'_> {
    pub(super) fn header(&self) -> &Header {
        self.reader.header()
    }

    /// The rows so far are intact only once this returns nothing.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<(Bytes, Bytes)>>> {
        if self.reader.input_mut().get_ref().is_empty()
            && let Some((name, next)) = self.pieces.next().await.transpose()?
        {
            (*self.reader.input_mut(), self.name) = (next.reader(), name);
        }
        let rows = self.reader.next_rows().map_err(|error| Damage::Base(error).of(&self.name))?;
        let events = rows.iter().flatten().filter(|(key, _)| tables::is_event_key(key));
        self.operation.add(events.count() as u64);
        Ok(rows)
    }
}
