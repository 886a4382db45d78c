//! A client that contends for a lease with raw requests: it acquires, renews in time or too late, releases, or abandons
//! the lease.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::Retry;
use tidemark_server::write_path::{UnstampedCommand, WriteAnswer, WriteRequest};
use tidemark_state_machine::{
    AcquireLeaseOutcome, LeaseName,
    command::{AcquireLease, ReleaseLease, RenewLeases},
    lease::{Fence, Holder},
};
use tidemark_storage::EventId;
use tokio::time::Instant;

use super::cluster::Cluster;
use crate::{
    history::{Contended, History, LeaseAnswer},
    workloads::{ATTEMPT, NoAnswer, Nodes},
};

/// How long the lease runs.
const DURATION: Duration = Duration::from_millis(1_500);

/// One contender.
pub(super) struct Contender {
    holder: Holder,
    cluster: Cluster,
    history: Arc<Mutex<History>>,
    random: SmallRng,
}

impl Contender {
    /// A contender that writes what it is told into `history`. Its id is no member's.
    pub(super) fn new(id: u64, seed: u64, cluster: Cluster, history: Arc<Mutex<History>>) -> Self {
        let holder = Holder { node_id: id, instance: [0; 16] };
        Self { holder, cluster, history, random: SmallRng::seed_from_u64(seed) }
    }

    /// Works until `until`.
    pub(super) async fn run(mut self, until: Instant) {
        while Instant::now() < until {
            self.pause().await;
            let acquire = UnstampedCommand::AcquireLease(AcquireLease {
                time_ms: 0,
                event_id: EventId::ZERO,
                lease: lease(),
                holder: self.holder,
                duration_ms: u64::try_from(DURATION.as_millis()).expect("it is short"),
            });
            let Some(LeaseAnswer::Granted { epoch }) = self.ask(acquire, LeaseAnswer::MayBeGranted).await
            else {
                continue;
            };
            while Instant::now() < until && self.random.random_bool(0.8) {
                self.pause().await;
                self.go_on(epoch).await;
            }
        }
    }

    /// Mostly in time.
    async fn pause(&mut self) {
        tokio::time::sleep(self.random.random_range(Duration::ZERO..DURATION * 6 / 5)).await;
    }

    /// Renews a lease, or gives it back.
    async fn go_on(&mut self, epoch: u64) {
        let (time_ms, holder) = (0, self.holder);
        let fence = Fence { lease: lease(), epoch: EventId::new(epoch).expect("it was granted") };
        if self.random.random_bool(0.8) {
            let renew = UnstampedCommand::RenewLeases(RenewLeases { time_ms, holder, leases: vec![fence] });
            self.ask(renew, LeaseAnswer::Renewed { epoch }).await;
        } else {
            let release = UnstampedCommand::ReleaseLease(ReleaseLease { time_ms, holder, lease: fence });
            self.ask(release, LeaseAnswer::Released { epoch }).await;
        }
    }

    /// Makes a request to any node, and notes the answer. `effect` is what the request does if it does anything.
    async fn ask(&mut self, request: UnstampedCommand, effect: LeaseAnswer) -> Option<LeaseAnswer> {
        let node = self.random.random_range(1..=self.cluster.count());
        let (began, deadline) = (self.cluster.now(), Instant::now() + ATTEMPT);
        let submitted = self.cluster.submit(node, WriteRequest::Single(request), deadline).await;
        let (ended, answer) = match submitted {
            Ok(Ok(WriteAnswer::Refused(error)) | Err(error)) => match error.retryable() {
                Retry::WithIdempotencyKey => (None, effect),
                Retry::Never | Retry::AtOnce | Retry::AfterBackoff => return None,
            },
            Ok(Ok(answer)) => (Some(self.cluster.now()), told(&answer, effect)),
            Err(NoAnswer::Lost) => (None, effect),
            Err(NoAnswer::NotSent) => return None,
        };
        let (holder, duration) = (self.holder.node_id, DURATION);
        self.history.lock().contended.push(Contended { holder, duration, began, ended, answer });
        ended.map(|_| answer)
    }
}

/// Interprets the answer to a request that was to have this effect.
fn told(answer: &WriteAnswer, effect: LeaseAnswer) -> LeaseAnswer {
    let is_done = match answer {
        WriteAnswer::AcquireLease(AcquireLeaseOutcome::Granted(lease)) => {
            return LeaseAnswer::Granted { epoch: lease.epoch.get() };
        }
        WriteAnswer::AcquireLease(AcquireLeaseOutcome::Held { lease, .. }) => {
            return LeaseAnswer::Held { epoch: lease.epoch.get() };
        }
        WriteAnswer::RenewLeases(renewed) => renewed == &[true],
        WriteAnswer::ReleaseLease(released) => *released,
        other => panic!("{other:?} is not an answer to a lease request"),
    };
    match effect {
        LeaseAnswer::Renewed { epoch } | LeaseAnswer::Released { epoch } if !is_done => {
            LeaseAnswer::Lost { epoch }
        }
        effect => effect,
    }
}

fn lease() -> LeaseName {
    LeaseName::duty("contended")
}
