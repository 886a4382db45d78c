//! Holds the saves and imports of a boundary to its quota, on the leader, before they are queued.

use std::{cmp::Reverse, collections::HashMap, num::NonZeroU32, sync::Arc, time::Duration};

use governor::{
    Quota,
    middleware::NoOpMiddleware,
    state::{InMemoryState, NotKeyed},
};
use parking_lot::{Mutex, RwLock};
use tidemark_proto::{QUOTA_STORED_BYTES_LIMIT, record::QuotaRow, text, v1};
use tidemark_raft::{
    Handle,
    environment::{Clock, Environment},
};
use tidemark_state_machine::{
    command::AppendRequest,
    counters::{Counters, counters},
};
use tidemark_storage::{BoundaryHash, Db};

use super::{SubmitError, UnstampedCommand, WriteRequest};

/// What a boundary may save up for a burst, in nanoseconds of its rate.
const BURST_NS: NonZeroU32 = NonZeroU32::new(2_000_000_000).expect("it is not 0");

const STORED_READ_EVERY: Duration = Duration::from_secs(1);

/// The clock of the node, for `governor`.
pub(crate) struct Monotonic(Arc<dyn Clock>);

impl governor::clock::Clock for Monotonic {
    type Instant = Duration;

    fn now(&self) -> Duration {
        self.0.monotonic()
    }
}

pub(crate) type RateLimiter =
    governor::RateLimiter<NotKeyed, InMemoryState, Monotonic, NoOpMiddleware<Duration>>;

pub(crate) fn rate_limiter(quota: Quota, environment: &Environment) -> RateLimiter {
    RateLimiter::direct_with_clock(quota, Monotonic(Arc::clone(&environment.clock)))
}

/// The quotas of all boundaries that have one.
pub(crate) struct Quotas {
    environment: Environment,
    boundaries: RwLock<HashMap<BoundaryHash, Arc<Allowance>>>,
}

struct Allowance {
    quota: QuotaRow,
    rates: Mutex<Rates>,
    /// When the stored bytes were read, and how many there were.
    stored: Mutex<Option<(Duration, u64)>>,
}

