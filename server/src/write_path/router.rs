//! Routes a request to the leader, and waits out an election within the caller's deadline.

use std::time::Duration;

use tidemark_proto::{ApiError, LeaderHint, UnknownCause};
use tidemark_raft::{Handle, Leadership, environment::Environment};
use tokio::{sync::watch, time::Instant};

use super::{
    SaveTrace, WritePath,
    forwarding::Forwarder,
    request::{SubmitError, WriteAnswer, WriteRequest},
};

/// Any node takes any request; this is how it gets to the leader.
pub struct Router {
    raft: Handle,
    leadership: watch::Receiver<Leadership>,
    write_path: WritePath,
    forwarder: Forwarder,
}

/// A node that was wrong about the leader looks again after this long, or when it learns of a change.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Router {
    /// A router to the leader of `raft`. It uses `write_path` while this node leads.
    pub fn new(raft: Handle, environment: Environment, write_path: WritePath) -> Self {
        let leadership = raft.leadership();
        Self { forwarder: Forwarder::new(raft.clone(), environment), raft, leadership, write_path }
    }

    /// The write path of this node.
    pub fn write_path(&self) -> &WritePath {
        &self.write_path
    }

    /// Whether this node's requests do not reach its leader, although that one's heartbeats arrive.
    pub(crate) fn cannot_forward(&self) -> bool {
        matches!(*self.leadership.borrow(), Leadership::Following { leader } if self.forwarder.stands_still(leader))
    }

    /// The time since this node's requests last failed to reach a leader whose heartbeats arrived.
    pub(crate) fn since_forwarding_stalled(&self) -> Option<Duration> {
        self.forwarder.since_standstill()
    }

    /// Submits `request` to the leader and waits for its answer.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; only `OutcomeUnknown` means that something may have been written.
    pub async fn submit(&self, request: WriteRequest, deadline: Instant) -> Result<WriteAnswer, ApiError> {
        self.submit_traced(request, None, deadline).await
    }

    pub(crate) async fn submit_traced(
        &self,
        request: WriteRequest,
        trace: Option<&SaveTrace<'_>>,
        deadline: Instant,
    ) -> Result<WriteAnswer, ApiError> {
        let mut leadership = self.leadership.clone();
        loop {
            let current = *leadership.borrow_and_update();
            let submitted = match current {
                _ if self.raft.is_withdrawn() => return Err(ApiError::NotLeader { leader: None }),
                Leadership::Ready { .. } => tokio::select! {
                    biased;
                    submitted = self.write_path.submit_traced(request.clone(), trace, deadline) => submitted,
                    () = self.raft.withdrawn() => Err(SubmitError::Unknown(UnknownCause::LeadershipLost)),
                },
                Leadership::Following { leader } if self.forwarder.stands_still(leader) => {
                    return Err(self.no_leader(current));
                }
                Leadership::Following { leader } => {
                    Box::pin(self.forwarder.submit(leader, request.clone(), trace, deadline)).await
                }
                Leadership::Preparing | Leadership::Unknown => Err(SubmitError::NotLeader),
            };
            match submitted {
                Ok(answer) => return Ok(answer),
                Err(SubmitError::NotLeader) => {}
                Err(error) => return Err(api_error(error)),
            }
            if Instant::now() >= deadline {
                return Err(self.no_leader(current));
            }
            let retry_at = deadline.min(Instant::now() + POLL_INTERVAL);
            tokio::select! {
                changed = leadership.changed() => if changed.is_err() { return Err(ApiError::Stopping) },
                () = tokio::time::sleep_until(retry_at) => {}
            }
        }
    }

    fn no_leader(&self, leadership: Leadership) -> ApiError {
        match leadership {
            Leadership::Following { leader } => ApiError::NotLeader {
                leader: Some(LeaderHint {
                    node_id: leader,
                    address: self.raft.contacts().client_address(leader).unwrap_or_default(),
                }),
            },
            Leadership::Ready { .. } | Leadership::Preparing | Leadership::Unknown => ApiError::NoQuorum,
        }
    }
}

/// A submission that was not answered, for a client.
pub(crate) fn api_error(error: SubmitError) -> ApiError {
    match error {
        SubmitError::NotLeader => ApiError::NotLeader { leader: None },
        SubmitError::NoQuorum => ApiError::NoQuorum,
        SubmitError::QueueFull { limit, maximum, actual } => ApiError::full(limit, maximum, actual),
        SubmitError::TooLarge { limit, maximum, actual } => ApiError::too_large(limit, maximum, actual),
        // The write path handles this itself, by checking again.
        SubmitError::TailTooLong => ApiError::Internal { what: "check a condition again".to_owned() },
        SubmitError::OverBudget { limit, maximum, index, fields } => ApiError::ScanBudgetExceeded {
            limit: limit.to_owned(),
            maximum,
            index,
            fields,
            unfinished_index: None,
        },
        SubmitError::MemberOutdated { node_id, level, needed } => {
            ApiError::MemberOutdated { node_id, feature_level: level, needed_level: needed }
        }
        SubmitError::Expired => ApiError::DeadlineExceeded,
        SubmitError::Unknown(cause) => ApiError::OutcomeUnknown { cause },
        SubmitError::Stopping => ApiError::Stopping,
    }
}
