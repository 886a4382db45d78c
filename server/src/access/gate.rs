//! The one way from a request to what serves it.

use std::{sync::Arc, time::Duration};

use tidemark_proto::{ApiError, CLUSTER_IDENTITY_KEY};
use tidemark_raft::network::tls::CallerInfo;
use tokio::time::Instant;
use tonic::Request;

use super::{AccessControl, Guarded, Pass, connections::Connection, refresh::Freshness};

/// What a drained node still serves, so that clients find the other members, and operators reach this one.
const DESPITE_DRAIN: [&str; 4] = ["Cluster.", "Access.", "EventStore.GetServerInfo", "GET /metrics"];

/// Holds an `A`, and gives it only to requests that are admitted.
pub(crate) struct Gate<A> {
    guarded: Arc<A>,
    access: Arc<AccessControl>,
    /// How long a request may take that says nothing.
    timeout: Duration,
}

/// A request whose caller has what it needs.
pub(crate) struct Admitted<'g, A, T> {
    pub(crate) api: &'g Arc<A>,
    pub(crate) request: T,
    pub(crate) pass: Pass,
    pub(crate) deadline: Instant,
    pub(crate) connection: Option<Arc<Connection>>,
}

impl<A> Gate<A> {
    pub(crate) fn new(guarded: Arc<A>, access: Arc<AccessControl>, timeout: Duration) -> Self {
        Self { guarded, access, timeout }
    }

    /// Refuses a request for another cluster. Then finds the caller by the header `authorization` and the [`CallerInfo`] among the extensions, and checks it.
    pub(crate) async fn admit<T: Guarded>(
        &self,
        request: Request<T>,
        timeout: Option<Duration>,
    ) -> Result<Admitted<'_, A, T>, ApiError> {
        let deadline = Instant::now() + timeout.unwrap_or(self.timeout);
        let (metadata, mut extensions, request) = request.into_parts();
        if let Some(meant) = metadata.get(CLUSTER_IDENTITY_KEY) {
            self.access.reads.check_cluster(meant.to_str().unwrap_or_default().parse()?, deadline).await?;
        }
        let CallerInfo { host, certificate, attachment, .. } = extensions.remove().unwrap_or_default();
        let header = metadata.get("authorization").map(|header| header.as_bytes());
        let credential = self.access.credential(header, certificate).await;
        let connection = attachment.and_then(|attached| attached.downcast::<Connection>().ok());
        if let Some(connection) = &connection {
            connection.called(&credential, &metadata);
        }
        self.access.once(Freshness::Stored, deadline).await?;
        let pass = Pass::new(Arc::clone(&self.access), credential, host);
        let need = request.need();
        if self.access.raft.drain().is_on()
            && !DESPITE_DRAIN.iter().any(|prefix| need.rpc.starts_with(prefix))
        {
            return Err(ApiError::Stopping);
        }
        pass.check(&need, deadline).await?;
        Ok(Admitted { api: &self.guarded, request, pass, deadline, connection })
    }
}
