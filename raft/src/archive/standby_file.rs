//! The file in which a standby tells `archive promote` who it is and how far it has come. The functions block on disk.

use std::path::Path;

use prost::Message;
use tidemark_proto::record::StandbyFile;

use super::Result;
use crate::{files, vfs::RealVfs};

const NAME: &str = "standby";

/// Nothing if it is missing or damaged. A release below feature level 25 writes none.
pub fn read_standby_file(data_dir: &Path) -> Result<Option<StandbyFile>> {
    Ok(files::read(&RealVfs, &data_dir.join(NAME))?.and_then(|content| StandbyFile::decode(&*content).ok()))
}

pub(super) fn write(data_dir: &Path, file: &StandbyFile) -> Result<()> {
    Ok(files::replace(&RealVfs, &data_dir.join(NAME), &file.encode_to_vec())?)
}
