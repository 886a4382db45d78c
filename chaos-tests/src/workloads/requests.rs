//! The requests of workloads. Each can reach a node as a direct call or over gRPC.

use std::{sync::Arc, time::Duration};

use futures::{Stream, TryStreamExt};
use tidemark_proto::{
    ApiError,
    v1::{
        self, access_client::AccessClient, access_server::Access, backups_client::BackupsClient,
        backups_server::Backups, boundaries_client::BoundariesClient, boundaries_server::Boundaries,
        cluster_client::ClusterClient, cluster_server::Cluster, erasures_client::ErasuresClient,
        erasures_server::Erasures, event_store_client::EventStoreClient, event_store_server::EventStore,
        event_types_client::EventTypesClient, event_types_server::EventTypes, groups_client::GroupsClient,
        groups_server::Groups, indexes_client::IndexesClient, indexes_server::Indexes,
        schedules_client::SchedulesClient, schedules_server::Schedules,
        subscriptions_client::SubscriptionsClient, subscriptions_server::Subscriptions,
    },
};
use tidemark_server::api::{Api, grpc::Services};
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
    GetEventsRequest -> GetEventsResponse: EventStoreClient, EventStore.get_events;
    GetLatestByCriteriaRequest -> GetLatestByCriteriaResponse: EventStoreClient, EventStore.get_latest_by_criteria;
    GetWriteContextRequest -> GetWriteContextResponse: EventStoreClient, EventStore.get_write_context;
    ExplainQueryRequest -> ExplainQueryResponse: EventStoreClient, EventStore.explain_query;
    GetServerInfoRequest -> GetServerInfoResponse: EventStoreClient, EventStore.get_server_info;
    CreateBoundaryRequest -> CreateBoundaryResponse: BoundariesClient, Boundaries.create_boundary;
    ChangeBoundaryRequest -> ChangeBoundaryResponse: BoundariesClient, Boundaries.change_boundary;
    DeleteBoundaryRequest -> DeleteBoundaryResponse: BoundariesClient, Boundaries.delete_boundary;
    ListHoldsRequest -> ListHoldsResponse: BoundariesClient, Boundaries.list_holds;
    CreateIndexRequest -> CreateIndexResponse: IndexesClient, Indexes.create_index;
    DropIndexRequest -> DropIndexResponse: IndexesClient, Indexes.drop_index;
    ListIndexesRequest -> ListIndexesResponse: IndexesClient, Indexes.list_indexes;
    DeclareSchemasRequest -> DeclareSchemasResponse: EventTypesClient, EventTypes.declare_schemas;
    SetSchemaModeRequest -> SetSchemaModeResponse: EventTypesClient, EventTypes.set_schema_mode;
    ListSchemasRequest -> ListSchemasResponse: EventTypesClient, EventTypes.list_schemas;
    ListEventTypesRequest -> ListEventTypesResponse: EventTypesClient, EventTypes.list_event_types;
    EraseRequest -> EraseResponse: ErasuresClient, Erasures.erase;
    ListErasuresRequest -> ListErasuresResponse: ErasuresClient, Erasures.list_erasures;
    CommitPositionRequest -> CommitPositionResponse: SubscriptionsClient, Subscriptions.commit_position;
    DeletePositionRequest -> DeletePositionResponse: SubscriptionsClient, Subscriptions.delete_position;
    ListSubscriptionsRequest -> ListSubscriptionsResponse: SubscriptionsClient, Subscriptions.list_subscriptions;
    ListScheduledRequest -> ListScheduledResponse: SchedulesClient, Schedules.list_scheduled;
    CancelScheduledRequest -> CancelScheduledResponse: SchedulesClient, Schedules.cancel_scheduled;
    RescheduleScheduledRequest -> RescheduleScheduledResponse: SchedulesClient, Schedules.reschedule_scheduled;
    CreateGroupRequest -> CreateGroupResponse: GroupsClient, Groups.create_group;
    GetGroupRequest -> GetGroupResponse: GroupsClient, Groups.get_group;
    ListGroupsRequest -> ListGroupsResponse: GroupsClient, Groups.list_groups;
    DeleteGroupRequest -> DeleteGroupResponse: GroupsClient, Groups.delete_group;
    ChangeGroupQueryRequest -> ChangeGroupQueryResponse: GroupsClient, Groups.change_group_query;
    RewindGroupRequest -> RewindGroupResponse: GroupsClient, Groups.rewind_group;
    SkipBacklogRequest -> SkipBacklogResponse: GroupsClient, Groups.skip_backlog;
    ListParkedRequest -> ListParkedResponse: GroupsClient, Groups.list_parked;
    ReplayParkedRequest -> ReplayParkedResponse: GroupsClient, Groups.replay_parked;
    PurgeParkedRequest -> PurgeParkedResponse: GroupsClient, Groups.purge_parked;
    BeginImportRequest -> BeginImportResponse: BackupsClient, Backups.begin_import;
    ImportRowsRequest -> ImportRowsResponse: BackupsClient, Backups.import_rows;
    FinishImportRequest -> FinishImportResponse: BackupsClient, Backups.finish_import;
    StartArchiveRequest -> StartArchiveResponse: ClusterClient, Cluster.start_archive;
    FlushArchiveRequest -> FlushArchiveResponse: ClusterClient, Cluster.flush_archive;
    ScrubRequest -> ScrubResponse: ClusterClient, Cluster.scrub;
    GetClusterInfoRequest -> GetClusterInfoResponse: ClusterClient, Cluster.get_cluster_info;
    SetAccessRequest -> SetAccessResponse: AccessClient, Access.set_access;
    PutUserRequest -> PutUserResponse: AccessClient, Access.put_user;
    DeleteUserRequest -> DeleteUserResponse: AccessClient, Access.delete_user;
    IssueTokenRequest -> IssueTokenResponse: AccessClient, Access.issue_token;
    RevokeTokenRequest -> RevokeTokenResponse: AccessClient, Access.revoke_token;
}

impl Request for WithToken<v1::TakeBackupRequest> {
    /// The whole file.
    type Response = Vec<u8>;

    async fn call(self, api: Arc<Api>, deadline: Instant) -> Result<Vec<u8>, ApiError> {
        let request = timed(Some(&self.0), self.1, deadline.saturating_duration_since(Instant::now()));
        Ok(whole_file(Services::new(api).take_backup(request).await?.into_inner()).await?)
    }

    async fn send(self, channel: Channel, _: Option<&str>, within: Duration) -> Result<Vec<u8>, Status> {
        let request = timed(Some(&self.0), self.1, within);
        whole_file(BackupsClient::new(channel).take_backup(request).await?.into_inner()).await
    }
}

async fn whole_file(
    parts: impl Stream<Item = Result<v1::TakeBackupResponse, Status>>,
) -> Result<Vec<u8>, Status> {
    parts.map_ok(|part| part.data.to_vec()).try_concat().await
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
