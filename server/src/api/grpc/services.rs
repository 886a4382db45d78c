//! Which function of the API serves which RPC.

use futures::stream::BoxStream;
use tidemark_proto::{
    ApiError, INCARNATION_KEY, PREVIOUS_EPOCH_KEY, PROBE_MOVING, SILENT_LEADER_KEY, TRACEPARENT_KEY,
    TRACESTATE_KEY,
    peer::administer_request::Call,
    v1::{
        self, access_server::Access, backups_server::Backups, boundaries_server::Boundaries,
        cluster_server::Cluster, erasures_server::Erasures, event_store_server::EventStore,
        event_types_server::EventTypes, groups_server::Groups, indexes_server::Indexes,
        leases_server::Leases, reads_server::Reads, schedules_server::Schedules,
        subscriptions_server::Subscriptions,
    },
};
use tonic::{Request, Response, Status, Streaming};

use super::{Services, boxed_methods, number_in, probes};
use crate::access::{Admitted, Guarded};
use crate::api::visible::may_read;

/// Largest `payload` of a ping, in bytes.
const PING_BYTES_MAX: usize = 64 * 1024;

pub(super) type Answers<T> = BoxStream<'static, Result<T, Status>>;

/// Implements a service. Its unary calls are admitted here, and see the names in the first brackets; the items after them stand
/// as they are. A function after the type of a request may first complete it from the metadata.
macro_rules! service {
    (
        $service:ident [$api:ident, $request:ident, $pass:ident, $deadline:ident]
        { $($method:ident($in:ident $(, $prepare:ident)?) -> $out:ident = $call:expr;)* }
        $($item:tt)*
    ) => {
        boxed_methods!(impl $service for Services {
            $($item)*

            $(async fn $method(&self, request: Request<v1::$in>) -> Result<Response<v1::$out>, Status> {
                $(let request = $prepare(request);)?
                let Admitted { api: $api, request: $request, pass: $pass, deadline: $deadline, .. } =
                    self.admit(request).await?;
                let need = $request.need().into_owned();
                Ok(Response::new($pass.attend(need, $call).await?))
            })*
        });
    };
}

/// The fields of the message go before the headers.
fn with_trace_headers(mut request: Request<v1::SaveEventsRequest>) -> Request<v1::SaveEventsRequest> {
    if request.get_ref().traceparent.is_empty() {
        // A header may be split into several lines (RFC 9110, section 5.3).
        let [traceparent, tracestate] = [TRACEPARENT_KEY, TRACESTATE_KEY].map(|key| {
            Vec::from_iter(request.metadata().get_all(key).iter().filter_map(|line| line.to_str().ok()))
                .join(",")
        });
        let message = request.get_mut();
        (message.traceparent, message.tracestate) = (traceparent, tracestate);
    }
    request
}

service! {
    EventStore [api, request, pass, deadline] {
        save_events(SaveEventsRequest, with_trace_headers) -> WriteResult = api.save_events(request, deadline);
        get_events(GetEventsRequest) -> GetEventsResponse = api.get_events(request, deadline);
        count_events(CountEventsRequest) -> CountEventsResponse = api.count_events(request, deadline);
        get_latest_by_criteria(GetLatestByCriteriaRequest) -> GetLatestByCriteriaResponse =
            api.get_latest_by_criteria(request, deadline);
        get_write_context(GetWriteContextRequest) -> GetWriteContextResponse =
            api.get_write_context(request, deadline);
        get_write_result(GetWriteResultRequest) -> GetWriteResultResponse = api.get_write_result(request, deadline);
        get_dependents(GetDependentsRequest) -> GetDependentsResponse = api.get_dependents(request, deadline);
        get_tracking(GetTrackingRequest) -> GetTrackingResponse = api.get_tracking(request, deadline);
        explain_query(ExplainQueryRequest) -> ExplainQueryResponse = api.explain_query(request, deadline);
    }

    type ReadEventsStream = Answers<v1::ReadEventsResponse>;
    type SaveEventsStreamStream = Answers<v1::SaveEventsStreamResponse>;

    async fn save_events_stream(
        &self,
        request: Request<Streaming<v1::SaveEventsStreamRequest>>,
    ) -> Result<Response<Answers<v1::SaveEventsStreamResponse>>, Status> {
        let refusals = request.extensions().get().cloned().unwrap_or_default();
        Ok(Response::new(self.admit(request).await?.answers(refusals)))
    }

    async fn read_events(
        &self,
        request: Request<v1::ReadEventsRequest>,
    ) -> Result<Response<Answers<v1::ReadEventsResponse>>, Status> {
        Ok(Response::new(self.admit(request).await?.events()?))
    }

    async fn ping(&self, request: Request<v1::PingRequest>) -> Result<Response<v1::PingResponse>, Status> {
        let is_moving = request.extensions().get::<probes::Moving>().is_some();
        let payload = self.admit(request).await?.request.payload;
        if payload.len() > PING_BYTES_MAX {
            let (maximum, actual) = (PING_BYTES_MAX as u64, payload.len() as u64);
            return Err(ApiError::field_too_large("payload", "the limit in bytes", maximum, actual).into());
        }
        let payload = if is_moving { PROBE_MOVING.into() } else { payload };
        Ok(Response::new(v1::PingResponse { payload }))
    }

    async fn get_server_info(
        &self,
        request: Request<v1::GetServerInfoRequest>,
    ) -> Result<Response<v1::GetServerInfoResponse>, Status> {
        Ok(Response::new(self.admit(request).await?.api.server_info()))
    }
}

