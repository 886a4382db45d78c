//! Runs [whole histories](crate::whole_history) on a simulated cluster.

mod command;
mod restore;
mod site;

use rand::{RngExt, SeedableRng, rngs::SmallRng};

pub use self::command::{Args, main};
use self::site::SimulatedSite;
use super::{Failure, TraceHash, run::in_simulated_time, trace::Trace};
use crate::whole_history::{self, Feature, Meetings, Record};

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
    let (record, mut trace) = (Record::default(), None);
    let ended = in_simulated_time(
        seed,
        Box::pin(async {
            let mut random = SmallRng::seed_from_u64(seed);
            let features = Feature::draw(&mut random);
            let mut site = SimulatedSite::start(random.random(), &features, trace.insert(Trace::begin()));
            let played = whole_history::play(random.random(), features, &mut site, &record).await;
            played.map_err(Failure::NotConverged)?;
            site.compare_replicas().await
        }),
    );
    let verdict = whole_history::judge(&record)
        .map_err(Failure::Violated)
        .and_then(|meetings| ended.map(|()| meetings));
    Outcome { record, trace: TraceHash::of(&trace.as_ref().map(Trace::steps).unwrap_or_default()), verdict }
}
