//! Examines the data directory of a node that does not run.

use std::path::Path;

use tidemark_raft::{
    examination::{self, Examination},
    vfs::RealVfs,
};
use tidemark_storage::EngineOptions;

use crate::node::{StartError, membership::raft_group::RAFT_GROUP};

/// Reads everything in `dir` and changes nothing, whichever engine of this build the node has. Blocks on disk.
///
/// # Errors
///
/// [`StartError::Engine`]. What is wrong with the directory is in the examination.
pub fn examine(dir: &Path) -> Result<Examination, StartError> {
    let engines = tidemark_storage::available().iter();
    let engines = engines.map(|name| tidemark_storage::by_name(name, &EngineOptions::default()));
    let engines = engines.collect::<Result<Vec<_>, _>>().map_err(StartError::Engine)?;
    Ok(examination::examine(&RealVfs, &engines, dir, RAFT_GROUP))
}