boxed_methods!(
    impl Reads for Services {
        type GetEventsStreamStream = Answers<v1::GetEventsStreamResponse>;

        async fn get_events_stream(
            &self,
            request: Request<Streaming<v1::GetEventsStreamRequest>>,
        ) -> Result<Response<Answers<v1::GetEventsStreamResponse>>, Status> {
            Ok(Response::new(self.admit(request).await?.answers()))
        }
    }
);

service! {
    Boundaries [api, request, pass, deadline] {
        create_boundary(CreateBoundaryRequest) -> CreateBoundaryResponse = api.create_boundary(request, deadline);
        get_boundary(GetBoundaryRequest) -> GetBoundaryResponse = api.get_boundary(request, deadline);
        delete_boundary(DeleteBoundaryRequest) -> DeleteBoundaryResponse = api.delete_boundary(request, deadline);
        retry_boundary(RetryBoundaryRequest) -> RetryBoundaryResponse = api.retry_boundary(request, deadline);
        list_boundaries(ListBoundariesRequest) -> ListBoundariesResponse =
            api.visible_boundaries(request, &pass, deadline);
        change_boundary(ChangeBoundaryRequest) -> ChangeBoundaryResponse = api.change_boundary(&request, deadline);
        list_holds(ListHoldsRequest) -> ListHoldsResponse = api.list_holds(&request, deadline);
        set_quota(SetQuotaRequest) -> SetQuotaResponse = api.set_quota(request, deadline);
    }
}

service! {
    Indexes [api, request, pass, deadline] {
        create_index(CreateIndexRequest) -> CreateIndexResponse = api.create_index(request, deadline);
        drop_index(DropIndexRequest) -> DropIndexResponse = api.drop_index(request, deadline);
        get_index(GetIndexRequest) -> GetIndexResponse = api.get_index(request, deadline);
        list_indexes(ListIndexesRequest) -> ListIndexesResponse =
            api.indexes_page(may_read(&pass, &request.boundary), request, deadline);
    }
}

service! {
    EventTypes [api, request, pass, deadline] {
        list_event_types(ListEventTypesRequest) -> ListEventTypesResponse = api.list_event_types(request, deadline);
        declare_schemas(DeclareSchemasRequest) -> DeclareSchemasResponse = api.declare_schemas(request, deadline);
        retire_schema(RetireSchemaRequest) -> RetireSchemaResponse =
            api.retire(may_read(&pass, &request.boundary), request, deadline);
        set_schema_mode(SetSchemaModeRequest) -> SetSchemaModeResponse =
            api.set_mode(may_read(&pass, &request.boundary), request, deadline);
        list_schemas(ListSchemasRequest) -> ListSchemasResponse = api.list_schemas(request, deadline);
        validate_events(ValidateEventsRequest) -> ValidateEventsResponse = api.validate_events(request, deadline);
        check_query(CheckQueryRequest) -> CheckQueryResponse = api.check_query(request, deadline);
    }
}

service! {
    Erasures [api, request, pass, deadline] {
        erase(EraseRequest) -> EraseResponse = api.erase(&request, deadline);
        list_erasures(ListErasuresRequest) -> ListErasuresResponse = api.visible_erasures(request, &pass, deadline);
    }
}

