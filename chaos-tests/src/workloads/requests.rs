//! The requests of workloads. Each can reach a node as a direct call or over gRPC.

use std::{sync::Arc, time::Duration};

use tidemark_node::api::Api;
use tidemark_proto::{
    ApiError,
    v1::{
        self, boundaries_client::BoundariesClient, event_store_client::EventStoreClient,
        groups_client::GroupsClient, schedules_client::SchedulesClient,
        subscriptions_client::SubscriptionsClient,
    },
};
use tokio::time::Instant;
use tonic::{Status, transport::Channel};

/// A request with one answer.
pub trait Request: Send + 'static {
    /// That answer.
    type Response: Send + 'static;

    /// Asks a node of this process.
    fn call(
        self,
        api: Arc<Api>,
        deadline: Instant,
    ) -> impl Future<Output = Result<Self::Response, ApiError>> + Send;

    /// Asks a node over gRPC, which is told how long it has. Large answers are as good as small ones.
    fn send(
        self,
        channel: Channel,
        within: Duration,
    ) -> impl Future<Output = Result<Self::Response, Status>> + Send;
}

macro_rules! requests {
    ($($request:ident -> $response:ident: $client:ident.$method:ident($($by:tt)?);)*) => {$(
        impl Request for v1::$request {
            type Response = v1::$response;

            async fn call(self, api: Arc<Api>, deadline: Instant) -> Result<Self::Response, ApiError> {
                api.$method($($by)? self, deadline).await
            }

            async fn send(self, channel: Channel, within: Duration) -> Result<Self::Response, Status> {
                let mut client = $client::new(channel).max_decoding_message_size(usize::MAX);
                let mut request = tonic::Request::new(self);
                request.set_timeout(within);
                Ok(client.$method(request).await?.into_inner())
            }
        }
    )*};
}

requests! {
    SaveEventsRequest -> WriteResult: EventStoreClient.save_events();
    GetEventsRequest -> GetEventsResponse: EventStoreClient.get_events();
    GetLatestByCriteriaRequest -> GetLatestByCriteriaResponse: EventStoreClient.get_latest_by_criteria();
    CreateBoundaryRequest -> CreateBoundaryResponse: BoundariesClient.create_boundary();
    DeleteBoundaryRequest -> DeleteBoundaryResponse: BoundariesClient.delete_boundary();
    CommitPositionRequest -> CommitPositionResponse: SubscriptionsClient.commit_position(&);
    CancelScheduledRequest -> CancelScheduledResponse: SchedulesClient.cancel_scheduled(&);
    RescheduleScheduledRequest -> RescheduleScheduledResponse: SchedulesClient.reschedule_scheduled(&);
    GetGroupRequest -> GetGroupResponse: GroupsClient.get_group(&);
    ListParkedRequest -> ListParkedResponse: GroupsClient.list_parked(&);
}
