//! The requests that commands send to a cluster, as a trait, so that tests need no cluster.

use async_trait::async_trait;
use tidemark_client::{Client, Error};
use tidemark_proto::v1::{
    Boundary, BoundaryDefinition, ChangeMembersResponse, GetBoundaryResponse, GetClusterInfoResponse,
    GetEventsRequest, GetEventsResponse, Quota, change_members_request::Change,
};

/// The requests that commands make.
#[async_trait]
pub trait Api: Send + Sync {
    /// One page of events.
    async fn read(&self, request: GetEventsRequest) -> Result<GetEventsResponse, Error>;
    /// Creates a boundary; the same definition again is no error.
    async fn create_boundary(&self, definition: BoundaryDefinition) -> Result<Boundary, Error>;
    /// One boundary and how much it holds.
    async fn get_boundary(&self, name: &str) -> Result<GetBoundaryResponse, Error>;
    /// Deletes a boundary; its data goes in the background.
    async fn delete_boundary(&self, name: &str) -> Result<(), Error>;
    /// Limits what a boundary takes.
    async fn set_quota(&self, name: &str, quota: Quota) -> Result<Boundary, Error>;
    /// All boundaries by name.
    async fn list_boundaries(&self) -> Result<Vec<Boundary>, Error>;
    /// What one node knows about every member.
    async fn cluster_info(&self) -> Result<GetClusterInfoResponse, Error>;
    /// Changes the members of the cluster. A repeat does no harm.
    async fn change_members(&self, change: Change) -> Result<ChangeMembersResponse, Error>;
}

#[async_trait]
impl Api for Client {
    async fn read(&self, request: GetEventsRequest) -> Result<GetEventsResponse, Error> {
        self.get_events(request).await
    }

    async fn create_boundary(&self, definition: BoundaryDefinition) -> Result<Boundary, Error> {
        Client::create_boundary(self, definition).await
    }

    async fn get_boundary(&self, name: &str) -> Result<GetBoundaryResponse, Error> {
        Client::get_boundary(self, name).await
    }

    async fn delete_boundary(&self, name: &str) -> Result<(), Error> {
        Client::delete_boundary(self, name).await
    }

    async fn set_quota(&self, name: &str, quota: Quota) -> Result<Boundary, Error> {
        Client::set_quota(self, name, quota).await
    }

    async fn list_boundaries(&self) -> Result<Vec<Boundary>, Error> {
        Client::list_boundaries(self).await
    }

    async fn cluster_info(&self) -> Result<GetClusterInfoResponse, Error> {
        Client::cluster_info(self).await
    }

    async fn change_members(&self, change: Change) -> Result<ChangeMembersResponse, Error> {
        Client::change_members(self, change).await
    }
}

/// Whether the same request may succeed later. The client has already retried it until its own timeout.
pub fn is_unavailable_or_unknown(error: &Error) -> bool {
    matches!(error, Error::OutcomeUnknown { .. } | Error::Unavailable { .. })
}
