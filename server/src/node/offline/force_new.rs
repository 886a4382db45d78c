//! Makes a cluster of its own out of one stopped node.

use std::sync::Arc;

use tidemark_raft::{
    ForceNewReport, Identity,
    archive::Standby,
    environment::{Environment, SystemClock, SystemRandom, TokioExecutor},
    error::StartError as GroupError,
    network::grpc::{GrpcTransport, PeerIdentity},
    vfs::RealVfs,
};
use tidemark_storage::error::{Error as StorageError, Usage};

use super::restore::target;
use crate::{
    config::{Config, Engine},
    node::{
        StartError,
        archive::{not_started, refused},
        membership::raft_group::RAFT_GROUP,
        options::{engine, grpc_options},
    },
};

/// Makes the stopped member or standby of `config.data_dir` the only voter of a new cluster, whichever engine it has. Blocks on disk.
///
/// # Errors
///
/// [`StartError`] when the node runs, or its directory is damaged, unreadable or empty.
pub async fn force_new(config: &Config) -> Result<ForceNewReport, StartError> {
    let other = if config.engine == Engine::Sqlite { Engine::RocksDb } else { Engine::Sqlite };
    match with_engine(config).await {
        Err(StartError::Group(GroupError::Database {
            source: StorageError::Usage(Usage::NoDatabase { .. }),
            ..
        })) if other.compiled_in() => with_engine(&Config { engine: other, ..config.clone() }).await,
        forced => forced,
    }
}

async fn with_engine(config: &Config) -> Result<ForceNewReport, StartError> {
    if let Err(GroupError::Standby { .. }) = Identity::read(&RealVfs, &config.data_dir) {
        return target(config)
            .map_err(refused)
            .and_then(|target| Standby::force_new(&target))
            .map_err(not_started);
    }
    // No other node is called.
    let nobody = PeerIdentity { cluster_id: [0; 16], group_id: RAFT_GROUP, node_id: 0 };
    let environment = Environment {
        clock: Arc::new(SystemClock::default()),
        random: Arc::new(SystemRandom),
        vfs: Arc::new(RealVfs),
        transport: Arc::new(GrpcTransport::new(nobody, grpc_options(config)?)),
        executor: Arc::new(TokioExecutor::new(tokio::runtime::Handle::current())),
    };
    Ok(tidemark_raft::force_new(&config.data_dir, RAFT_GROUP, engine(config)?, environment).await?)
}
