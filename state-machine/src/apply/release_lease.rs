//! Applies the early release of a lease: another node can acquire it at once.

use crate::{command::ReleaseLease, fault::Fault, outcome::Outcome, state::State};

pub(super) fn apply(state: &mut State<'_>, release: &ReleaseLease) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(release.time_ms)?;
    let now_ms = state.cache.lease_time.at(now_ms);
    let released = state.change_leases(|leases, rows| {
        let fence = &release.lease;
        let held = leases.held(&fence.lease, now_ms);
        let is_of = held.is_some_and(|lease| lease.holder == release.holder && lease.epoch == fence.epoch);
        if is_of {
            leases.remove(&fence.lease, rows);
        }
        is_of
    })?;
    Ok(Outcome::ReleaseLease(released))
}
