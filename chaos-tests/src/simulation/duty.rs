//! A duty that every node contends for: while a node holds its lease, it notes so and writes under the lease's fence. Some
//! writes are sent long after the lease was looked at, as by a process that was paused in between.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use prost::Message;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{ApiError, record::StoredEvent};
use tidemark_raft::environment::Executor;
use tidemark_server::{
    catalog::Catalog,
    lease_holder::{self, HeldLease, LeaseHolder},
    write_path::{Router, WriteAnswer, WriteRequest},
};
use tidemark_state_machine::{
    AppendOutcome, LeaseName,
    command::{AppendRequest, Due, EventToAppend},
    outcome::AppendRejection,
};
use tokio::time::Instant;

use super::{
    executor::SimulatedExecutor,
    trace::{Trace, What},
};
use crate::history::{EPOCH_KEY, Held};

/// The boundary that the duty writes to.
pub const DUTIES: &str = "duties";

/// Short, so that a phase of faults sees many of them end.
pub(super) const LEASES: lease_holder::Options =
    lease_holder::Options { duration: Duration::from_secs(3), renew_every: Duration::from_secs(1) };

/// Between two things that the duty does.
const PAUSE: std::ops::Range<Duration> = Duration::from_millis(100)..Duration::from_millis(700);

/// How long it tries to write: a node that was cut off still does so when others have taken over.
const PERSISTS: Duration = Duration::from_secs(12);

/// The lease of the duty.
pub fn lease() -> LeaseName {
    LeaseName::duty("simulated")
}

/// What the duty of one node works with.
#[derive(Clone)]
pub struct Duty {
    /// The node.
    pub node: u64,
    /// The way to the leader.
    pub router: Arc<Router>,
    /// Knows the boundary.
    pub catalog: Arc<Catalog>,
    /// Runs what is sent late.
    pub executor: SimulatedExecutor,
    /// Where it notes that it holds the lease.
    pub trace: Trace,
}

impl Duty {
    /// Contends for the duty as long as the node runs.
    pub fn start(self, leases: &LeaseHolder, seed: u64) {
        let random = Arc::new(Mutex::new(SmallRng::seed_from_u64(seed)));
        leases.run_duty(lease(), move |held| {
            let (duty, random) = (self.clone(), Arc::clone(&random));
            Box::pin(async move { duty.run(&held, &random).await })
        });
    }

    async fn run(&self, held: &HeldLease, random: &Mutex<SmallRng>) {
        let mut number = 0;
        while held.is_valid() {
            self.trace.note(What::Holds(Held { node: self.node, epoch: held.epoch().get() }));
            number += 1;
            let (late, pause) = {
                let mut random = random.lock();
                let late = if random.random_bool(0.2) {
                    random.random_range(Duration::ZERO..2 * LEASES.duration)
                } else {
                    Duration::ZERO
                };
                (late, random.random_range(PAUSE))
            };
            let (duty, held) = (self.clone(), held.clone());
            self.executor.spawn(Box::pin(async move {
                tokio::time::sleep(late).await;
                duty.write(&held, number).await;
            }));
            tokio::time::sleep(pause).await;
        }
    }

    async fn write(&self, held: &HeldLease, number: u64) {
        let Some(boundary) = self.catalog.get(DUTIES) else { return };
        let epoch = held.epoch();
        let stored = StoredEvent {
            boundary: DUTIES.to_owned(),
            event_id: format!("duty-{}-{epoch}-{number}", self.node),
            event_type: "Done".to_owned(),
            data: format!("{{\"{EPOCH_KEY}\":\"{epoch}\"}}").into_bytes().into(),
            ..StoredEvent::default()
        };
        let event = EventToAppend {
            stored: stored.encode_to_vec().into(),
            due: Due::Now,
            ttl_ms: None,
            fire_if: None,
        };
        let request = AppendRequest {
            boundary: boundary.hash(),
            incarnation: boundary.incarnation,
            events: vec![event],
            idempotency: None,
            context: None,
            checked: None,
            tracking: None,
            fence: Some(held.fence()),
        };
        // Whether it was written shows at the end.
        let answer =
            self.router.submit(WriteRequest::Append(Arc::new(request)), Instant::now() + PERSISTS).await;
        let is_refused = matches!(
            answer,
            Ok(WriteAnswer::Refused(ApiError::LeaseLost)
                | WriteAnswer::Append(AppendOutcome::Rejected(AppendRejection::LeaseLost)))
        );
        if is_refused {
            self.trace.note(What::Refused(Held { node: self.node, epoch: epoch.get() }));
        }
    }
}
