//! A real standby in a temporary directory. Once it is promoted, a simulated node starts on a copy of that.

use std::{collections::BTreeMap, path::Path, sync::Arc, thread, time::Duration};

use futures::FutureExt;
use tempfile::TempDir;
use tidemark_raft::{
    archive::{Archive, Error, Standby, Step, read_standby_file},
    backup::Target,
};
use tidemark_storage::model::{ModelDisk, ModelEngine};
use tokio::{task::JoinSet, time::sleep};

use crate::simulation::{
    cluster::HEALTHY_SYNC,
    histories::{restore::copy, site::SEGMENT_BYTES},
    node::{Node, engine},
};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct SimulatedStandby {
    node: Node,
    target: Target,
    disk: ModelDisk,
    process: JoinSet<()>,
    directory: TempDir,
}

impl SimulatedStandby {
    /// `node` must be down and empty.
    pub(super) fn new(node: Node, founders: [u8; 16], members: BTreeMap<u64, String>) -> Self {
        let (directory, disk) =
            (TempDir::new().expect("there is room for temporary files"), ModelDisk::new());
        let target = Target {
            data_dir: directory.path().to_owned(),
            node_id: node.id(),
            cluster: Some(founders),
            group_id: 0,
            members,
            engine: engine::of_node(
                node.id(),
                ModelEngine::new(disk.clone()),
                Arc::new(tidemark_raft::vfs::RealVfs),
            ),
            segment_bytes: SEGMENT_BYTES,
        };
        Self { node, target, disk, process: JoinSet::new(), directory }
    }

    pub(super) fn data_dir(&self) -> &Path {
        self.directory.path()
    }

    /// Nothing happens if it runs, or is a member by now.
    pub(super) fn start(&mut self, archive: &Archive, feature_level: u32) {
        if !self.process.is_empty() || !self.node.is_down() {
            return;
        }
        let (node, target) = (self.node.clone(), self.target.clone());
        let standby =
            Standby::open(archive.clone(), target.clone(), target.cluster.unwrap_or_default(), feature_level);
        self.process.spawn(async move {
            follow(standby.expect("a standby starts on what a crash has left"), &target.data_dir).await;
            copy(&target, &node).expect("a promoted directory is complete");
            node.start(&BTreeMap::new(), HEALTHY_SYNC);
        });
    }

    pub(super) async fn cut_power(&mut self) {
        self.disk.crash(|_, unflushed| unflushed / 2);
        self.process.shutdown().await;
    }
}

async fn follow(mut standby: Standby, data_dir: &Path) {
    loop {
        let cursor = read_standby_file(data_dir).ok().flatten().and_then(|file| file.cursor);
        let step = if cursor.is_some_and(|cursor| !cursor.promoted.is_empty()) {
            // The last step waits for the thread of a real log, whose timing must not reach the runtime.
            thread::scope(|scope| scope.spawn(|| standby.step().now_or_never()).join())
                .expect("a step does not panic")
                .expect("the last step sends no request")
        } else {
            standby.step().await
        };
        match step {
            Ok(Step::Promoted) => return,
            Ok(Step::Advanced) => sleep(HEALTHY_SYNC).await,
            Ok(Step::Idle) => sleep(POLL_INTERVAL).await,
            Err(error @ (Error::State(_) | Error::Directory(_))) => panic!("a standby exits: {error}"),
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}
