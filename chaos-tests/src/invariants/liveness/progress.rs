//! While a majority can exchange data, appends commit and members catch up, in a time that follows from the bytes and
//! the link.

use std::{ops::Range, time::Duration};

use super::{Effect, Observed, Tolerance, Transfer, overlap, verdict};
use crate::invariants::Verdict;

/// Judges the pauses between acknowledgements, and the transfers.
pub fn check(observed: &Observed, tolerance: Tolerance) -> Verdict {
    let pause = pauses(observed).iter().find_map(|pause| long_pause(observed, pause, tolerance));
    let transfers = observed.transfers.iter().filter_map(|transfer| late_transfer(transfer, tolerance));
    verdict(pause.into_iter().chain(transfers).collect())
}

/// The times without an acknowledgement in which a majority could exchange data.
fn pauses(observed: &Observed) -> Vec<Range<Duration>> {
    let mut moments = observed.acknowledged.clone();
    moments.retain(|moment| observed.during.contains(moment));
    moments.extend([observed.during.start, observed.during.end]);
    let stops = observed.troubles.iter().filter(|trouble| trouble.effect == Effect::Stops);
    moments.extend(stops.clone().flat_map(|stop| [stop.during.start, stop.during.end]));
    moments.sort_unstable();
    let is_excused = |pause: &Range<Duration>| stops.clone().any(|stop| overlap(&stop.during, pause));
    moments.windows(2).map(|pair| pair[0]..pair[1]).filter(|pause| !is_excused(pause)).collect()
}

/// The evidence, if a pause is longer than the troubles during it explain.
fn long_pause(observed: &Observed, pause: &Range<Duration>, tolerance: Tolerance) -> Option<String> {
    let troubles = observed.troubles.iter().filter(|trouble| overlap(&trouble.during, pause));
    let delays = troubles.clone().map(|trouble| match trouble.effect {
        Effect::Delays(time) => time,
        Effect::Stops => Duration::ZERO,
    });
    let limit = tolerance.limit(delays.sum());
    let length = pause.end - pause.start;
    (length > limit).then(|| {
        let faults = Vec::from_iter(troubles.map(|trouble| &trouble.what));
        format!(
            "from {:.1?} on, no append was acknowledged for {length:.1?}, although a majority could exchange data \
             (the limit is {limit:.1?}, the faults are {faults:?})",
            pause.start
        )
    })
}

fn late_transfer(transfer: &Transfer, tolerance: Tolerance) -> Option<String> {
    let Transfer { what, needs, took, is_done } = transfer;
    let limit = tolerance.limit(*needs);
    let outcome = if *is_done { "took" } else { "had not succeeded after" };
    (!is_done || *took > limit).then(|| {
        format!("{what} {outcome} {took:.1?} (the link needs {needs:.1?}, the limit is {limit:.1?})")
    })
}
