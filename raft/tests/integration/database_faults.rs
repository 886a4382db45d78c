//! A database whose disk fails under a running member: the member stops and says why, whichever operation finds the
//! failure first.

use std::{collections::BTreeMap, path::Path, sync::Arc, time::Duration};

use tidemark_raft::{
    Handle, Identity, Leadership, Options, Retention, Timing, cluster_id,
    environment::{Environment, SystemClock, SystemRandom, TokioExecutor},
    log::Driver,
    network::grpc::{GrpcOptions, GrpcTransport, PeerIdentity},
    snapshot,
    vfs::RealVfs,
};
use tidemark_state_machine::{Command, command::Tick};
use tidemark_storage::model::ModelDisk;

use crate::breakable::{Breakable, Trouble};

const PATIENCE: Duration = Duration::from_secs(60);

/// The only member of its group.
async fn start(data_dir: &Path, engine: Breakable) -> Handle {
    let (vfs, random) = (Arc::new(RealVfs), Arc::new(SystemRandom));
    let members = BTreeMap::from([(1, "127.0.0.1:1".to_owned())]);
    let cluster_id = cluster_id("faults", &members.clone().into_iter().collect::<Vec<_>>());
    let identity =
        Identity::load_or_create(&*vfs, &*random, data_dir, Some(cluster_id), 1).expect("it is new");
    let grpc = GrpcOptions {
        certificates: None,
        message_bytes_max: 1 << 20,
        connect_timeout: Duration::from_secs(1),
        keep_alive: Duration::from_secs(1),
    };
    let environment = Environment {
        clock: Arc::new(SystemClock::default()),
        random,
        vfs,
        transport: Arc::new(GrpcTransport::new(PeerIdentity { cluster_id, group_id: 0, node_id: 1 }, grpc)),
        executor: Arc::new(TokioExecutor::new(tokio::runtime::Handle::current())),
    };
    let options = Options {
        data_dir: data_dir.to_owned(),
        identity,
        group_id: 0,
        initial_members: members,
        client_address: String::new(),
        engine: Arc::new(engine),
        segment_bytes: 1 << 20,
        log_cache_bytes: 1 << 20,
        append_body_bytes: 1 << 20,
        timing: Timing { heartbeat_ms: 50, election_min_ms: 200, election_max_ms: 400 },
        retention: Retention {
            flush_interval_ms: 50,
            snapshot_log_bytes: 64 << 20,
            keep_log_bytes: 32 << 20,
        },
        snapshot: snapshot::Options { block_bytes: 1 << 16, bytes_per_second: 1 << 30 },
        feature_level: tidemark_state_machine::command::FEATURE_LEVEL,
        log_driver: Driver::Thread,
    };
    tidemark_raft::start_supervised(options, environment).await.expect("it starts")
}

async fn stops(trouble: Trouble, expected: &str) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let engine = Breakable::new(ModelDisk::default());
    let raft = start(dir.path(), engine.clone()).await;
    let mut leadership = raft.leadership();
    let ready = leadership.wait_for(|now| matches!(now, Leadership::Ready { .. }));
    let ready = *tokio::time::timeout(PATIENCE, ready).await.expect("it leads in time").expect("it runs");
    let Leadership::Ready { term } = ready else { unreachable!("it was waited for") };
    assert_eq!(*raft.fault().borrow(), None);
    engine.has(trouble);
    let tick = Command::Tick(Tick { time_ms: 1 }).encode(0);
    // Its outcome is known only if the disk refuses nothing but syncs.
    drop(raft.propose(tick, term).await);
    let mut fault = raft.fault();
    let fault = tokio::time::timeout(PATIENCE, fault.wait_for(Option::is_some)).await;
    let fault = fault.expect("it stops in time").expect("it says why").clone().unwrap_or_default();
    assert!(fault.contains(expected) && fault.contains("/data/kv"), "{trouble:?}: {fault}");
    raft.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_that_cannot_be_written_stops_its_member() {
    stops(Trouble::Writes, "cannot write to").await;
    stops(Trouble::Space, "no space left to write to").await;
}

/// A later sync would succeed and prove nothing: the system has dropped the pages that it could not write. So the
/// log, which still has what they held, must keep those entries.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_sync_of_the_database_that_fails_is_final() {
    stops(Trouble::Syncs, "cannot sync").await;
}
