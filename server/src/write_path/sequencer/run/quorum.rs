//! Detects that this leader has lost its quorum, and sends waiting clients to other nodes, which may have elected a new
//! one.

use std::{future::pending, time::Duration};

use futures::future::BoxFuture;
use tidemark_raft::Handle;
use tokio::{sync::watch, time::Instant};

/// An entry takes milliseconds. If requests wait and no entry completes within this time, the leader checks its quorum.
const STUCK: Duration = Duration::from_millis(500);

/// While no quorum follows, it is asked for again after this long.
const ASKS_AGAIN: Duration = Duration::from_millis(100);

/// A quorum that does not answer within this time is missing. A slow disk does not keep it from answering.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// Whether a quorum follows, as far as that is known.
pub(super) struct Quorum {
    raft: Handle,
    /// Since when requests have waited without progress.
    stuck_since: Option<Instant>,
    question: Option<BoxFuture<'static, bool>>,
    is_missing: watch::Sender<bool>,
}

impl Quorum {
    pub(super) fn new(raft: Handle) -> Self {
        Self { raft, stuck_since: None, question: None, is_missing: watch::Sender::new(false) }
    }

    pub(super) fn is_missing(&self) -> bool {
        *self.is_missing.borrow()
    }

    /// Waits until the quorum is missing.
    pub(super) fn missing(&self) -> impl Future<Output = ()> + Send + 'static {
        let mut is_missing = self.is_missing.subscribe();
        async move {
            if is_missing.wait_for(|is_missing| *is_missing).await.is_err() {
                pending().await
            }
        }
    }

    /// An entry was done, or this node does not lead any more.
    pub(super) fn forget(&mut self) {
        (self.stuck_since, self.question) = (None, None);
        self.is_missing.send_if_modified(std::mem::take);
    }

    /// Asks for the quorum if it is time to. `has_work`: there is something that it should get done.
    pub(super) fn look(&mut self, has_work: bool) {
        if !has_work && !self.is_missing() {
            (self.stuck_since, self.question) = (None, None);
            return;
        }
        let since = *self.stuck_since.get_or_insert_with(Instant::now);
        if self.question.is_none() && since.elapsed() >= self.patience() {
            let raft = self.raft.clone();
            self.question = Some(Box::pin(async move { raft.in_quorum(ANSWERS_WITHIN).await }));
        }
    }

    /// When to look again, unless a question is open.
    pub(super) fn next_look(&self) -> Option<Instant> {
        self.stuck_since.filter(|_| self.question.is_none()).map(|since| since + self.patience())
    }

    fn patience(&self) -> Duration {
        if self.is_missing() { ASKS_AGAIN } else { STUCK }
    }

    /// Waits until the open question is answered. Nothing is lost if that is given up.
    pub(super) async fn answered(&mut self) {
        let Some(question) = &mut self.question else { return pending().await };
        let is_missing = !question.await;
        (self.stuck_since, self.question) = (Some(Instant::now()), None);
        let has_changed =
            self.is_missing.send_if_modified(|known| std::mem::replace(known, is_missing) != is_missing);
        match (has_changed, is_missing) {
            (true, true) => tracing::warn!("no quorum follows this leader; clients are sent to other nodes"),
            (true, false) => tracing::info!("a quorum follows this leader again"),
            (false, _) => {}
        }
    }
}