service! {
    Leases [api, request, pass, deadline] {
        list_leases(ListLeasesRequest) -> ListLeasesResponse = api.visible_leases(request, &pass, deadline);
    }
}

service! {
    Subscriptions [api, request, pass, deadline] {
        delete_position(DeletePositionRequest) -> DeletePositionResponse = api.delete_position(&request, deadline);
        rewind_position(RewindPositionRequest) -> RewindPositionResponse = api.rewind_position(&request, deadline);
        list_subscriptions(ListSubscriptionsRequest) -> ListSubscriptionsResponse =
            api.visible_subscriptions(request, &pass, deadline);
    }

    type CatchUpSubscribeToEventsStream = Answers<v1::CatchUpSubscribeToEventsResponse>;

    async fn catch_up_subscribe_to_events(
        &self,
        request: Request<v1::CatchUpSubscribeToEventsRequest>,
    ) -> Result<Response<Answers<v1::CatchUpSubscribeToEventsResponse>>, Status> {
        let meant = number_in(request.metadata(), INCARNATION_KEY)?;
        let previous_epoch = number_in(request.metadata(), PREVIOUS_EPOCH_KEY)?.unwrap_or(0);
        Ok(self.admit(request).await?.subscription(meant, previous_epoch).await?)
    }

    async fn commit_position(
        &self,
        request: Request<v1::CommitPositionRequest>,
    ) -> Result<Response<v1::CommitPositionResponse>, Status> {
        let meant = number_in(request.metadata(), INCARNATION_KEY)?;
        let Admitted { api, request, deadline, .. } = self.admit(request).await?;
        Ok(Response::new(api.commit_position_within(meant, &request, deadline).await?))
    }
}

service! {
    Schedules [api, request, pass, deadline] {
        list_scheduled(ListScheduledRequest) -> ListScheduledResponse = api.list_scheduled(&request, deadline);
        cancel_scheduled(CancelScheduledRequest) -> CancelScheduledResponse =
            api.cancel_scheduled(&request, deadline);
        reschedule_scheduled(RescheduleScheduledRequest) -> RescheduleScheduledResponse =
            api.reschedule_scheduled(&request, deadline);
        get_scheduled_outcome(GetScheduledOutcomeRequest) -> GetScheduledOutcomeResponse =
            api.scheduled_outcome(&request, deadline);
    }
}

service! {
    Groups [api, request, pass, deadline] {
        create_group(CreateGroupRequest) -> CreateGroupResponse = api.create_group(&request, deadline);
        delete_group(DeleteGroupRequest) -> DeleteGroupResponse = api.delete_group(&request, deadline);
        change_group(ChangeGroupRequest) -> ChangeGroupResponse = api.change_group(&request, deadline);
        rewind_group(RewindGroupRequest) -> RewindGroupResponse = api.rewind_group(&request, deadline);
        change_group_query(ChangeGroupQueryRequest) -> ChangeGroupQueryResponse = api.change_group_query(&request, deadline);
        skip_backlog(SkipBacklogRequest) -> SkipBacklogResponse = api.skip_backlog(&request, deadline);
        get_group(GetGroupRequest) -> GetGroupResponse = api.get_group(&request, deadline);
        list_groups(ListGroupsRequest) -> ListGroupsResponse = api.visible_groups(request, &pass, deadline);
        list_parked(ListParkedRequest) -> ListParkedResponse = api.list_parked(&request, deadline);
        replay_parked(ReplayParkedRequest) -> ReplayParkedResponse = api.replay_parked(&request, deadline);
        purge_parked(PurgeParkedRequest) -> PurgeParkedResponse = api.purge_parked(&request, deadline);
    }

    type ConsumeStream = Answers<v1::ConsumeResponse>;

    async fn consume(
        &self,
        request: Request<Streaming<v1::ConsumeRequest>>,
    ) -> Result<Response<Answers<v1::ConsumeResponse>>, Status> {
        Ok(Response::new(self.admit(request).await?.deliveries()))
    }
}

service! {
    Backups [api, request, pass, deadline] {
        begin_import(BeginImportRequest) -> BeginImportResponse = api.begin_import(request, deadline);
        import_rows(ImportRowsRequest) -> ImportRowsResponse = api.import_rows(request, deadline);
        finish_import(FinishImportRequest) -> FinishImportResponse = api.finish_import(request, deadline);
    }

    type TakeBackupStream = Answers<v1::TakeBackupResponse>;

    async fn take_backup(
        &self,
        request: Request<v1::TakeBackupRequest>,
    ) -> Result<Response<Answers<v1::TakeBackupResponse>>, Status> {
        Ok(Response::new(self.admit(request).await?.backup().await?))
    }
}

