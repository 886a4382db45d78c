//! Asks nodes over gRPC whether they are ready and which of them leads.

use std::{fs, path::PathBuf, time::Duration};

use tidemark_proto::v1::{
    GetClusterInfoRequest, GetClusterInfoResponse, PingRequest, cluster_client::ClusterClient,
    event_store_client::EventStoreClient,
};
use tokio::time::{Instant, sleep, timeout};
use tonic::{
    Request,
    transport::{Channel, Endpoint},
};

use super::Cluster;
use crate::error::ProcessError;

const POLL: Duration = Duration::from_millis(20);

/// The timeout of one request to a node that may be dead.
const ASK_TIMEOUT: Duration = Duration::from_millis(500);

/// Lines of a log that an error shows.
const LOG_TAIL_LINES: usize = 8;

impl Cluster {
    /// Waits until a node answers requests. Notices when it ends instead.
    pub async fn wait_ready(&mut self, id: u64, patience: Duration) -> Result<(), ProcessError> {
        let give_up = Instant::now() + patience;
        let channel = self.channel(id);
        loop {
            if let Some(channel) = &channel
                && let Ok(Ok(_)) = timeout(
                    ASK_TIMEOUT,
                    EventStoreClient::new(channel.clone())
                        .ping(self.as_administrator(id, PingRequest::default())),
                )
                .await
            {
                return Ok(());
            }
            if let Some(status) = self.ended(id)? {
                return Err(ProcessError::Ended { id, status, log: self.log_tail(id) });
            }
            if Instant::now() >= give_up {
                return Err(ProcessError::Silent { id, seconds: patience.as_secs(), log: self.log_tail(id) });
            }
            sleep(POLL).await;
        }
    }

    /// Waits until a running node knows of a leader that is running, and gives the leader's id.
    pub async fn wait_leader(&self, patience: Duration) -> Result<u64, ProcessError> {
        let give_up = Instant::now() + patience;
        loop {
            for id in self.running() {
                let leader = self.cluster_info(id).await.map_or(0, |info| info.leader_id);
                if self.nodes.get(&leader).is_some_and(|node| node.child.is_some()) {
                    return Ok(leader);
                }
            }
            if Instant::now() >= give_up {
                return Err(ProcessError::NoLeader { seconds: patience.as_secs() });
            }
            sleep(POLL).await;
        }
    }

    /// What one node knows about the members; nothing when it does not answer.
    pub async fn cluster_info(&self, id: u64) -> Option<GetClusterInfoResponse> {
        let mut client = ClusterClient::new(self.channel(id)?);
        let answer = timeout(
            ASK_TIMEOUT,
            client.get_cluster_info(self.as_administrator(id, GetClusterInfoRequest {})),
        )
        .await;
        Some(answer.ok()?.ok()?.into_inner())
    }

    /// The file that makes its reader an administrator on this node, while it runs.
    pub fn admin_token_file(&self, id: u64) -> PathBuf {
        self.data_dir(id).join("admin.token")
    }

    /// The cluster may enforce access.
    fn as_administrator<T>(&self, id: u64, message: T) -> Request<T> {
        let (mut request, token) = (Request::new(message), fs::read_to_string(self.admin_token_file(id)));
        if let Some(header) = token.ok().and_then(|token| format!("Bearer {}", token.trim()).parse().ok()) {
            request.metadata_mut().insert("authorization", header);
        }
        request
    }

    fn log_tail(&self, id: u64) -> String {
        let text = fs::read_to_string(self.log_path(id)).unwrap_or_default();
        let lines: Vec<&str> = text.lines().collect();
        lines[lines.len().saturating_sub(LOG_TAIL_LINES)..].join("\n")
    }

    fn channel(&self, id: u64) -> Option<Channel> {
        let endpoint = Endpoint::from_shared(format!("http://{}", self.client_address(id))).ok()?;
        Some(endpoint.connect_timeout(ASK_TIMEOUT).connect_lazy())
    }
}
