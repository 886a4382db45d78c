//! What the services need of a node.

use std::time::Duration;

use tidemark_proto::{
    ApiError,
    v1::{
        self, access_server::Access, boundaries_server::Boundaries, event_store_server::EventStore,
        indexes_server::Indexes, subscriptions_server::Subscriptions,
    },
};
use tokio::time::Instant;
use tonic::Request;

/// When the password of a call is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Passwords {
    /// Not in the access mode `open`.
    UnlessOpen,
    /// In every mode.
    Always,
}

/// The services of `tidemark.v1`, and the few things that they lack. Each request has its [`Caller`](Self::Caller) as an
/// extension, and is refused unless that caller has the permissions for it.
#[tonic::async_trait]
pub trait Store: Access + Boundaries + EventStore + Indexes + Subscriptions + Clone {
    /// Who makes a call, and its deadline.
    type Caller: Clone + Send + Sync + 'static;

    /// Finds who makes `call`, and gives it all of `timeout`, or the node's default.
    async fn identify(
        &self,
        call: &Request<()>,
        passwords: Passwords,
        timeout: Option<Duration>,
    ) -> Result<(Self::Caller, Instant), ApiError>;

    /// The width of a boundary's time buckets, from memory.
    async fn time_bucket_ms(&self, request: Request<v1::GetBoundaryRequest>) -> Result<u64, ApiError>;

    /// The number of users that this node knows, for any caller.
    async fn count_users(&self, request: Request<v1::GetServerInfoRequest>) -> Result<usize, ApiError>;

    /// The user, if this is its password. No session begins.
    async fn check_password(&self, request: Request<v1::LogInRequest>) -> Result<Option<v1::User>, ApiError>;

    /// As `SetPassword`, but an administrator must know the old password, too.
    async fn change_password(&self, request: Request<v1::SetPasswordRequest>) -> Result<(), ApiError>;
}
