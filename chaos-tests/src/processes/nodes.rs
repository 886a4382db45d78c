//! Processes as workloads see them: over gRPC, without a client library that would repeat requests or go elsewhere.

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use parking_lot::RwLock;
use tidemark_local_cluster::Cluster;
use tidemark_proto::{
    ApiError,
    v1::{self, groups_client::GroupsClient, subscriptions_client::SubscriptionsClient},
};
use tokio::{
    sync::mpsc,
    time::{Instant, timeout_at},
};
use tonic::transport::Channel;

use super::run::security::{admin_token, endpoint};
use crate::{
    simulation::What,
    workloads::{Connection, Messages, NoAnswer, Nodes, Request, with_token},
};

/// A node that does not accept a connection within this time is down, for a client.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

/// A connection that is silent for this long counts as broken.
const KEEP_ALIVE: Duration = Duration::from_secs(1);

/// The nodes of one cluster, by their places: members come and go. Clones are the same nodes.
#[derive(Clone)]
pub(super) struct Processes {
    /// With the ids that the members gave.
    channels: Arc<RwLock<Vec<(u64, Channel)>>>,
    start: Instant,
}

impl Processes {
    /// All nodes of `cluster`, running or not. Times count from now.
    pub(super) fn new(cluster: &Cluster) -> Self {
        let nodes = cluster.ids().into_iter().map(|id| (id, channel(cluster.client_address(id))));
        Self { channels: Arc::new(RwLock::new(nodes.collect())), start: Instant::now() }
    }

    /// Clients ask this node, too, from now on.
    pub(super) fn join(&self, id: u64, address: String) {
        self.channels.write().push((id, channel(address)));
    }

    /// They ask it no more.
    pub(super) fn leave(&self, id: u64) {
        self.channels.write().retain(|(node, _)| *node != id);
    }

    /// Members change, so the last place may hold another node by now, or none.
    fn channel(&self, place: u64) -> Channel {
        let channels = self.channels.read();
        let place = usize::try_from(place - 1).expect("there are few nodes");
        channels[place % channels.len()].1.clone()
    }

    /// When the run began.
    pub(super) fn start(&self) -> Instant {
        self.start
    }
}

/// Nothing is connected before the first request.
fn channel(address: String) -> Channel {
    let endpoint = endpoint(&address).connect_timeout(CONNECT_TIMEOUT).tcp_nodelay(true);
    endpoint.http2_keep_alive_interval(KEEP_ALIVE).keep_alive_timeout(KEEP_ALIVE).connect_lazy()
}

impl Nodes for Processes {
    fn count(&self) -> u64 {
        self.channels.read().len() as u64
    }

    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// The history has what the report needs.
    fn note(&self, _what: What) {}

    async fn ask_until<R: Request>(
        &self,
        node: u64,
        request: R,
        deadline: Instant,
        listens_until: Instant,
    ) -> Result<Result<R::Response, ApiError>, NoAnswer> {
        let within = deadline.saturating_duration_since(Instant::now());
        match timeout_at(listens_until, request.send(self.channel(node), admin_token(), within)).await {
            Ok(Ok(response)) => Ok(Ok(response)),
            Ok(Err(status)) => {
                let error = ApiError::from(&status);
                if error.is_lost() { Err(NoAnswer::Lost) } else { Ok(Err(error)) }
            }
            Err(_elapsed) => Err(NoAnswer::Lost),
        }
    }

    fn subscribe(&self, node: u64, request: v1::CatchUpSubscribeToEventsRequest) -> Option<Messages> {
        let mut client = SubscriptionsClient::new(self.channel(node));
        client = client.max_decoding_message_size(usize::MAX);
        let (sender, messages) = mpsc::channel(1);
        tokio::spawn(async move {
            let mut stream =
                match client.catch_up_subscribe_to_events(with_token(admin_token(), request)).await {
                    Ok(stream) => stream.into_inner(),
                    Err(status) => {
                        // The subscriber may have gone away.
                        let _ = sender.send(Err(ApiError::from(&status))).await;
                        return;
                    }
                };
            loop {
                let message = tokio::select! {
                    () = sender.closed() => return,
                    message = stream.next() => message,
                };
                let Some(message) = message else { return };
                if sender.send(message.map_err(|status| ApiError::from(&status))).await.is_err() {
                    return;
                }
            }
        });
        Some(messages)
    }

    fn consume(&self, node: u64, open: v1::ConsumeOpen) -> Option<Connection> {
        let client = GroupsClient::new(self.channel(node));
        let mut client = client.max_decoding_message_size(usize::MAX);
        let (connection, requests, answers) = Connection::begin(open);
        tokio::spawn(async move {
            let opened = tokio::select! {
                () = answers.closed() => return,
                opened = client.consume(with_token(admin_token(), requests)) => opened,
            };
            let mut stream = match opened {
                Ok(stream) => stream.into_inner(),
                Err(status) => {
                    // The consumer may have gone away.
                    let _ = answers.send(Err(ApiError::from(&status)));
                    return;
                }
            };
            loop {
                let response = tokio::select! {
                    () = answers.closed() => return,
                    response = stream.next() => response,
                };
                let Some(response) = response else { return };
                if answers.send(response.map_err(|status| ApiError::from(&status))).is_err() {
                    return;
                }
            }
        });
        Some(connection)
    }

    fn sent(&self, _consumer: &str, _event_id: &str, _attempt: u32) -> Option<Duration> {
        None
    }
}
