//! Gives a simulated cluster an archive, and keeps restoring from copies of it.

pub(super) mod alone;
mod bucket;
mod damage;
mod operator;
mod store;

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use rand::{
    RngExt, SeedableRng,
    rngs::SmallRng,
    seq::{IndexedRandom, IteratorRandom},
};
use tidemark_raft::archive::{Error, Plan, Policy, Replay, Stop, Wanted};
use tidemark_state_machine::{StateDigest, digest::digest};
use tidemark_storage::{
    Db, Engine,
    model::{ModelDisk, ModelEngine},
};
use tokio::{task::JoinSet, time::Instant};

pub(super) use self::store::SimulatedStore;
use self::{
    bucket::Bucket,
    operator::{Interruption, Operator},
};
use super::{Failure, cluster::Cluster};
use crate::{
    history::{Archived, Flush, HeldLog, History, Restore},
    invariants,
};

/// So that a base has dozens of parts.
pub(super) const PART_BYTES: usize = 2_048;

/// Whether the seed has an archive unasked. Tests rely on the schedules of the first seeds.
pub(super) fn is_in(seed: u64) -> bool {
    seed > 30 && seed.is_multiple_of(7)
}

pub(super) struct Archiving {
    operator: Arc<Operator>,
    tasks: JoinSet<()>,
    random: SmallRng,
    /// The digests of replicas at entries that have yet to be restored.
    digests: BTreeMap<u64, StateDigest>,
}

