//! The records in `log/`: their names, their validation, and the entries in them.

use std::ops::RangeInclusive;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use prost::Message;
use tidemark_proto::{
    peer,
    record::{ArchiveManifest, ArchiveRecord},
};

use super::{
    Archive, Damage, Keys, Result, Tip,
    objects::{Seal, hash_of},
};
use crate::{network::messages, types::Entry};

pub(super) const FOLDER: &str = "0/log";

/// A record or a part of a base closes at about this size.
pub(super) const OBJECT_BYTES: usize = 8 << 20;

/// A day has up to 86,400 records, so the latency of a bucket would dominate a replay.
const READ_AHEAD: usize = 8;

/// No block of LZ4 is more compact.
const COMPRESSION_MAX: u64 = 255;

pub(super) fn name(number: u64) -> String {
    format!("{FOLDER}/{number:020}")
}

/// The number with which a name in `folder` begins, and the rest.
pub(super) fn split_name<'a>(folder: &str, name: &'a str) -> Option<(u64, &'a str)> {
    let (digits, rest) = name.strip_prefix(folder)?.strip_prefix('/')?.split_at_checked(20)?;
    Some((digits.parse().ok()?, rest))
}

#[derive(Clone, Debug, Default)]
pub(super) struct Record {
    pub(super) number: u64,
    pub(super) seal: Seal,
    pub(super) content: ArchiveRecord,
}

impl Archive {
    pub(super) async fn record(&self, number: u64) -> Result<Record> {
        let (seal, content) = self.read(name(number)).await?;
        Record::decode(number, seal, content)
    }

    pub(super) fn records(&self, numbers: RangeInclusive<u64>) -> impl Stream<Item = Result<Record>> + Unpin {
        stream::iter(numbers).map(|number| self.record(number)).buffered(READ_AHEAD)
    }
}

impl Record {
    fn decode(number: u64, seal: Seal, content: Bytes) -> Result<Self> {
        let content = ArchiveRecord::decode(content).ok().filter(|content| match &content.manifest {
            Some(manifest) => {
                content.manifest_number == number && is_valid(manifest, content.timeline, number)
            }
            None => (1..number).contains(&content.manifest_number),
        });
        Ok(Self { number, seal, content: content.ok_or_else(|| Damage::Undecodable.of(name(number)))? })
    }

    /// They are consecutive, and end at the record's index.
    pub(super) fn entries(&self) -> Result<Vec<Entry>> {
        unpack(&self.content).ok_or_else(|| Damage::Undecodable.of(name(self.number)))
    }

    pub(super) fn check_follows(&self, hash: &Bytes) -> Result<()> {
        if self.content.previous == hash { Ok(()) } else { Err(Damage::Chain.of(name(self.number))) }
    }
}

fn is_valid(manifest: &ArchiveManifest, timeline: u64, number: u64) -> bool {
    manifest.timelines.last().is_some_and(|newest| newest.id == timeline)
        && (1..=number).contains(&manifest.first_record)
        && manifest.bases.is_sorted_by_key(|base| base.record)
        && manifest.bases.iter().all(|base| (manifest.first_record - 1..number).contains(&base.record))
        && manifest.breaks.is_sorted_by_key(|end| end.record)
}

pub(super) fn entry_hash(entry: &Entry) -> Bytes {
    hash_of(&messages::entry(entry.clone()).encode_to_vec())
}

pub(super) fn pack(entries: Vec<Entry>, mut record: ArchiveRecord) -> ArchiveRecord {
    let Some(last) = entries.last() else { return record };
    (record.index, record.entry_hash) = (last.log_id.index, entry_hash(last));
    let entries = Vec::from_iter(entries.into_iter().map(messages::entry));
    let mut block = Vec::with_capacity(entries.iter().map(|entry| entry.encoded_len() + 5).sum());
    for entry in entries {
        entry.encode_length_delimited(&mut block).expect("the buffer grows");
    }
    ArchiveRecord {
        entries: lz4_flex::block::compress(&block).into(),
        entries_bytes: block.len() as u64,
        ..record
    }
}

fn unpack(record: &ArchiveRecord) -> Option<Vec<Entry>> {
    let mut entries = Vec::new();
    if record.entries_bytes > record.entries.len() as u64 * COMPRESSION_MAX {
        return None;
    } else if !record.entries.is_empty() {
        let mut block =
            Bytes::from(lz4_flex::block::decompress(&record.entries, record.entries_bytes as usize).ok()?);
        while !block.is_empty() {
            entries.push(messages::entry_from(peer::Entry::decode_length_delimited(&mut block).ok()?).ok()?);
        }
    }
    let indexes = entries.iter().rev().map(|entry| entry.log_id.index);
    indexes.eq((0..=record.index).rev().take(entries.len())).then_some(entries)
}

/// Reads any bytes as an object, and as the decrypted content of a record or a manifest.
pub fn fuzz(bytes: &[u8]) {
    let bytes = Bytes::copy_from_slice(bytes);
    let keys = Keys::parse(&"0".repeat(64)).expect("a key");
    assert!(keys.open("", bytes.clone()).is_err(), "only a writer with the key makes an object");
    let Ok(content) = ArchiveRecord::decode(bytes.clone()) else { return };
    let number = content.manifest_number.saturating_add(content.manifest.is_none().into());
    let Ok(record) = Record::decode(number, Seal::default(), bytes) else { return };
    drop(record.entries());
    if let Some(manifest) = content.manifest {
        let mut tip = Tip { record, manifest };
        drop((tip.status(0), tip.promotion([0; 16]), tip.expiring(content.clock_ms)));
        super::tip::retire(&mut tip.manifest, content.clock_ms);
        assert!(is_valid(&tip.manifest, content.timeline, number), "expiry keeps a manifest valid");
    }
}
