//! Which function serves which RPC.

use std::sync::Arc;

use futures::stream::BoxStream;
use tidemark_proto::ApiError;
use tonic::{Request, Response, Status};

use crate::{
    Store,
    call::{Call, Kind},
    pb::{self, admin_server::Admin, event_store_server::EventStore},
};

/// The release of Orisun whose API this is.
const API_VERSION: &str = "0.14.3";

/// Orisun's load generator refuses a server whose build information is empty or `unknown`.
const NOT_RECORDED: &str = "not recorded";

/// Implements both services.
#[derive(Clone)]
pub struct Services<S> {
    pub(crate) store: S,
    pub(crate) event_type_key: Arc<str>,
}

impl<S> Services<S> {
    /// In queries and indexes `event_type_key` means the type of an event, unless it is empty.
    pub fn new(store: S, event_type_key: &str) -> Self {
        Self { store, event_type_key: event_type_key.into() }
    }
}

/// Serves each unary method with the function of [`Call`] that has its name.
macro_rules! service {
    ($service:ident { $($kind:ident $method:ident($in:ident) -> $out:ident;)* } $($item:tt)*) => {
        #[tonic::async_trait]
        impl<S: Store> $service for Services<S> {
            $(async fn $method(&self, request: Request<pb::$in>) -> Result<Response<pb::$out>, Status> {
                let (call, request) = Call::begin(self, request, Kind::$kind).await?;
                call.$method(request).await.map(Response::new).map_err(|error| call.status(error))
            })*

            $($item)*
        }
    };
}

service! {
    EventStore {
        Plain save_events(SaveEventsRequest) -> WriteResult;
        Plain save_events_v2(SaveEventsV2Request) -> WriteResult;
        Long get_events(GetEventsRequest) -> GetEventsResponse;
        Long get_latest_by_criteria(GetLatestByCriteriaRequest) -> GetLatestByCriteriaResponse;
        Long get_write_context(GetWriteContextRequest) -> WriteContext;
        Long create_index(CreateIndexRequest) -> CreateIndexResponse;
        Plain drop_index(DropIndexRequest) -> DropIndexResponse;
        Long list_indexes(ListIndexesRequest) -> ListIndexesResponse;
        Long get_index(GetIndexRequest) -> GetIndexResponse;
        Plain ping(PingRequest) -> PingResponse;
        Plain get_server_info(GetServerInfoRequest) -> GetServerInfoResponse;
    }

    async fn catch_up_subscribe_to_events(
        &self,
        request: Request<pb::CatchUpSubscribeToEventStoreRequest>,
    ) -> Result<Response<BoxStream<'static, Result<pb::Event, Status>>>, Status> {
        let (call, request) = Call::begin(self, request, Kind::Plain).await?;
        Ok(Response::new(call.subscribe(request)))
    }
}

service! {
    Admin {
        Plain create_boundary(CreateBoundaryRequest) -> CreateBoundaryResponse;
        Long list_boundaries(ListBoundariesRequest) -> ListBoundariesResponse;
        Long get_boundary(GetBoundaryRequest) -> GetBoundaryResponse;
        Long get_event_count(GetEventCountRequest) -> GetEventCountResponse;
        Users create_user(CreateUserRequest) -> CreateUserResponse;
        Users delete_user(DeleteUserRequest) -> DeleteUserResponse;
        Users change_password(ChangePasswordRequest) -> ChangePasswordResponse;
        Users list_users(ListUsersRequest) -> ListUsersResponse;
        Plain set_user_boundary_permissions(SetUserBoundaryPermissionsRequest) -> SetUserBoundaryPermissionsResponse;
        Plain validate_credentials(ValidateCredentialsRequest) -> ValidateCredentialsResponse;
        Plain get_user_count(GetUserCountRequest) -> GetUserCountResponse;
    }
}

impl<S: Store> Call<S> {
    async fn ping(&self, _: pb::PingRequest) -> Result<pb::PingResponse, ApiError> {
        self.server_info().await.map(|_| pb::PingResponse {})
    }

    async fn get_server_info(
        &self,
        _: pb::GetServerInfoRequest,
    ) -> Result<pb::GetServerInfoResponse, ApiError> {
        use pb::ServerCapability::{
            BoundaryCatalog, CatchUpSubscriptions, CommandContextConsistency, GrpcHealth, IndexManagement,
        };

        let info = self.server_info().await?;
        let capabilities =
            [CommandContextConsistency, CatchUpSubscriptions, IndexManagement, BoundaryCatalog, GrpcHealth];
        Ok(pb::GetServerInfoResponse {
            version: format!("{API_VERSION}+tidemark.{}", info.version),
            git_commit: NOT_RECORDED.to_owned(),
            build_time: NOT_RECORDED.to_owned(),
            backend: pb::StorageBackend::Unspecified.into(),
            node_id: info.node_id.to_string(),
            capabilities: capabilities.map(i32::from).into(),
        })
    }
}
