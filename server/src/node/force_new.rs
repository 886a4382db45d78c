//! Makes a cluster of its own out of one stopped node.

use std::sync::Arc;

use tidemark_raft::{
    ForceNewReport,
    environment::{Environment, SystemClock, SystemRandom, TokioExecutor},
    network::grpc::{GrpcTransport, PeerIdentity},
    vfs::RealVfs,
};

use super::{
    StartError,
    options::{engine, grpc_options},
    raft_group::RAFT_GROUP,
};
use crate::config::Config;

/// Makes the stopped node of `config.data_dir` the only voter of a new cluster. Blocks on disk.
///
/// # Errors
///
/// [`StartError`] when the node runs, or its directory is damaged, unreadable or empty.
pub async fn force_new(config: &Config) -> Result<ForceNewReport, StartError> {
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
