//! The one way from a request to what serves it.

use std::{net::IpAddr, sync::Arc, time::Duration};

use tidemark_proto::{ApiError, CLUSTER_IDENTITY_KEY, record::AccessMode};
use tidemark_raft::network::tls::CallerInfo;
use tokio::time::Instant;
use tonic::{Extensions, Request, metadata::MetadataMap};

use super::{
    AccessControl, Guarded, Need, Pass,
    basic::{Basic, UserAndPassword},
    connections::Connection,
    credentials::Credential,
    refresh::Freshness,
};

/// What a drained node still serves, so that clients find the other members, and operators reach and copy this one.
const DESPITE_DRAIN: [&str; 5] =
    ["Cluster.", "Access.", "Backups.TakeBackup", "EventStore.GetServerInfo", "GET /metrics"];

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

/// The caller of a call that makes other calls in this process, and the deadline of all of them.
#[derive(Clone)]
pub struct Identified {
    credential: Credential,
    host: Option<IpAddr>,
    connection: Option<Arc<Connection>>,
    deadline: Instant,
}

impl<A> Gate<A> {
    pub(crate) fn new(guarded: Arc<A>, access: Arc<AccessControl>, timeout: Duration) -> Self {
        Self { guarded, access, timeout }
    }

    /// When a call that arrives now must be answered.
    pub(crate) fn deadline(&self, timeout: Option<Duration>) -> Instant {
        Instant::now() + timeout.unwrap_or(self.timeout)
    }

    /// Refuses a call for another cluster. Then finds the caller by the header `authorization` and its connection.
    pub(crate) async fn identify(
        &self,
        metadata: &MetadataMap,
        CallerInfo { host, certificate, attachment, .. }: CallerInfo,
        basic: Basic,
        deadline: Instant,
    ) -> Result<Identified, ApiError> {
        if let Some(meant) = metadata.get(CLUSTER_IDENTITY_KEY) {
            self.access.reads.check_cluster(meant.to_str().unwrap_or_default().parse()?, deadline).await?;
        }
        self.access.once(Freshness::Stored, deadline).await?;
        let connection = attachment.and_then(|attached| attached.downcast::<Connection>().ok());
        let header = metadata.get("authorization").map(|header| header.as_bytes());
        let credential = match header.filter(|_| basic != Basic::Invalid).and_then(UserAndPassword::parse) {
            None => self.access.credential(header, certificate).await,
            Some(_)
                if let Basic::CheckedUnlessOpen(clients) = basic
                    && self.access.mode() == AccessMode::Open =>
            {
                self.access.ignored_password(clients);
                self.access.credential(None, certificate).await
            }
            Some(shown) => {
                let origin = (connection.as_ref().map_or(0, |connection| connection.id), host);
                Box::pin(self.access.basic_credential(shown, basic, origin, deadline)).await?
            }
        };
        if let Some(connection) = &connection {
            connection.called(&credential, metadata);
        }
        Ok(Identified { credential, host, connection, deadline })
    }

    /// Checks the caller of a request: the one that is [`Identified`] among its extensions, or else the one that it shows.
    pub(crate) async fn admit<T: Guarded>(
        &self,
        request: Request<T>,
        timeout: Option<Duration>,
    ) -> Result<Admitted<'_, A, T>, ApiError> {
        let (metadata, extensions, request) = request.into_parts();
        let Admitted { api, pass, deadline, connection, request: () } =
            self.admit_need(request.need(), metadata, extensions, timeout).await?;
        Ok(Admitted { api, request, pass, deadline, connection })
    }

    /// The part of [`admit`](Self::admit) that is compiled once for all RPCs.
    async fn admit_need(
        &self,
        need: Need<'_>,
        metadata: MetadataMap,
        mut extensions: Extensions,
        timeout: Option<Duration>,
    ) -> Result<Admitted<'_, A, ()>, ApiError> {
        let Identified { credential, host, connection, deadline } = match extensions.remove() {
            Some(identified) => identified,
            None => {
                let origin = extensions.remove().unwrap_or_default();
                self.identify(&metadata, origin, Basic::Invalid, self.deadline(timeout)).await?
            }
        };
        let pass = Pass::new(Arc::clone(&self.access), credential, host);
        if self.access.raft.drain().is_on()
            && !DESPITE_DRAIN.iter().any(|prefix| need.rpc.starts_with(prefix))
        {
            return Err(ApiError::Stopping);
        }
        pass.check(&need, deadline).await?;
        Ok(Admitted { api: &self.guarded, request: (), pass, deadline, connection })
    }
}
