//! A simulated cluster as the site of a whole history.

use std::{collections::BTreeSet, error::Error, ops::ControlFlow, path::Path, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::v1;
use tidemark_raft::{
    Retention,
    vfs::{Access, Vfs, read_whole},
};
use tidemark_storage::KeyRange;
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::restore::restore;
use crate::{
    history::History,
    invariants::{self, Violation},
    simulation::{
        Failure,
        cluster::{Cluster, NODES},
        nemesis::Nemesis,
        node::{ADMIN_TOKEN, Crash, DATA_DIR, Profile, Running, engine},
        run::{self, BOUNDARY, DetachOnDrop},
        trace::Trace,
    },
    whole_history::{Feature, Site},
    workloads::{ATTEMPT, Nodes},
};

type NamedBytes = (String, Vec<u8>);

pub(super) const SEGMENT_BYTES: u32 = 16 << 10;
const DISTURBANCE: Duration = Duration::from_millis(1_500);

pub(super) struct SimulatedSite {
    pub(super) cluster: DetachOnDrop,
    random: SmallRng,
    nemesis: Option<JoinHandle<()>>,
}

impl SimulatedSite {
    /// Its nodes are not started yet.
    pub(super) fn new(seed: u64, features: &BTreeSet<Feature>, trace: &Trace) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let (drawn, segment) = (run::profile(&mut random), u64::from(SEGMENT_BYTES));
        let profile = Profile {
            segment_bytes: SEGMENT_BYTES,
            retention: Retention {
                flush_interval_ms: 500,
                snapshot_log_bytes: 2 * segment,
                keep_log_bytes: segment,
            },
            decides_fire_if: true,
            has_duty: false,
            ..drawn
        };
        // One node takes a fraction of the processor time.
        let nodes = if features.contains(&Feature::Snapshots) { NODES } else { 1 };
        let cluster = Cluster::new(nodes, random.random(), &profile, trace);
        Self { cluster: DetachOnDrop(cluster), random, nemesis: None }
    }

    pub(super) async fn compare_replicas(&self) -> Result<(), Failure> {
        if self.nodes().count() == 1 {
            return Ok(());
        }
        run::create_boundary(self.nodes(), BOUNDARY, 1).await?;
        run::converge(self.nodes()).await?;
        let history = History { finals: run::final_states(self.nodes()).await?, ..History::default() };
        invariants::replicas_equal::check(&history)
            .map_err(|evidence| Failure::Violated(vec![Violation { invariant: "replicas_equal", evidence }]))
    }

    /// The nodes may be down.
    pub(super) async fn restore_now(&mut self, backup: &[u8]) -> Result<(), String> {
        restore(&mut self.cluster.0, backup, SEGMENT_BYTES).map_err(|error| format!("restore: {error}"))?;
        self.nodes().start_all();
        self.calm().await
    }

    /// Appends to another boundary until no running node has the entry `index` in its log.
    async fn purge_logs(&self, node: u64, index: u64) {
        let data = format!(r#"{{"filler":"{}"}}"#, "x".repeat(SEGMENT_BYTES as usize / 2)).into();
        let events = vec![v1::EventToSave {
            event_type: "Filled".to_owned(),
            data,
            ttl_ms: Some(1),
            ..Default::default()
        }];
        let request = v1::SaveEventsRequest { boundary: BOUNDARY.to_owned(), events, ..Default::default() };
        let has_it = |(_, node): &(u64, Running)| node.raft.log().purged_index() < Some(index);
        while self.nodes().running().iter().any(has_it) {
            _ = self.nodes().ask(node, request.clone(), Instant::now() + ATTEMPT).await;
            sleep(Duration::from_millis(150)).await;
        }
    }

    fn read_disks(&self) -> Result<Vec<NamedBytes>, Box<dyn Error>> {
        let (mut files, [log, kv]) =
            (Vec::new(), ["log", "kv"].map(|folder| Path::new(DATA_DIR).join(folder)));
        for (id, running) in self.nodes().running() {
            running.raft.database().snapshot()?.copy(&KeyRange::ALL, &mut |key, value| {
                files.push((format!("table {} of node {id}", key[0]), [key, value].concat()));
                ControlFlow::Continue(())
            })?;
            let vfs = self.nodes().nodes[&id].disk().vfs();
            let read =
                |path: &Path| Ok::<_, std::io::Error>(read_whole(&*vfs.open(path, Access::Read)?)?.to_vec());
            let current: u64 =
                String::from_utf8(read(&kv.join("CURRENT"))?)?.trim().trim_start_matches("db-").parse()?;
            for dir in engine::directories(&kv, current + 1).chain([log.clone()]) {
                for name in if vfs.exists(&dir)? { vfs.list(&dir)? } else { Vec::new() } {
                    let path = dir.join(name);
                    files.push((
                        format!("{} of node {id}", path.strip_prefix(DATA_DIR)?.display()),
                        read(&path)?,
                    ));
                }
            }
        }
        Ok(files)
    }
}

impl Site for SimulatedSite {
    type Nodes = Cluster;

    fn nodes(&self) -> &Cluster {
        &self.cluster.0
    }

    fn admin_token(&self) -> String {
        ADMIN_TOKEN.text()
    }

    fn disturb(&mut self) {
        if self.nemesis.as_ref().is_none_or(JoinHandle::is_finished) {
            let (seed, cluster) = (self.random.random(), self.nodes().clone());
            self.nemesis = Some(tokio::spawn(async move {
                Nemesis::new(seed, cluster.clone()).run(Instant::now() + DISTURBANCE).await;
                run::repair(&cluster);
            }));
        }
    }

    async fn calm(&mut self) -> Result<(), String> {
        if let Some(nemesis) = self.nemesis.take() {
            nemesis.await.map_err(|error| error.to_string())?;
        }
        run::converge(self.nodes()).await.map_err(|failure| failure.to_string())
    }

    async fn send_snapshot(&mut self) -> Result<bool, String> {
        self.calm().await?;
        let cluster = self.nodes().clone();
        run::create_boundary(&cluster, BOUNDARY, 1).await.map_err(|failure| failure.to_string())?;
        let Some(leader) = cluster.leader() else { return Ok(false) };
        let follower = &cluster.nodes[&(leader % cluster.count() + 1)];
        let reached = follower.running().map_or(0, |node| node.raft.status().last_log_index);
        follower.crash(Crash::PowerLoss);
        self.purge_logs(leader, reached + 1).await;
        cluster.start_all();
        self.calm().await?;
        Ok(follower.running().is_some_and(|node| node.raft.activity().snapshots_received() > 0))
    }

    async fn restore(&mut self, backup: &[u8]) -> Result<(), String> {
        self.calm().await?;
        self.restore_now(backup).await
    }

    fn files(&self) -> Result<Vec<(String, Vec<u8>)>, String> {
        self.read_disks().map_err(|error| format!("read the disks: {error}"))
    }
}
