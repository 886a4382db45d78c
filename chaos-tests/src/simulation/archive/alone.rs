//! A run with all faults, an archive and only one client. It takes a fraction of the time of one with all workloads.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tokio::time::{Instant, sleep};

use super::Archiving;
use crate::{
    history::History,
    invariants,
    simulation::{
        Failure, Run,
        cluster::Cluster,
        nemesis::Nemesis,
        run::{self, BOUNDARY, DetachOnDrop, SAFETY_PHASE},
        trace::Trace,
    },
    workloads::decisions::Client,
};

/// Runs one seed on a cluster of `nodes` nodes, and checks the invariants of the archive.
///
/// # Errors
///
/// [`Failure`].
pub fn archive_alone(nodes: u64, seed: u64) -> Result<Run, Failure> {
    run::in_simulated_time(seed, async {
        let (mut random, trace) = (SmallRng::seed_from_u64(seed), Trace::begin());
        let cluster = Cluster::new(nodes, random.random(), &run::profile(&mut random), &trace);
        let _detach = DetachOnDrop(cluster.clone());
        let mut archive = Archiving::new(random.random(), &cluster);
        cluster.start_all();
        run::create_boundary(&cluster, BOUNDARY, 1).await?;
        archive.start(SAFETY_PHASE, random.random_bool(0.3)).await?;

        let (history, until) = (Arc::new(Mutex::new(History::default())), Instant::now() + SAFETY_PHASE);
        let client = Client::new(1, random.random(), cluster.clone(), BOUNDARY, Arc::clone(&history));
        archive.tasks.spawn(client.run(until, Duration::from_millis(400)));
        let nemesis = tokio::spawn(Nemesis::new(random.random(), cluster.clone()).for_run(seed).run(until));
        while !nemesis.is_finished() {
            sleep(Duration::from_secs(1)).await;
            archive.inspect().await?;
        }
        run::repair(&cluster);
        run::converge(&cluster).await?;
        let mut history =
            History { archive: archive.finish().await?, ..std::mem::take(&mut *history.lock()) };
        let steps = trace.steps();
        run::take_from_trace(&mut history, &steps);
        let violations = invariants::violations_of(invariants::archive::ALL, &history);
        if violations.is_empty() { Ok(Run { steps, history }) } else { Err(Failure::Violated(violations)) }
    })
}
