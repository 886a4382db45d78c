//! A simulated cluster as the site of a whole history.

use std::{collections::BTreeSet, error::Error, ops::ControlFlow, path::Path, time::Duration};

use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_raft::{
    Retention,
    vfs::{Access, Vfs, read_whole},
};
use tidemark_storage::KeyRange;
use tokio::{task::JoinHandle, time::Instant};

use super::{restore::restore, snapshots};
use crate::{
    history::History,
    invariants::{self, Violation},
    simulation::{
        Failure,
        cluster::{Cluster, NODES},
        nemesis::Nemesis,
        node::{ADMIN_TOKEN, DATA_DIR, Profile, engine},
        run::{self, BOUNDARY, DetachOnDrop},
        trace::Trace,
    },
    whole_history::{Feature, Site},
    workloads::Nodes,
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
        snapshots::check_no_orphans(self.nodes())?;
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
                Nemesis::new(seed, cluster.clone())
                    .delaying_jobs(seed.is_multiple_of(3))
                    .run(Instant::now() + DISTURBANCE)
                    .await;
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
        snapshots::send(&cluster, &mut self.random).await.map_err(|failure| failure.to_string())
    }

    async fn restore(&mut self, backup: &[u8]) -> Result<(), String> {
        self.calm().await?;
        self.restore_now(backup).await
    }

    fn files(&self) -> Result<Vec<(String, Vec<u8>)>, String> {
        self.read_disks().map_err(|error| format!("read the disks: {error}"))
    }
}
