//! How many erasures are in each state.

use std::{fmt, ops::ControlFlow};

use tidemark_state_machine::{
    Fault,
    erasure::{self, ErasureState},
    scrub::Scrubs,
};
use tidemark_storage::Snapshot;

use super::page::Page;

const STATES: [(ErasureState, &str); 5] = [
    (ErasureState::Running, "running"),
    (ErasureState::Interrupted, "interrupted"),
    (ErasureState::Finished, "finished"),
    (ErasureState::Scrubbing, "scrubbing"),
    (ErasureState::Scrubbed, "scrubbed"),
];

#[derive(Default)]
pub(super) struct Erasures([i64; STATES.len()]);

impl Erasures {
    pub(super) fn read(snapshot: &dyn Snapshot) -> Result<Self, Fault> {
        let (mut counts, scrubs) = (Self::default(), Scrubs::read(snapshot)?);
        erasure::visit_newest(snapshot, "", |row| {
            counts.0[erasure::state_of(snapshot, &row, &scrubs)? as usize] += 1;
            Ok(ControlFlow::Continue(()))
        })?;
        Ok(counts)
    }

    pub(super) fn write(&self, page: &mut Page<'_>) -> fmt::Result {
        let counts = STATES.into_iter().map(|(state, name)| (name, self.0[state as usize]));
        page.gauges(
            "tidemark_erasures",
            "Erasures in each state; only the leader counts them",
            "state",
            counts,
        )
    }
}
