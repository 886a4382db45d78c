//! The requests of workloads. Each can reach a node as a direct call or over gRPC.

use std::{sync::Arc, time::Duration};

use tidemark_node::api::{Api, grpc::Services};
use tidemark_proto::{
    ApiError,
    v1::{
        self, access_client::AccessClient, access_server::Access, boundaries_client::BoundariesClient,
        erasures_client::ErasuresClient, event_store_client::EventStoreClient,
        event_store_server::EventStore, event_types_client::EventTypesClient, groups_client::GroupsClient,
        schedules_client::SchedulesClient, subscriptions_client::SubscriptionsClient,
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
        token: Option<&str>,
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

            async fn send(self, channel: Channel, token: Option<&str>, within: Duration) -> Result<Self::Response, Status> {
                let mut client = $client::new(channel).max_decoding_message_size(usize::MAX);
                Ok(client.$method(timed(token, self, within)).await?.into_inner())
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
    DeletePositionRequest -> DeletePositionResponse: SubscriptionsClient.delete_position(&);
    ChangeBoundaryRequest -> ChangeBoundaryResponse: BoundariesClient.change_boundary(&);
    DeclareSchemasRequest -> DeclareSchemasResponse: EventTypesClient.declare_schemas();
    RetireSchemaRequest -> RetireSchemaResponse: EventTypesClient.retire_schema();
    SetSchemaModeRequest -> SetSchemaModeResponse: EventTypesClient.set_schema_mode();
    EraseRequest -> EraseResponse: ErasuresClient.erase(&);
    CancelScheduledRequest -> CancelScheduledResponse: SchedulesClient.cancel_scheduled(&);
    RescheduleScheduledRequest -> RescheduleScheduledResponse: SchedulesClient.reschedule_scheduled(&);
    GetGroupRequest -> GetGroupResponse: GroupsClient.get_group(&);
    ListParkedRequest -> ListParkedResponse: GroupsClient.list_parked(&);
}

/// A request that shows a token of its own. It passes the gate of a simulated node, too.
pub struct WithToken<R>(pub String, pub R);

macro_rules! requests_with_tokens {
    ($($request:ident -> $response:ident: $client:ident, $service:ident.$method:ident;)*) => {$(
        impl Request for WithToken<v1::$request> {
            type Response = v1::$response;

            async fn call(self, api: Arc<Api>, deadline: Instant) -> Result<Self::Response, ApiError> {
                let request = timed(Some(&self.0), self.1, deadline.saturating_duration_since(Instant::now()));
                Ok($service::$method(&Services::new(api), request).await?.into_inner())
            }

            async fn send(self, channel: Channel, _: Option<&str>, within: Duration) -> Result<Self::Response, Status> {
                Ok($client::new(channel).$method(timed(Some(&self.0), self.1, within)).await?.into_inner())
            }
        }
    )*};
}

requests_with_tokens! {
    SaveEventsRequest -> WriteResult: EventStoreClient, EventStore.save_events;
    SetAccessRequest -> SetAccessResponse: AccessClient, Access.set_access;
    PutUserRequest -> PutUserResponse: AccessClient, Access.put_user;
    DeleteUserRequest -> DeleteUserResponse: AccessClient, Access.delete_user;
    IssueTokenRequest -> IssueTokenResponse: AccessClient, Access.issue_token;
    RevokeTokenRequest -> RevokeTokenResponse: AccessClient, Access.revoke_token;
}

/// `message` with `token`, if there is one.
pub fn with_token<M>(token: Option<&str>, message: M) -> tonic::Request<M> {
    let mut request = tonic::Request::new(message);
    if let Some(token) = token {
        request
            .metadata_mut()
            .insert("authorization", format!("Bearer {token}").parse().expect("a token is ASCII"));
    }
    request
}

fn timed<M>(token: Option<&str>, message: M, within: Duration) -> tonic::Request<M> {
    let mut request = with_token(token, message);
    request.set_timeout(within);
    request
}
