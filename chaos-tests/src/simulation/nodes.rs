//! Simulated nodes as workloads see them.

use std::time::Duration;

use futures::StreamExt;
use tidemark_proto::{
    ApiError,
    v1::{self, catch_up_subscribe_to_events_response::Item},
};
use tidemark_raft::environment::Executor;
use tokio::{sync::mpsc, time::Instant};

use super::{
    cluster::Cluster,
    consumer,
    trace::{Trace, What},
};
use crate::{
    history::Held,
    workloads::{ATTEMPT, Connection, Messages, NoAnswer, Nodes, Request},
};

impl Nodes for Cluster {
    fn count(&self) -> u64 {
        self.nodes.len() as u64
    }

    fn now(&self) -> Duration {
        self.trace.now()
    }

    fn note(&self, what: What) {
        self.trace.note(what);
    }

    async fn ask_until<R: Request>(
        &self,
        node: u64,
        request: R,
        deadline: Instant,
        listens_until: Instant,
    ) -> Result<Result<R::Response, ApiError>, NoAnswer> {
        self.call(node, listens_until, move |api| request.call(api, deadline)).await
    }

    fn subscribe(&self, node: u64, request: v1::CatchUpSubscribeToEventsRequest) -> Option<Messages> {
        open(self, node, request)
    }

    fn consume(&self, node: u64, open: v1::ConsumeOpen) -> Option<Connection> {
        consumer::open(self, node, open)
    }

    fn erased_id(&self, boundary: &str) -> Option<i64> {
        let known = self.running().into_iter().filter_map(|(_, node)| {
            tidemark_state_machine::read::boundary_by_name(&*node.raft.database(), boundary).ok()?
        });
        known.map(|boundary| boundary.erased_id.position_part()).max()
    }

    fn sent(&self, stream: &str, event_id: &str, attempt: u32) -> Option<Duration> {
        let sent = self.trace.last(&consumer::sent(stream, event_id.to_owned(), attempt));
        Some(sent.expect("what arrives was sent"))
    }
}

/// Opens a stream on the node's own tasks: a crash takes it along. Nothing if the node is down.
fn open(cluster: &Cluster, node: u64, request: v1::CatchUpSubscribeToEventsRequest) -> Option<Messages> {
    let running = cluster.nodes[&node].running()?;
    let (sender, messages) = mpsc::channel(1);
    let (api, trace) = (running.api, cluster.trace.clone());
    let deadline = Instant::now() + ATTEMPT;
    running.executor.spawn(Box::pin(async move {
        let mut stream = match api.subscribe(&request, deadline).await {
            Ok(stream) => stream,
            Err(error) => {
                // The subscriber may have gone away.
                let _ = sender.send(Err(error)).await;
                return;
            }
        };
        let mut epoch = 0;
        loop {
            let message = tokio::select! {
                biased;
                () = sender.closed() => return,
                message = stream.next() => message,
            };
            let Some(message) = message else { return };
            serve(&trace, node, &mut epoch, &message);
            if sender.send(message).await.is_err() {
                return;
            }
        }
    }));
    Some(messages)
}

/// Records that a node serves a named subscriber.
fn serve(
    trace: &Trace,
    node: u64,
    epoch: &mut u64,
    message: &Result<v1::CatchUpSubscribeToEventsResponse, ApiError>,
) {
    if let Ok(v1::CatchUpSubscribeToEventsResponse { item: Some(item) }) = message {
        if let Item::Started(started) = item {
            *epoch = started.epoch;
        }
        if *epoch != 0 {
            trace.note(What::Serves(Held { node, epoch: *epoch }));
        }
    }
}
