//! Applies the acquisition of a lease.

use crate::{
    boundary::BoundaryState,
    command::AcquireLease,
    fault::Fault,
    lease::{DURATION_MS_MAX, DURATION_MS_MIN, Lease},
    outcome::{AcquireLeaseOutcome, LeaseRejection, Outcome},
    seeded,
    state::State,
};

pub(super) fn apply(state: &mut State<'_>, acquire: &AcquireLease) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(acquire.time_ms)?;
    if acquire.event_id <= state.cache.last_id {
        return Ok(Outcome::StaleBatch { last_id: state.cache.last_id });
    }
    state.observe_id(acquire.event_id);
    Ok(Outcome::AcquireLease(match rejects(state, acquire)? {
        Some(rejection) => AcquireLeaseOutcome::Rejected(rejection),
        None => grant(state, acquire, state.cache.lease_time.at(now_ms))?,
    }))
}

fn rejects(state: &mut State<'_>, acquire: &AcquireLease) -> Result<Option<LeaseRejection>, Fault> {
    if !(DURATION_MS_MIN..=DURATION_MS_MAX).contains(&acquire.duration_ms) {
        return Ok(Some(LeaseRejection::Duration));
    }
    let Some((hash, incarnation)) = acquire.lease.boundary() else { return Ok(None) };
    let boundary = state.boundary(hash)?;
    let is_there = boundary.is_some_and(|boundary| {
        boundary.incarnation == incarnation && boundary.state == BoundaryState::Active
    });
    Ok((!is_there).then_some(LeaseRejection::BoundaryGone))
}

/// `now_ms` is lease time.
fn grant(state: &mut State<'_>, acquire: &AcquireLease, now_ms: u64) -> Result<AcquireLeaseOutcome, Fault> {
    state.change_leases(|leases, rows| {
        // A node that asks again has restarted or lost an answer, so its earlier grant is void.
        if let Some(lease) = leases.held(&acquire.lease, now_ms).copied()
            && lease.holder.node_id != acquire.holder.node_id
            && !seeded!(LeaseGrantedTwice)
        {
            return AcquireLeaseOutcome::Held { lease, remaining_ms: lease.expires_at_ms - now_ms };
        }
        if leases.is_full() {
            return AcquireLeaseOutcome::Rejected(LeaseRejection::TooMany);
        }
        let lease = Lease {
            holder: acquire.holder,
            epoch: acquire.event_id,
            duration_ms: acquire.duration_ms,
            granted_at_ms: now_ms,
            expires_at_ms: now_ms + acquire.duration_ms,
        };
        leases.put(acquire.lease.clone(), lease, rows);
        AcquireLeaseOutcome::Granted(lease)
    })
}