impl Archiving {
    /// Configures the nodes, which must not have started.
    pub(super) fn new(seed: u64, cluster: &Cluster) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let store = SimulatedStore::new(random.random(), Bucket::default());
        store.lock().held_bytes_max = random.random_bool(0.25).then_some(4 << 10);
        cluster.nodes.values().for_each(|node| node.use_archive(store.clone()));
        let policy = Policy {
            keep_ms: [1_000, 6_000, 600_000][random.random_range(0..3)],
            base_every_ms: [1_000, 3_000, 10_000][random.random_range(0..3)],
        };
        let (flushed, was_interrupted) = Default::default();
        let operator =
            Arc::new(Operator { cluster: cluster.clone(), store, policy, flushed, was_interrupted });
        Self { operator, tasks: JoinSet::new(), random, digests: BTreeMap::new() }
    }

    /// Starts the archive, and then faults and commands that go on for the time `lasts`.
    pub(super) async fn start(&mut self, lasts: Duration, scrubs: bool) -> Result<(), Failure> {
        self.operator.settle().await?;
        let Self { operator, tasks, random, .. } = self;
        let (now, until) = (Instant::now(), Instant::now() + lasts);
        tasks.spawn(Arc::clone(operator).break_store(random.random(), until));
        tasks.spawn(Arc::clone(operator).give_commands(random.random(), scrubs, until));
        if random.random_bool(0.3) {
            let from = now + random.random_range(Duration::ZERO..lasts / 2);
            tasks.spawn(
                Arc::clone(operator).pause_writer(from, from + random.random_range(lasts / 8..lasts / 2)),
            );
        }
        for how in [Interruption::TakeOver, Interruption::Promotion, Interruption::Stop] {
            if random.random_bool(0.2) {
                tasks.spawn(Arc::clone(operator).interrupt(
                    how,
                    now + random.random_range(Duration::ZERO..lasts),
                    until,
                ));
            }
        }
        Ok(())
    }

    /// Looks at the nodes, restores what the archive has got since the last call, and checks its invariants.
    pub(super) async fn inspect(&mut self) -> Result<(), Failure> {
        self.observe_nodes();
        let flushed = std::mem::take(&mut *self.operator.flushed.lock());
        for (applied, bucket) in flushed {
            let timeline = bucket.manifest.bases.last().map(|base| base.timeline);
            let restored = self.restore(bucket, Wanted { timeline, ..Wanted::default() }).await;
            let restored = restored.map(|replay| replay.progress().index());
            self.operator.store.lock().seen.flushes.push(Flush { applied, restored });
        }
        self.restore_any_entry().await;
        let history = History { archive: self.operator.store.lock().seen.clone(), ..History::default() };
        let violations = invariants::violations_of(invariants::archive::ALL, &history);
        if violations.is_empty() { Ok(()) } else { Err(Failure::Violated(violations)) }
    }

    /// The cluster must have converged.
    pub(super) async fn finish(mut self) -> Result<Archived, Failure> {
        std::mem::take(&mut self.tasks).join_all().await;
        self.inspect().await?;
        self.operator.settle().await?;
        self.inspect().await?;
        let bucket = self.operator.store.lock().bucket.clone();
        let archive = SimulatedStore::new(self.random.random(), bucket).archive(None);
        let problems = match archive.verify(Some(&new_database)).await {
            Ok(verified) => verified.problems.values().map(ToString::to_string).collect(),
            Err(error) => vec![error.to_string()],
        };
        // The other rules assume that only the cluster changes the bucket.
        let seen = self.operator.store.lock().seen.clone();
        let claims = self.damage_and_repair().await?;
        super::run::converge(&self.operator.cluster).await?;
        Ok(Archived { problems, claims, ..seen })
    }

    fn observe_nodes(&mut self) {
        let Operator { cluster, store, was_interrupted, .. } = &*self.operator;
        let (running, mut state) = (cluster.running(), store.lock());
        if let Some((_, node)) = running.choose(&mut self.random) {
            self.digests.entry(node.raft.progress().borrow().index()).or_insert_with(|| {
                digest(&*node.raft.database().snapshot().expect("the node is up"))
                    .expect("its rows are intact")
            });
        }
        if state.held_bytes_max.is_none() && !was_interrupted.load(Relaxed) {
            let archived = state.bucket.last_index;
            state.seen.held_logs.extend(running.iter().filter_map(|(node, running)| {
                let purged = running.raft.log().purged_index()?;
                Some(HeldLog {
                    node: *node,
                    purged,
                    archived,
                    installed: cluster.trace.applied_before_snapshot(*node),
                })
            }));
        }
    }

    /// Restores from any base that leads to the entry, and then again without one object, or with a flipped bit in it.
    async fn restore_any_entry(&mut self) {
        let mut bucket = self.operator.store.lock().bucket.clone();
        let pairs = bucket
            .manifest
            .bases
            .iter()
            .flat_map(|base| self.digests.keys().map(move |index| (base, *index)));
        let covered = pairs.filter(|(base, index)| bucket.covers(base, *index));
        let Some((base, index)) = covered.choose(&mut self.random) else { return };
        let wanted =
            Wanted { timeline: Some(base.timeline), stop: Stop::Index(index), base: Some(base.record) };
        let replica = self.digests.remove(&index).expect("it was chosen there");
        let outcome = |replay: Result<Replay, String>| Restore {
            index,
            replica,
            restored: replay.map(|replay| replay.digest().expect("its rows are intact")),
        };
        let intact = outcome(self.restore(bucket.clone(), wanted).await);
        self.operator.store.lock().seen.restores.push(intact);

        let name = bucket.start_of(base).into_iter().choose(&mut self.random).expect("a base has a part");
        if let Some(mut object) = bucket.objects.remove(&name).map(Vec::from).filter(|_| self.random.random())
        {
            let at = self.random.random_range(0..object.len());
            object[at] ^= 1;
            bucket.objects.insert(name.clone(), object.into());
        }
        let damaged = outcome(self.restore(bucket, wanted).await);
        self.operator.store.lock().seen.damaged_restores.push((name, damaged));
    }

    async fn restore(&mut self, bucket: Bucket, wanted: Wanted) -> Result<Replay, String> {
        let archive = SimulatedStore::new(self.random.random(), bucket).archive(None);
        let replay = async { Plan::new(&archive, wanted).await?.run(new_database()?, &drop).await };
        replay.await.map_err(|error| error.to_string())
    }
}

fn new_database() -> Result<Arc<dyn Db>, Error> {
    Ok(ModelEngine::new(ModelDisk::new()).create(Path::new("/restored"))?)
}
