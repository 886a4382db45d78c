//! The objects of the simulated archive. It decrypts records without the product's reader, and notes each change for the invariants.

use std::collections::{BTreeMap, BTreeSet};

use prost::{Message, bytes::Bytes};
use ring::{
    aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce},
    hkdf::{HKDF_SHA256, Salt},
};
use tidemark_proto::record::{ArchiveBase, ArchiveManifest, ArchivePartList, ArchiveRecord};

use crate::history::{Archived, Expiry, StoredRecord};

pub(super) const KEY: [u8; 32] = [7; 32];

#[derive(Clone, Default)]
pub(super) struct Bucket {
    pub(super) objects: BTreeMap<String, Bytes>,
    /// The newest one.
    pub(super) manifest: ArchiveManifest,
    /// The last entry of the newest record.
    pub(super) last_index: u64,
    last_record: u64,
    /// The objects that each list has ever named, by the name of the list.
    lists: BTreeMap<String, Vec<String>>,
}

impl Bucket {
    /// `clock_ms` is the replicated clock of the writer.
    pub(super) fn create(&mut self, name: &str, object: &Bytes, clock_ms: u64, seen: &mut Archived) -> bool {
        if self.objects.contains_key(name) {
            return false;
        }
        self.objects.insert(name.to_owned(), object.clone());
        if name.contains("/list") {
            let list = ArchivePartList::decode(&*open(name, object)).expect("a list");
            let parts = list
                .parts
                .iter()
                .map(|part| format!("{}/{:06}", folder(part.record, part.random), part.number));
            self.lists.insert(name.to_owned(), parts.collect());
        }
        // A late request may recreate a retired number.
        let record = decrypt(name, object).filter(|(number, _)| *number >= self.manifest.first_record);
        let Some((number, record)) = record else { return true };
        let (hash, previous) = (blake3::hash(object), blake3::Hash::from_slice(&record.previous).ok());
        seen.records.push(StoredRecord {
            number,
            timeline: record.timeline,
            epoch: record.epoch,
            hash,
            previous,
        });
        (self.last_record, self.last_index) = (number, record.index);
        if let Some(manifest) = record.manifest {
            let retires = self.manifest.bases.iter().any(|base| !manifest.bases.contains(base));
            if retires && manifest.scrubbed <= self.manifest.scrubbed {
                let oldest_ms = manifest.bases.first().map_or(u64::MAX, |base| base.clock_ms);
                seen.expiries
                    .push(Expiry { oldest_ms, keep_from_ms: clock_ms.saturating_sub(manifest.keep_ms) });
            }
            self.manifest = manifest;
            seen.missing.extend(self.needed().into_iter().filter(|name| !self.objects.contains_key(name)));
        }
        true
    }

    pub(super) fn delete(&mut self, name: &str, seen: &mut Archived) {
        if self.objects.remove(name).is_some() {
            seen.missing.extend(self.needed().take(name));
        }
    }

    /// The objects that the manifest needs, without the first record of each timeline and the last record.
    pub(super) fn expendable(&self) -> BTreeSet<String> {
        let mut names = self.needed();
        let firsts = self.manifest.timelines.iter().map(|timeline| timeline.first_record);
        for number in firsts.chain([self.last_record]) {
            names.remove(&format!("0/log/{number:020}"));
        }
        names
    }

    /// Whether the manifest promises that a replay from `base` reaches the entry `index`.
    pub(super) fn covers(&self, base: &ArchiveBase, index: u64) -> bool {
        let end = self.manifest.breaks.iter().find(|end| end.record >= base.record);
        (base.index..=end.map_or(self.last_index, |end| end.index)).contains(&index)
    }

    /// The objects that a replay from `base` reads first.
    pub(super) fn start_of(&self, base: &ArchiveBase) -> Vec<String> {
        self.objects_of(base).chain((base.record + 1..self.last_record).take(3).map(record_name)).collect()
    }

    fn needed(&self) -> BTreeSet<String> {
        let ArchiveManifest { timelines, bases, .. } = &self.manifest;
        let records = bases.first().map_or(1, |base| base.record + 1)..=self.last_record;
        let fences = timelines.iter().map(|timeline| timeline.first_record);
        let unfinished = self.manifest.unfinished.iter().flat_map(|base| {
            self.with_parts(format!("{}/list-{:06}", folder(base.record, base.random), base.list))
        });
        let of_bases = bases.iter().flat_map(|base| self.objects_of(base));
        records.chain(fences).map(record_name).chain(of_bases).chain(unfinished).collect()
    }

    fn objects_of(&self, base: &ArchiveBase) -> impl Iterator<Item = String> {
        let own =
            (1..=base.parts).map(|part| format!("0/base/{:020}-{:016x}/{part:06}", base.record, base.random));
        let list = (base.parts == 0).then(|| format!("{}/list", folder(base.record, base.random)));
        own.chain(list.into_iter().flat_map(|list| self.with_parts(list)))
    }

    fn with_parts(&self, list: String) -> impl Iterator<Item = String> + use<'_> {
        self.lists.get(&list).into_iter().flatten().cloned().chain([list])
    }
}

fn record_name(number: u64) -> String {
    format!("0/log/{number:020}")
}

fn folder(record: u64, random: u64) -> String {
    format!("0/parts/{record:020}-{random:016x}")
}

/// The number and the content, if the object is a record.
pub(super) fn decrypt(name: &str, object: &[u8]) -> Option<(u64, ArchiveRecord)> {
    let number = name.strip_prefix("0/log/")?.parse().expect("a record has a number");
    Some((number, ArchiveRecord::decode(&*open(name, object)).expect("a record")))
}

fn open(name: &str, object: &[u8]) -> Vec<u8> {
    let (header, mut sealed) = (&object[..52], object[52..].to_vec());
    let secret = Salt::new(HKDF_SHA256, &header[20..]).extract(&KEY);
    let key = secret.expand(&[b"tidemark archive object"], &CHACHA20_POLY1305).expect("a key is short");
    let (nonce, associated) =
        (Nonce::assume_unique_for_key([0; 12]), Aad::from([header, name.as_bytes()].concat()));
    let content = LessSafeKey::new(key.into()).open_in_place(nonce, associated, &mut sealed);
    content.expect("the documented format").to_vec()
}
