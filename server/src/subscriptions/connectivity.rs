//! Ends subscriptions and consumers when this node is cut off from its cluster. They cannot tell such a node from an idle
//! one, and should move to another.

use std::{sync::Arc, time::Duration};

use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tidemark_raft::{Handle, environment::Executor, error::BarrierError};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

/// The interval between two quorum checks while the node has subscribers.
const ASK_EVERY: Duration = Duration::from_millis(500);

/// An answer that takes longer than this, or an election, means that the node is cut off.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(4);

/// Asks for a quorum now and then, for all subscriptions of a node together, while there are any.
pub(super) struct ConnectivityWatch {
    raft: Handle,
    background: Arc<dyn Executor>,
    shared: Arc<Mutex<Option<watch::Sender<bool>>>>,
}

impl ConnectivityWatch {
    pub(super) fn new(raft: Handle, background: Arc<dyn Executor>) -> Self {
        Self { raft, background, shared: Arc::default() }
    }

    /// Takes part until it is dropped. `is_proven`: there was a quorum just now.
    pub(super) fn join(&self, is_proven: bool) -> Connectivity {
        let mut shared = self.shared.lock();
        if let Some(cut_off) = &*shared {
            if is_proven {
                cut_off.send_if_modified(std::mem::take);
            }
            return Connectivity { cut_off: cut_off.subscribe() };
        }
        let (sender, cut_off) = watch::channel(false);
        *shared = Some(sender);
        let (raft, shared) = (self.raft.clone(), Arc::clone(&self.shared));
        self.background.spawn(Box::pin(ask_regularly(raft, shared)));
        Connectivity { cut_off }
    }
}

async fn ask_regularly(raft: Handle, shared: Arc<Mutex<Option<watch::Sender<bool>>>>) {
    loop {
        sleep(ASK_EVERY).await;
        {
            let mut shared = shared.lock();
            if shared.as_ref().is_none_or(|sender| sender.receiver_count() == 0) {
                *shared = None;
                return;
            }
        }
        let answer = raft.read_barrier(Instant::now() + ANSWER_TIMEOUT).await;
        let cut_off = match answer {
            // The quorum has answered; this node is only slow to apply.
            Ok(()) | Err(BarrierError::NotApplied { .. }) => false,
            Err(error) => {
                tracing::warn!(%error, "cut off from the cluster; subscriptions and consumers end");
                true
            }
        };
        if let Some(sender) = &*shared.lock() {
            sender.send_if_modified(|known| std::mem::replace(known, cut_off) != cut_off);
        }
    }
}

/// What one subscription knows of it.
pub(super) struct Connectivity {
    cut_off: watch::Receiver<bool>,
}

impl Connectivity {
    pub(super) fn is_cut_off(&self) -> bool {
        *self.cut_off.borrow()
    }

    /// Waits until the node is cut off.
    pub(super) async fn cut_off(&mut self) {
        if self.cut_off.wait_for(|cut_off| *cut_off).await.is_err() {
            // The sender stays while there are receivers, unless the node stops.
            std::future::pending::<()>().await;
        }
    }

    /// The items of `stream`, and `NoQuorum` as the last one when the node is cut off.
    pub(super) fn guard<T>(
        self,
        stream: impl Stream<Item = Result<T, ApiError>> + Unpin,
    ) -> impl Stream<Item = Result<T, ApiError>> {
        // The caller gets the error before `stream` is dropped.
        futures::stream::unfold((Some(self), stream), |(connectivity, mut stream)| async {
            let mut connectivity = connectivity?;
            tokio::select! {
                biased;
                item = stream.next() => Some((item?, (Some(connectivity), stream))),
                () = connectivity.cut_off() => Some((Err(ApiError::NoQuorum), (None, stream))),
            }
        })
    }
}
