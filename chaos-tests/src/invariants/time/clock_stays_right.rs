//! While a majority of the clocks is right, so is the replicated one, under any leader.

use std::time::Duration;

use crate::{history::History, invariants::Verdict, simulation::CLOCKS};

/// An entry is seen later than it was stamped: by as long as it takes, and a change of the leader may come between.
const APPLIED_WITHIN: Duration = Duration::from_secs(1);

/// Looks for a moment at which the replicated clock was moved to a wrong time.
pub fn check(history: &History) -> Verdict {
    let ahead_max = i64::try_from(CLOCKS.offset_max_ms()).unwrap_or(i64::MAX);
    let lag_max = ahead_max + i64::try_from(APPLIED_WITHIN.as_millis()).unwrap_or(i64::MAX);
    match history.clocks.iter().find(|seen| seen.ahead_ms > ahead_max || seen.ahead_ms < -lag_max) {
        Some(seen) => {
            Err(format!("on node {} the clock was {} ms ahead of the time", seen.node, seen.ahead_ms))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::ClockSeen;
    use crate::invariants::fixture;

    fn with(ahead_ms: i64) -> Verdict {
        let clocks = vec![ClockSeen { node: 1, ahead_ms: 3 }, ClockSeen { node: 2, ahead_ms }];
        check(&History { clocks, ..fixture::good() })
    }

    #[test]
    fn a_clock_that_was_moved_to_a_wrong_time_is_found() {
        assert_eq!(with(500), Ok(()));
        assert_eq!(with(-1_500), Ok(()));
        assert!(with(501).unwrap_err().contains("node 2"));
        assert!(with(-1_501).is_err());
    }
}
