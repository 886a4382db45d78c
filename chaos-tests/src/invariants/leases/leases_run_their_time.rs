//! A lease that is not renewed passes to another node after its duration, and not much later. Neither a change of the
//! leader nor a wrong clock ends it early, except by the rate at which a leader corrects the replicated clock.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    history::{History, LeaseChange, LeaseStep},
    invariants::Verdict,
};

/// A renewal counts from when it was stamped, and is seen when it is applied: later by as long as an entry takes, and by
/// much more if its leader could not commit it and the next one did.
const APPLIED_WITHIN: Duration = Duration::from_millis(100);

/// A node that wants a lease asks for it again after two seconds at the latest; and entries take their time.
const TAKEN_WITHIN: Duration = Duration::from_millis(2_200);

/// The minimum and maximum rate of lease time from a moment on, in percent.
#[derive(Clone, Copy)]
struct Pace {
    from: Duration,
    slowest: u32,
    fastest: u32,
}

/// All changes of the pace. Whose stamps count is not looked at: those of any node may.
fn paces(steps: &[LeaseStep]) -> Vec<Pace> {
    let mut nodes = BTreeMap::new();
    let mut paces = vec![Pace { from: Duration::ZERO, slowest: 100, fastest: 100 }];
    for step in steps {
        if let LeaseChange::Paced { node, percent } = step.change {
            nodes.insert(node, percent);
            let all = || nodes.values().copied().chain([100]);
            let (slowest, fastest) = (all().min().unwrap_or(100), all().max().unwrap_or(100));
            paces.push(Pace { from: step.at, slowest, fastest });
        }
    }
    paces
}

/// When a lease has run for `duration` since `from`, at the speed that `percent` takes from each pace.
fn end(paces: &[Pace], from: Duration, duration: Duration, percent: fn(&Pace) -> u32) -> Duration {
    let (mut at, mut left) = (from, duration);
    for (pace, next) in paces.iter().zip(paces[1..].iter().map(|next| Some(next.from)).chain([None])) {
        let takes = left * 100 / percent(pace);
        match next {
            Some(next) if next <= at => {}
            Some(next) if next < at + takes => {
                left = left.saturating_sub((next - at) * percent(pace) / 100);
                at = next;
            }
            Some(_) | None => return at + takes,
        }
    }
    at
}

/// One grant, with its latest renewal.
struct Grant {
    node: u64,
    epoch: u64,
    expires_at_ms: u64,
    duration: Duration,
    /// When the latest renewal was seen.
    renewed: Duration,
    /// When it was stamped, or before.
    stamped: Duration,
}

/// Looks for a lease that was taken over too early or too late.
pub fn check(history: &History) -> Verdict {
    let paces = paces(&history.lease);
    let mut latest: Option<Grant> = None;
    let (mut led, mut given_back) = (Duration::ZERO, None);
    for step in &history.lease {
        let (node, epoch, duration, expires_at_ms) = match step.change {
            LeaseChange::Paced { .. } => continue,
            LeaseChange::Led => {
                led = step.at;
                continue;
            }
            LeaseChange::GivenBack { epoch } => {
                given_back = Some(epoch);
                continue;
            }
            LeaseChange::Runs { node, epoch, duration, expires_at_ms } => {
                (node, epoch, duration, expires_at_ms)
            }
        };
        let mut stamped = step.at;
        if let Some(before) = &latest {
            // Replicas learn of the same change one after another.
            if (epoch, expires_at_ms) <= (before.epoch, before.expires_at_ms) {
                continue;
            }
            if node != before.node && given_back != Some(before.epoch) {
                taken_over(before, node, step.at, led, &paces)?;
            }
            if epoch == before.epoch && led > before.renewed {
                let later = Duration::from_millis(expires_at_ms - before.expires_at_ms);
                stamped = stamped.min(before.stamped + later);
            }
        }
        latest = Some(Grant { node, epoch, expires_at_ms, duration, renewed: step.at, stamped });
    }
    Ok(())
}

