//! The measurements of `chaos boundaries` and their limits.

use std::time::Duration;

use tidemark_local_cluster::Cluster;

use super::{Error, NODES};
use crate::processes::process::{self, LookError};

/// Creations per second, at least.
const CREATED_PER_SECOND_MIN: f64 = 200.0;

/// A start with all boundaries takes less than this.
const START_MAX: Duration = Duration::from_secs(10);

/// A boundary takes less than this of a node's memory.
const BYTES_PER_BOUNDARY_MAX: u64 = 4_096;

/// The removal of a boundary holds up a save of another one for no longer than this.
const STALL_MAX: Duration = Duration::from_millis(50);

/// What all nodes use at one time, in order of their ids.
#[derive(Debug)]
pub(super) struct Measures {
    /// Resident memory, bytes.
    pub(super) resident: Vec<u64>,
    /// Processor time since the start.
    pub(super) cpu: Vec<Duration>,
}

impl Measures {
    pub(super) fn of(cluster: &Cluster) -> Result<Self, Error> {
        let mut measures = Self { resident: Vec::new(), cpu: Vec::new() };
        for id in 1..=NODES {
            let pid = cluster.pid(id).ok_or(LookError::NotRunning(id))?;
            measures.resident.push(process::resident_bytes(pid)?);
            measures.cpu.push(process::cpu_time(pid)?);
        }
        Ok(measures)
    }
}

/// What is judged.
#[derive(Clone, Copy, Debug)]
pub(super) struct Figures {
    pub(super) created_per_second: f64,
    pub(super) bytes_per_boundary: u64,
    pub(super) start: Duration,
    /// By how much the longest save during the removal was longer than the longest before.
    pub(super) stall: Duration,
}

impl Figures {
    /// The limits that are missed.
    pub(super) fn misses(&self) -> Vec<String> {
        let mut misses = Vec::new();
        if self.created_per_second < CREATED_PER_SECOND_MIN {
            let rate = self.created_per_second;
            misses.push(format!("{rate:.0} creations per second, not {CREATED_PER_SECOND_MIN:.0}"));
        }
        if self.start >= START_MAX {
            misses.push(format!("the start takes {:?}, not less than {START_MAX:?}", self.start));
        }
        if self.bytes_per_boundary >= BYTES_PER_BOUNDARY_MAX {
            let bytes = self.bytes_per_boundary;
            misses.push(format!("{bytes} bytes per boundary, not less than {BYTES_PER_BOUNDARY_MAX}"));
        }
        if self.stall > STALL_MAX {
            misses.push(format!("a removal holds up a save for {:?}, not {STALL_MAX:?}", self.stall));
        }
        misses
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_is_missed_by_itself() {
        let good = Figures {
            created_per_second: 200.0,
            bytes_per_boundary: 4_095,
            start: Duration::from_millis(9_999),
            stall: Duration::from_millis(50),
        };
        assert!(good.misses().is_empty());
        let bad = [
            Figures { created_per_second: 199.0, ..good },
            Figures { bytes_per_boundary: 4_096, ..good },
            Figures { start: START_MAX, ..good },
            Figures { stall: Duration::from_millis(51), ..good },
        ];
        assert!(bad.iter().all(|figures| figures.misses().len() == 1));
    }
}
