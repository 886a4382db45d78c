//! Applies the renewal of leases: all of one holder in one entry.

use crate::{command::RenewLeases, fault::Fault, lease::Lease, outcome::Outcome, seeded, state::State};

pub(super) fn apply(state: &mut State<'_>, renew: &RenewLeases) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(renew.time_ms)?;
    let now_ms = state.cache.lease_time.at(now_ms);
    let renewed = state.change_leases(|leases, rows| {
        let renewed = renew.leases.iter().map(|fence| {
            let held = leases.held(&fence.lease, now_ms).copied();
            let is_of = |lease: &Lease| {
                (lease.holder == renew.holder && lease.epoch == fence.epoch) || seeded!(AnyEpochRenews)
            };
            let Some(lease) = held.filter(is_of) else { return false };
            // Never shorter: a renewal says that the holder lives.
            let expires_at_ms = lease.expires_at_ms.max(now_ms + lease.duration_ms);
            leases.put(fence.lease.clone(), Lease { expires_at_ms, ..lease }, rows);
            true
        });
        renewed.collect()
    })?;
    Ok(Outcome::RenewLeases(renewed))
}
