//! A base is a backup file in parts. Each part ends between two records of that file.

use bytes::{Buf, Bytes};
use futures::{StreamExt, stream};
use tidemark_proto::record::ArchiveBase;
use tidemark_state_machine::StateDigest;

use super::{Archive, Damage, Result, record::OBJECT_BYTES};
use crate::{
    Handle,
    backup::{Encoder, Header, Reader},
};

pub(super) const FOLDER: &str = "0/base";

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

    /// Gives `visit` all rows. They are intact only if this succeeds.
    pub(super) async fn read_base(
        &self,
        base: &ArchiveBase,
        mut visit: impl FnMut(Vec<(Bytes, Bytes)>) -> Result<()>,
    ) -> Result<(Header, StateDigest)> {
        let mut parts = stream::iter(1..=base.parts).map(|part| self.read(part_name(base, part))).buffered(2);
        let invalid = |part| move |error| Damage::Base(error).of(part_name(base, part));
        let (_, first) = parts.next().await.transpose()?.unwrap_or_default();
        let (mut reader, mut part) = (Reader::open(first.reader()).map_err(invalid(1))?, 1);
        loop {
            if reader.input_mut().get_ref().is_empty()
                && let Some(next) = parts.next().await
            {
                (*reader.input_mut(), part) = (next?.1.reader(), part + 1);
            }
            match reader.next_rows().map_err(invalid(part))? {
                Some(rows) => visit(rows)?,
                None => return Ok((reader.header().clone(), reader.digest())),
            }
        }
    }
}