/// A save costs the time that its rate takes for it, so one cell of a limiter is a nanosecond.
struct Rates {
    /// The name of each limit, its amount per second, and what is left of it. 0 is no limit.
    limits: [(&'static str, u64, RateLimiter); 2],
    /// No save passes before this time, because of the limit at this index.
    paused: (Duration, usize),
}

impl Quotas {
    pub(super) fn new(environment: Environment) -> Self {
        Self { environment, boundaries: RwLock::default() }
    }

    /// A quota that has not changed keeps what is left of its rates. Its size is read again, because its boundary may be a new one.
    pub(crate) fn replace(&self, quotas: Vec<QuotaRow>) {
        let mut boundaries = self.boundaries.write();
        let allowances = quotas.into_iter().map(|quota| {
            let hash = BoundaryHash::of(&quota.boundary);
            let known = boundaries.get(&hash).filter(|known| known.quota == quota).cloned();
            if let Some(known) = &known {
                *known.stored.lock() = None;
            }
            let limiter = |quota| rate_limiter(quota, &self.environment);
            let new = || Allowance {
                rates: Rates::new(&quota, limiter).into(),
                stored: Mutex::default(),
                quota: quota.clone(),
            };
            (hash, known.unwrap_or_else(|| Arc::new(new())))
        });
        *boundaries = allowances.collect();
    }

    pub(crate) fn of(&self, boundary: &str) -> Option<QuotaRow> {
        self.boundaries.read().get(&BoundaryHash::of(boundary)).map(|allowance| allowance.quota.clone())
    }

    /// Whether `work` stores something in a boundary with a quota.
    pub(super) fn limit(&self, work: &WriteRequest) -> bool {
        boundary_of(work).is_some_and(|boundary| self.boundaries.read().contains_key(&boundary))
    }

    /// Takes what `work` costs from the quota of its boundary.
    pub(super) async fn admit(&self, raft: &Handle, work: &WriteRequest) -> Result<(), SubmitError> {
        let Some(boundary) = boundary_of(work) else { return Ok(()) };
        let Some(allowance) = self.boundaries.read().get(&boundary).cloned() else { return Ok(()) };
        let (now, maximum) = (self.environment.clock.monotonic(), allowance.quota.stored_bytes);
        if maximum > 0 {
            // An import could store gigabytes between two readings.
            let is_append = matches!(work, WriteRequest::Append(_));
            let actual = match allowance.recently_stored(now).filter(|_| is_append) {
                Some(bytes) => bytes,
                None => {
                    let db = raft.database();
                    let allowance = Arc::clone(&allowance);
                    self.environment.blocking(move || allowance.read_stored(&*db, now)).await
                }
            };
            if actual >= maximum {
                return Err(SubmitError::QueueFull { limit: QUOTA_STORED_BYTES_LIMIT, maximum, actual });
            }
        }
        match work {
            WriteRequest::Append(request) => allowance.rates.lock().take(events_and_bytes(request), now),
            // A repeated import sends its rows again, so under a low rate it would never get further.
            WriteRequest::Single(_) => Ok(()),
        }
    }

    /// The boundaries that are near their storage quota or over it, the fullest first. It reads from `db`.
    pub(crate) fn filling(&self, db: &dyn Db, most: usize) -> Vec<v1::QuotaUse> {
        let now = self.environment.clock.monotonic();
        let mut limited = Vec::from_iter(self.boundaries.read().values().cloned());
        limited.retain(|allowance| allowance.quota.stored_bytes > 0);
        let uses = limited.iter().map(|allowance| v1::QuotaUse {
            boundary: allowance.quota.boundary.clone(),
            used_bytes: allowance.recently_stored(now).unwrap_or_else(|| allowance.read_stored(db, now)),
            allowed_bytes: allowance.quota.stored_bytes,
        });
        let mut filling = Vec::from_iter(uses.filter(text::quota::is_filling));
        filling.sort_by_cached_key(|one| (Reverse(text::quota::percent(one)), one.boundary.clone()));
        filling.truncate(most);
        filling
    }
}

impl Allowance {
    fn recently_stored(&self, now: Duration) -> Option<u64> {
        self.stored.lock().filter(|(at, _)| now < *at + STORED_READ_EVERY).map(|(_, bytes)| bytes)
    }

    fn read_stored(&self, db: &dyn Db, now: Duration) -> u64 {
        // Apply reports a database that cannot be read.
        let bytes = counters(db, BoundaryHash::of(&self.quota.boundary)).map_or(0, Counters::quota_bytes);
        *self.stored.lock() = Some((now, bytes));
        bytes
    }
}

/// Nothing for work that no quota limits.
fn boundary_of(work: &WriteRequest) -> Option<BoundaryHash> {
    match work {
        WriteRequest::Append(request) => Some(request.boundary),
        WriteRequest::Single(UnstampedCommand::ImportRows(import)) => Some(import.boundary),
        WriteRequest::Single(_) => None,
    }
}

fn events_and_bytes(request: &AppendRequest) -> [u64; 2] {
    let later_conditions = request.events.iter().flat_map(|event| &event.fire_if);
    let conditions = request.context.iter().chain(later_conditions).map(|context| context.encoded().len());
    let events = request.events.iter().map(|event| event.stored.len());
    [request.events.len() as u64, events.chain(conditions).sum::<usize>() as u64]
}

impl Rates {
    fn new(quota: &QuotaRow, limiter: impl Fn(Quota) -> RateLimiter) -> Self {
        let cells = Quota::with_period(Duration::from_nanos(1)).expect("it is not 0").allow_burst(BURST_NS);
        let limits = [
            ("quota.events_per_second", quota.events_per_second),
            ("quota.bytes_per_second", quota.bytes_per_second),
        ];
        Self { limits: limits.map(|(name, rate)| (name, rate, limiter(cells))), paused: (Duration::ZERO, 0) }
    }

    fn take(&mut self, amounts: [u64; 2], now: Duration) -> Result<(), SubmitError> {
        let Self { limits, paused } = self;
        let over = |index: usize| {
            let (limit, maximum, _) = limits[index];
            SubmitError::QueueFull { limit, maximum, actual: maximum.saturating_add(amounts[index]) }
        };
        if now < paused.0 {
            return Err(over(paused.1));
        }
        let mut debt = *paused;
        for (index, (_, rate, limiter)) in limits.iter().enumerate().filter(|(_, (_, rate, _))| *rate > 0) {
            let cost_ns = u64::try_from(u128::from(amounts[index]) * 1_000_000_000 / u128::from(*rate))
                .unwrap_or(u64::MAX);
            let Some(cells) = NonZeroU32::new(u32::try_from(cost_ns).unwrap_or(u32::MAX).min(BURST_NS.get()))
            else {
                continue;
            };
            if let Ok(Err(not_until)) = limiter.check_n(cells) {
                // Other saves would take what this one waits for, and its repeats would use up the other limit.
                *paused = (not_until.earliest_possible(), index);
                return Err(over(index));
            }
            // A save that is larger than a burst passes, and is paid for afterwards.
            if cost_ns > u64::from(cells.get()) {
                debt = debt.max((now.saturating_add(Duration::from_nanos(cost_ns)), index));
            }
        }
        *paused = debt;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Manual(Mutex<Duration>);

    impl Clock for Manual {
        fn wall_ms(&self) -> u64 {
            0
        }

        fn monotonic(&self) -> Duration {
            *self.0.lock()
        }
    }

    /// The saves that pass in 100 s if one is tried each millisecond.
    fn passed(events_per_second: u64, bytes_per_second: u64, save: [u64; 2]) -> usize {
        let clock = Arc::<Manual>::default();
        let quota = QuotaRow { events_per_second, bytes_per_second, ..QuotaRow::default() };
        let mut rates =
            Rates::new(&quota, |cells| RateLimiter::direct_with_clock(cells, Monotonic(clock.clone())));
        let passes = |now: &Duration| {
            *clock.0.lock() = *now;
            rates.take(save, *now).is_ok()
        };
        (0..100_000).map(Duration::from_millis).filter(passes).count()
    }

    #[test]
    fn the_tighter_rate_holds_after_a_burst_of_two_seconds() {
        assert_eq!(passed(100, 0, [1, 300]), 10_199);
        assert_eq!(passed(100, 3_000, [1, 300]), 1_019);
        assert_eq!(passed(0, 300_000_000, [1, 3_000_000]), 10_199);
    }

    #[test]
    fn a_save_beyond_a_burst_passes_and_is_paid_for() {
        assert_eq!(passed(10, 0, [100, 300]), 10);
    }
}