service! {
    Cluster [api, request, pass, deadline] {
        get_activity(GetActivityRequest) -> GetActivityResponse = api.activity(request, deadline);
        drain(DrainRequest) -> DrainResponse = api.drain(request, deadline);
        list_connections(ListConnectionsRequest) -> ListConnectionsResponse =
            api.administer(request.node_id, Call::ListConnections, &request, deadline);
        get_diagnostics(GetDiagnosticsRequest) -> GetDiagnosticsResponse =
            api.administer(request.node_id, Call::GetDiagnostics, &request, deadline);
        scrub(ScrubRequest) -> ScrubResponse = api.scrub(&request, deadline);
        start_archive(StartArchiveRequest) -> StartArchiveResponse = api.start_archive(request, deadline);
        stop_archive(StopArchiveRequest) -> StopArchiveResponse = api.stop_archive(request, deadline);
        flush_archive(FlushArchiveRequest) -> FlushArchiveResponse = api.flush_archive(request, deadline);
        scrub_archive(ScrubArchiveRequest) -> ScrubArchiveResponse = api.scrub_archive(request, deadline);
        repair_archive(RepairArchiveRequest) -> RepairArchiveResponse = api.repair_archive(request, deadline);
        change_members(ChangeMembersRequest) -> ChangeMembersResponse = api.change_members(request, deadline);
    }

    async fn get_cluster_info(
        &self,
        request: Request<v1::GetClusterInfoRequest>,
    ) -> Result<Response<v1::GetClusterInfoResponse>, Status> {
        let silent_leader = number_in(request.metadata(), SILENT_LEADER_KEY)?;
        let Admitted { api, pass, deadline, .. } = self.admit(request).await?;
        Ok(Response::new(match silent_leader {
            Some(silent) => probes::successor(api, silent, deadline).await,
            None => api.visible_cluster(&pass, deadline).await,
        }))
    }

    async fn get_node_state(
        &self,
        request: Request<v1::GetNodeStateRequest>,
    ) -> Result<Response<v1::GetNodeStateResponse>, Status> {
        let Admitted { api, request, .. } = self.admit(request).await?;
        Ok(Response::new(api.node_state(request).await?))
    }

    async fn compare_replicas(
        &self,
        request: Request<v1::CompareReplicasRequest>,
    ) -> Result<Response<v1::CompareReplicasResponse>, Status> {
        let Admitted { api, request, .. } = self.admit(request).await?;
        Ok(Response::new(api.compare_replicas(request).await?))
    }
}

service! {
    Access [api, request, pass, deadline] {
        log_in(LogInRequest) -> LogInResponse = api.log_in(request, &pass, deadline);
        get_caller(GetCallerRequest) -> GetCallerResponse = api.get_caller(request, &pass, deadline);
        put_user(PutUserRequest) -> PutUserResponse = api.put_user(request, deadline);
        delete_user(DeleteUserRequest) -> DeleteUserResponse = api.delete_user(request, deadline);
        list_users(ListUsersRequest) -> ListUsersResponse = api.list_users(request, deadline);
        set_password(SetPasswordRequest) -> SetPasswordResponse = api.set_password(request, &pass, deadline);
        put_role(PutRoleRequest) -> PutRoleResponse = api.put_role(request, deadline);
        delete_role(DeleteRoleRequest) -> DeleteRoleResponse = api.delete_role(request, deadline);
        list_roles(ListRolesRequest) -> ListRolesResponse = api.list_roles(request, deadline);
        issue_token(IssueTokenRequest) -> IssueTokenResponse = api.issue_token(request, &pass, deadline);
        revoke_token(RevokeTokenRequest) -> RevokeTokenResponse = api.revoke_token(request, &pass, deadline);
        list_tokens(ListTokensRequest) -> ListTokensResponse = api.list_tokens(request, &pass, deadline);
        get_access(GetAccessRequest) -> GetAccessResponse = api.get_access(request, deadline);
        set_access(SetAccessRequest) -> SetAccessResponse = api.set_access(request, deadline);
        list_refusals(ListRefusalsRequest) -> ListRefusalsResponse = api.list_refusals(request, deadline);
    }
}
