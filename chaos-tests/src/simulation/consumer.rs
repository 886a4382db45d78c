//! Streams of consumers to simulated nodes, and what leaders send on them.

pub mod failovers;

use std::sync::Arc;

use futures::StreamExt;
use prost::Message;
use tidemark_proto::{
    peer,
    v1::{self, consume_request, consume_response::Item},
};
use tidemark_raft::{
    environment::Executor,
    peer::{PeerError, Stream},
};
use tidemark_server::api::Api;
use tokio::time::Instant;

use super::{
    cluster::Cluster,
    trace::{Trace, What},
};
use crate::workloads::{ATTEMPT, Connection};

/// Opens a stream on the node's own tasks: a crash takes it along. Nothing if the node is down.
pub(super) fn open(cluster: &Cluster, node: u64, open: v1::ConsumeOpen) -> Option<Connection> {
    let (running, name) = (cluster.nodes[&node].running()?, open.consumer_name.clone());
    let (connection, requests, answers) = Connection::begin(open);
    let mut stream = running.api.consume(requests.map(Ok).boxed(), Instant::now() + ATTEMPT);
    let mut sends = Sends::new(node, cluster.trace.clone(), name);
    running.executor.spawn(Box::pin(async move {
        loop {
            let response = tokio::select! {
                biased;
                () = answers.closed() => return,
                response = stream.next() => response,
            };
            let Some(response) = response else { return };
            response.iter().for_each(|response| sends.note(response));
            if answers.send(response).is_err() {
                return;
            }
        }
    }));
    Some(connection)
}

/// Notes what a node sends to a consumer if it leads.
struct Sends {
    node: u64,
    trace: Trace,
    /// The name of the consumer.
    stream: String,
    leads: bool,
}

impl Sends {
    fn new(node: u64, trace: Trace, stream: String) -> Self {
        Self { node, trace, stream, leads: false }
    }

    fn note(&mut self, response: &v1::ConsumeResponse) {
        match &response.item {
            Some(Item::Started(started)) => self.leads = started.node_id == self.node,
            Some(Item::Deliveries(batch)) if self.leads => {
                for delivery in &batch.deliveries {
                    let event_id = delivery.event.as_ref().map(|event| event.event_id.clone());
                    self.trace.note(sent(&self.stream, event_id.unwrap_or_default(), delivery.attempt));
                }
            }
            Some(Item::Deliveries(_) | Item::Settled(_) | Item::Heartbeat(_)) | None => {}
        }
    }
}

pub(super) fn sent(stream: &str, event_id: String, attempt: u32) -> What {
    What::Sent { stream: stream.to_owned(), event_id, attempt }
}

/// Serves a consumer that is connected to another node.
pub(super) async fn serve(
    api: &Arc<Api>,
    node: u64,
    trace: Trace,
    mut requests: Stream<peer::ConsumeRequest>,
) -> Stream<Result<peer::ConsumeResponse, PeerError>> {
    let first = requests.next().await;
    let opening = first.as_ref().and_then(|first| v1::ConsumeRequest::decode(&*first.request).ok());
    let stream = match opening.and_then(|opening| opening.item) {
        Some(consume_request::Item::Open(open)) => open.consumer_name,
        Some(consume_request::Item::Credit(_) | consume_request::Item::Settle(_)) | None => String::new(),
    };
    let mut sends = Sends::new(node, trace, stream);
    let responses = api.consume_here(futures::stream::iter(first).chain(requests).boxed());
    let noted = responses.inspect(move |response| {
        if let Ok(peer::ConsumeResponse {
            result: Some(peer::consume_response::Result::Response(response)),
        }) = response
        {
            sends.note(&v1::ConsumeResponse::decode(&**response).expect("a node encoded it"));
        }
    });
    noted.boxed()
}
