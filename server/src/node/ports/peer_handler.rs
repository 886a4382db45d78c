//! Answers the calls of other members that are not part of consensus.

use std::sync::{Arc, Weak};

use futures::future::BoxFuture;
use tidemark_proto::peer;
use tidemark_raft::{
    network::service::PeerHandler,
    peer::{PeerError, Stream},
};

use crate::{
    api::{Api, grpc::boxed_methods},
    write_path::accept,
};

type Responses = Stream<Result<peer::ConsumeResponse, PeerError>>;
type Consume = dyn Fn(Arc<Api>, Stream<peer::ConsumeRequest>) -> BoxFuture<'static, Responses> + Send + Sync;

/// Answers from the [`Api`].
pub struct NodePeerHandler {
    /// Weak, for the API holds the group that holds this.
    api: Weak<Api>,
    consume: Box<Consume>,
}

impl NodePeerHandler {
    pub(in crate::node) fn new(api: &Arc<Api>) -> Self {
        Self::with_consume(api, Box::new(|api, requests| Box::pin(async move { api.consume_here(requests) })))
    }

    /// Serves forwarded consumers through `consume`, so that the simulator can record their deliveries.
    pub fn with_consume(api: &Arc<Api>, consume: Box<Consume>) -> Self {
        Self { api: Arc::downgrade(api), consume }
    }

    fn api(&self) -> Result<Arc<Api>, PeerError> {
        self.api.upgrade().ok_or_else(|| PeerError::Unavailable("the node is stopping".to_owned()))
    }
}

boxed_methods!(
    impl PeerHandler for NodePeerHandler {
        async fn forward(
            &self,
            requests: Stream<peer::ForwardRequest>,
        ) -> Result<Stream<Result<peer::ForwardResponse, PeerError>>, PeerError> {
            Ok(accept(self.api()?.write_path().clone(), requests))
        }

        async fn describe(&self) -> Result<peer::DescribeResponse, PeerError> {
            Ok(self.api()?.describe().await)
        }

        async fn administer(
            &self,
            request: peer::AdministerRequest,
        ) -> Result<peer::AdministerResponse, PeerError> {
            Ok(self.api()?.administer_here(request).await)
        }

        async fn describe_access(&self) -> Result<peer::DescribeAccessResponse, PeerError> {
            Ok(self.api()?.access().describe())
        }

        async fn list_subscriptions(
            &self,
            request: peer::ListSubscriptionsRequest,
        ) -> Result<peer::ListSubscriptionsResponse, PeerError> {
            self.api()?.subscriptions_here(&request).await
        }

        async fn consume(&self, requests: Stream<peer::ConsumeRequest>) -> Result<Responses, PeerError> {
            Ok((self.consume)(self.api()?, requests).await)
        }

        async fn describe_groups(
            &self,
            request: peer::DescribeGroupsRequest,
        ) -> Result<peer::DescribeGroupsResponse, PeerError> {
            Ok(self.api()?.groups_here(&request).await)
        }

        async fn change_members(
            &self,
            request: peer::ChangeMembersRequest,
        ) -> Result<peer::ChangeMembersResponse, PeerError> {
            Ok(self.api()?.change_members_here(request).await)
        }
    }
);
