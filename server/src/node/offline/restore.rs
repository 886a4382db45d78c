//! Makes the data directory of a configured node out of a backup.

use std::io::Read;

use tidemark_raft::{
    backup::{self, Reader, Restored, Target},
    error::StartError as GroupError,
};

use crate::{
    config::{Config, Engine},
    node::{
        StartError,
        membership::{founders::Founders, raft_group::RAFT_GROUP},
        options::{engine, segment_bytes},
    },
};

/// Why a data directory was not made; what there was of it is removed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// A node with the engine `memory` begins empty.
    #[error("the engine `memory` keeps nothing that could be restored: choose another one")]
    Memory,
    /// The engine could not be set up.
    #[error(transparent)]
    Engine(#[from] Box<StartError>),
    /// The backup cannot be used, or the directory not be written.
    #[error(transparent)]
    Backup(#[from] backup::RestoreError),
}

/// Restores `backup` into the data directory of the node that `config` describes, which must not run. Every initial member
/// needs the same; together they are a new cluster. `progress` gets the bytes that were read. Blocks on disk.
///
/// # Errors
///
/// [`RestoreError`].
pub fn restore<R: Read>(
    backup: Reader<R>,
    config: &Config,
    progress: impl Fn(u64),
) -> Result<Restored, RestoreError> {
    Ok(backup::restore(backup, &target(config)?, progress)?)
}

pub(in crate::node) fn target(config: &Config) -> Result<Target, RestoreError> {
    if config.engine == Engine::Memory {
        return Err(RestoreError::Memory);
    }
    let Founders { cluster_id, members } = Founders::of(config, config.node_id());
    if !members.contains_key(&config.node_id()) {
        let why = "only initial members are restored; with cluster.rejoin, start this node empty after them";
        return Err(Box::new(StartError::Group(GroupError::Configuration(why.to_owned()))).into());
    }
    Ok(Target {
        data_dir: config.data_dir.clone(),
        node_id: config.node_id(),
        cluster: cluster_id,
        group_id: RAFT_GROUP,
        members,
        engine: engine(config).map_err(Box::new)?,
        segment_bytes: segment_bytes(config),
    })
}
