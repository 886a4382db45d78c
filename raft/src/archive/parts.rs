//! The objects of bases that share their parts (ADR 063). They have a folder of their own, in which earlier releases delete nothing.

use prost::Message;
use tidemark_proto::record::{ArchiveBase, ArchivePart, ArchivePartList, UnfinishedBase};
use tidemark_state_machine::command::FEATURE_LEVEL_LARGE_STORES;

use super::{Archive, Damage, Result};

pub(super) const FOLDER: &str = "0/parts";

/// It depends only on a field that earlier releases keep when they copy a manifest.
pub(super) fn is_shared(base: &ArchiveBase) -> bool {
    base.feature_level >= FEATURE_LEVEL_LARGE_STORES
}

fn folder(record: u64, random: u64) -> String {
    format!("{FOLDER}/{record:020}-{random:016x}")
}

pub(super) fn name(part: &ArchivePart) -> String {
    format!("{}/{:06}", folder(part.record, part.random), part.number)
}

pub(super) fn list_name(base: &ArchiveBase) -> String {
    format!("{}/list", folder(base.record, base.random))
}

pub(super) fn unfinished_name(base: &UnfinishedBase) -> String {
    format!("{}/list-{:06}", folder(base.record, base.random), base.list)
}

impl Archive {
    pub(super) async fn read_list(&self, name: String) -> Result<ArchivePartList> {
        ArchivePartList::decode(self.read(name.clone()).await?.1).map_err(|_| Damage::Undecodable.of(name))
    }

    pub(super) async fn write_list(&self, name: &str, list: ArchivePartList) -> Result<()> {
        self.write(name, move || list.encode_to_vec()).await.map(drop)
    }
}
