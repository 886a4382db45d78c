//! The read barrier: ReadIndex (Raft dissertation, section 6.4), batched.
//!
//! A linearizable read asks for a log id *after* it arrived and waits until that log id is applied here. All reads
//! that wait when a round begins share it; a read that arrives during a round takes the next one, which may overlap it.
//! Lease reads stay off: they depend on clocks.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::{StreamExt, stream::FuturesUnordered};
use tidemark_state_machine::seeded;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep_until},
};

use crate::{
    environment::Environment,
    error::BarrierError,
    types::{LogId, NodeId, Vote},
};

/// Obtains one read index for all reads that wait.
#[async_trait]
pub(crate) trait Round: Send + Sync + 'static {
    async fn read_index(&self) -> Result<LogId, BarrierError>;
}

/// The leader's side of a follower's round.
#[async_trait]
pub(crate) trait FollowerReads: Send + Sync + 'static {
    async fn for_follower(&self, follower: NodeId, vote: Option<Vote>) -> Result<LogId, BarrierError>;
}

/// Rounds that run at once. They are spread over a round trip, so a read waits for at most this fraction of one.
const ROUNDS_MAX: u32 = 8;

/// Rounds that are shorter do not overlap: there, larger batches save more than an earlier start.
const SPACING_MIN: Duration = Duration::from_millis(1);

type Waiter = oneshot::Sender<Result<LogId, BarrierError>>;

/// Reads that wait for one round.
const QUEUE_READS: usize = 65_536;

/// Batches concurrent requests for a read index into rounds.
#[derive(Clone)]
pub(crate) struct ReadIndex {
    queue: mpsc::Sender<Waiter>,
}

impl ReadIndex {
    /// Starts the task that runs rounds; one that takes longer than `timeout` fails.
    pub(crate) fn start(environment: &Environment, round: Arc<dyn Round>, timeout: Duration) -> Self {
        let (queue, waiters) = mpsc::channel(QUEUE_READS);
        environment.executor.spawn(Box::pin(run(waiters, round, timeout)));
        Self { queue }
    }

    /// A read index that was obtained after this call began.
    pub(crate) async fn local(&self) -> Result<LogId, BarrierError> {
        let (sender, receiver) = oneshot::channel();
        self.queue.send(sender).await.map_err(|_| BarrierError::Stopped)?;
        receiver.await.map_err(|_| BarrierError::Stopped)?
    }
}

async fn run(mut waiters: mpsc::Receiver<Waiter>, round: Arc<dyn Round>, timeout: Duration) {
    let (mut running, mut began, mut spacing) = (FuturesUnordered::new(), Instant::now(), SPACING_MIN);
    let mut batch = Vec::new();
    loop {
        let is_idle = running.is_empty();
        let may_begin = is_idle || running.len() < ROUNDS_MAX as usize && !seeded!(ReadJoinsRunningRound);
        let next = async {
            if batch.is_empty() {
                waiters.recv_many(&mut batch, QUEUE_READS).await;
            }
            // Only now: so short a timer wakes the runtime, which a lone read should not pay for.
            if !is_idle {
                sleep_until(began + spacing).await;
            }
            let room = QUEUE_READS - batch.len();
            batch.extend(std::iter::from_fn(|| waiters.try_recv().ok()).take(room));
        };
        tokio::select! {
            biased;
            Some((took, result)) = running.next() => {
                spacing = SPACING_MIN.max(took / ROUNDS_MAX);
                while seeded!(ReadJoinsRunningRound) && let Ok(late) = waiters.try_recv() {
                    let _ = late.send(Result::clone(&result));
                }
            }
            () = next, if may_begin => {
                if batch.is_empty() {
                    return;
                }
                began = Instant::now();
                running.push(serve(&*round, std::mem::take(&mut batch), timeout));
            }
        }
    }
}

async fn serve(
    round: &dyn Round,
    batch: Vec<Waiter>,
    timeout: Duration,
) -> (Duration, Result<LogId, BarrierError>) {
    let began = Instant::now();
    let result =
        tokio::time::timeout(timeout, round.read_index()).await.unwrap_or(Err(BarrierError::NoQuorum));
    for waiter in batch {
        // A reader that gave up is no reason to stop.
        let _ = waiter.send(result.clone());
    }
    (began.elapsed(), result)
}
