//! Decides which member this node is, and starts its Raft group.

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use tidemark_raft::{
    Handle, Identity,
    environment::{Clock, Environment, Executor, SystemRandom, TokioExecutor},
    log::Driver,
    network::grpc::{GrpcOptions, GrpcTransport, PeerIdentity},
    vfs::RealVfs,
};
use tidemark_storage::contract::Engine;

use super::{founders::Founders, join, moved_members::MovedMembers, rejoin};
use crate::{
    config::Config,
    node::{
        StartError,
        options::{SNAPSHOT_BLOCK_BYTES, segment_bytes},
        resources::disk,
    },
};

/// Its number.
pub(in crate::node) const RAFT_GROUP: u32 = 0;

/// What the Raft group is started with, besides the configuration.
pub(in crate::node) struct RaftGroupParts {
    pub(in crate::node) data_dir: PathBuf,
    pub(in crate::node) engine: Arc<dyn Engine>,
    pub(in crate::node) advertised: String,
    pub(in crate::node) grpc: GrpcOptions,
    pub(in crate::node) clock: Arc<dyn Clock>,
}

/// Starts the group as the member that the directory knows, that the configuration names, or that joins.
pub(in crate::node) async fn start_group(
    config: Config,
    parts: RaftGroupParts,
    executor: TokioExecutor,
) -> Result<(Handle, Environment), StartError> {
    let vfs = Arc::new(RealVfs);
    let clock = parts.clock;
    let random = Arc::new(SystemRandom);
    let executor: Arc<dyn Executor> = Arc::new(executor);
    // A directory knows its member, also one that has joined.
    let known = Identity::load(&*vfs, &parts.data_dir)?.map(|known| known.node_id);
    let node_id = config.cluster.node_id.or(known).unwrap_or_else(|| config.node_id());
    let founders = Founders::of(&config, node_id);
    let rejoined = rejoin::joined(&config, parts.grpc.certificates.as_ref(), &parts.data_dir).await?;
    let identity = match (rejoined, &config.cluster.join) {
        (Some(identity), _) => identity,
        (None, Some(address)) => {
            join::join(&config, address, parts.grpc.certificates.as_ref(), &*vfs, &*random, &parts.data_dir)
                .await?
        }
        (None, None) => {
            Identity::load_or_create(&*vfs, &*random, &parts.data_dir, founders.cluster_id, node_id)?
        }
    };
    let node_id = identity.node_id;
    let peer_identity = PeerIdentity { cluster_id: identity.cluster_id, group_id: RAFT_GROUP, node_id };
    let environment = Environment {
        clock,
        random,
        vfs,
        transport: Arc::new(MovedMembers {
            transport: GrpcTransport::new(peer_identity, parts.grpc),
            addresses: config.cluster.moved_members.clone(),
        }),
        executor,
    };
    let has_joined = identity.has_joined(&*environment.vfs, &parts.data_dir)?;
    let initial_members = if rejoined.is_some() || (founders.cluster_id.is_none() && has_joined) {
        // With an empty log it would begin a second cluster under the name of the one that it has joined.
        BTreeMap::new()
    } else {
        founders.members
    };
    let space = disk::space_options(&config, &parts.data_dir);
    let options = tidemark_raft::Options {
        data_dir: parts.data_dir,
        identity,
        group_id: RAFT_GROUP,
        initial_members,
        client_address: parts.advertised,
        engine: parts.engine,
        segment_bytes: segment_bytes(&config),
        log_cache_bytes: config.raft.log_cache_bytes,
        append_body_bytes: config.limits.peer_append_bytes.min(tidemark_raft::log::ENTRY_BYTES_MAX / 2),
        timing: tidemark_raft::Timing {
            heartbeat_ms: config.raft.heartbeat_ms,
            election_min_ms: config.raft.effective_election_min_ms(),
            election_max_ms: config.raft.election_max_ms,
        },
        retention: tidemark_raft::Retention {
            flush_interval_ms: config.storage.flush_interval_ms,
            snapshot_log_bytes: config.raft.snapshot_log_bytes,
            keep_log_bytes: config.raft.keep_log_bytes,
        },
        snapshot: tidemark_raft::snapshot::Options {
            block_bytes: SNAPSHOT_BLOCK_BYTES,
            bytes_per_second: config.raft.snapshot_bytes_per_second,
        },
        feature_level: config.feature_level(),
        log_driver: Driver::Thread,
    };
    let handle = tidemark_raft::start_supervised(options, environment.clone()).await?;
    tidemark_raft::space::monitor(handle.clone(), space).await;
    Ok((handle, environment))
}
