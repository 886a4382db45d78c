//! Runs [whole histories](crate::whole_history) on a simulated cluster.

mod command;
mod restore;
mod site;
mod snapshots;
mod two_sites;

use std::collections::BTreeSet;

use rand::{RngExt, SeedableRng, rngs::SmallRng};

pub use self::command::{Args, main};
use self::{site::SimulatedSite, two_sites::TwoSites};
use super::{Failure, TraceHash, run::in_simulated_time, trace::Trace};
use crate::whole_history::{self, Feature, Meetings, Record, Site};

/// What one seed came to.
#[derive(Debug)]
pub struct Outcome {
    /// What callers did and were told, also if the run did not end.
    pub record: Record,
    /// Of everything that happened in the cluster.
    pub trace: TraceHash,
    /// Which features met, if all rules held.
    pub verdict: Result<Meetings, Failure>,
}

/// Runs and judges one seed.
pub fn run(seed: u64) -> Outcome {
    judged(seed, async |mut random, features, trace, record| {
        let mut site = SimulatedSite::new(random.random(), &features, trace);
        site.nodes().start_all();
        let played = whole_history::play(random.random(), features, &mut site, record).await;
        played.map_err(Failure::NotConverged)?;
        site.compare_replicas().await
    })
}

/// The same on two sites with an archive.
pub fn run_on_two_sites(seed: u64) -> Outcome {
    judged(seed, async |mut random, features, trace, record| {
        let mut sites = TwoSites::start(random.random(), &features, trace, record)
            .await
            .map_err(Failure::NotConverged)?;
        let played = whole_history::play_on_two_sites(random.random(), features, &mut sites, record).await;
        played.map_err(Failure::NotConverged)?;
        sites.compare_replicas().await
    })
}

fn judged(
    seed: u64,
    play: impl AsyncFnOnce(SmallRng, BTreeSet<Feature>, &Trace, &Record) -> Result<(), Failure>,
) -> Outcome {
    let (record, mut trace, mut random) = (Record::default(), None, SmallRng::seed_from_u64(seed));
    let features = Feature::draw(&mut random);
    let ended = in_simulated_time(seed, async {
        Box::pin(play(random, features, trace.insert(Trace::begin()), &record)).await
    });
    let verdict = whole_history::judge(&record)
        .map_err(Failure::Violated)
        .and_then(|meetings| ended.map(|()| meetings));
    Outcome { record, trace: TraceHash::of(&trace.as_ref().map(Trace::steps).unwrap_or_default()), verdict }
}