/// The lease of `before` was granted to `node` at `at`; the last leadership began at `led`.
fn taken_over(before: &Grant, node: u64, at: Duration, led: Duration, paces: &[Pace]) -> Verdict {
    let ran = at.saturating_sub(before.stamped);
    let what = format!("node {node} got the lease of node {} {ran:?} after its last renewal", before.node);
    if at + APPLIED_WITHIN < end(paces, before.stamped, before.duration, |pace| pace.fastest) {
        return Err(format!("{what}, and it runs for {:?}", before.duration));
    }
    // Lease time stands still while the cluster has no leader.
    let free = end(paces, before.renewed.max(led), before.duration, |pace| pace.slowest);
    let late = at.saturating_sub(free);
    if late > TAKEN_WITHIN { Err(format!("{what}, which is {late:?} too late")) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::LeaseStep;
    use crate::invariants::fixture;

    fn step(at_ms: u64, change: LeaseChange) -> LeaseStep {
        LeaseStep { at: Duration::from_millis(at_ms), change }
    }

    fn runs(at_ms: u64, node: u64, epoch: u64, expires_at_ms: u64) -> LeaseStep {
        let duration = Duration::from_secs(3);
        step(at_ms, LeaseChange::Runs { node, epoch, duration, expires_at_ms })
    }

    fn verdict(lease: Vec<LeaseStep>) -> Verdict {
        check(&History { lease, ..fixture::good() })
    }

    #[test]
    fn a_lease_that_is_taken_over_early_or_late_is_found() {
        let renewed = || vec![runs(0, 1, 5, 3_000), runs(1_000, 1, 5, 4_000), runs(1_003, 1, 5, 4_000)];
        let taken_at = |at_ms| [renewed(), vec![runs(at_ms, 2, 9, 9_000)]].concat();
        assert_eq!(verdict(taken_at(4_000)), Ok(()));
        assert!(verdict(taken_at(3_500)).unwrap_err().contains("runs for 3s"));
        assert!(verdict(taken_at(7_000)).unwrap_err().contains("too late"));
    }

    #[test]
    fn a_lease_runs_as_fast_as_the_clock_that_is_corrected() {
        let paced = |at_ms, percent| step(at_ms, LeaseChange::Paced { node: 3, percent });
        let taken_at = |at_ms, percent| {
            let lease = vec![runs(1_000, 1, 5, 4_000), paced(1_000, percent), runs(at_ms, 2, 9, 9_000)];
            verdict(lease)
        };
        assert!(taken_at(3_500, 110).is_err());
        assert_eq!((taken_at(3_750, 110), taken_at(9_000, 50)), (Ok(()), Ok(())));
        assert!(taken_at(9_500, 50).is_err());
    }

    #[test]
    fn a_correction_counts_while_it_lasts() {
        let paced = |at_ms, percent| step(at_ms, LeaseChange::Paced { node: 3, percent });
        let taken_at = |at_ms| {
            let corrected = vec![paced(500, 50), runs(1_000, 1, 5, 4_000), paced(2_000, 100)];
            verdict([corrected, vec![runs(at_ms, 2, 9, 9_000)]].concat())
        };
        assert_eq!(taken_at(4_500 + 2_200), Ok(()));
        assert!(taken_at(4_501 + 2_200).unwrap_err().contains("too late"));
    }

    #[test]
    fn a_lease_may_end_early_that_is_given_back_and_late_after_a_change_of_the_leader() {
        let given_back = step(1_500, LeaseChange::GivenBack { epoch: 5 });
        assert_eq!(verdict(vec![runs(1_000, 1, 5, 4_000), given_back, runs(1_600, 2, 9, 9_000)]), Ok(()));
        let led = step(3_000, LeaseChange::Led);
        assert_eq!(verdict(vec![runs(1_000, 1, 5, 4_000), led, runs(7_000, 2, 9, 9_000)]), Ok(()));
    }

    #[test]
    fn a_renewal_that_the_next_leader_committed_counts_from_its_stamp() {
        let (granted, led) = (runs(0, 1, 5, 3_000), step(3_000, LeaseChange::Led));
        let carried = vec![granted, led, runs(3_010, 1, 5, 4_000), runs(5_900, 2, 9, 9_000)];
        assert_eq!(verdict(carried.clone()), Ok(()));
        let too_early = [&carried[..3], &[runs(3_800, 2, 9, 9_000)]].concat();
        assert!(verdict(too_early).is_err());
    }
}
