//! The gRPC services: they read deadlines, call the API and map errors. Nothing is decided here.

mod backups;
mod bounded_body;
mod bounds;
mod save_stream;
mod skipped;

pub(crate) use bounds::RequestBounds;

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, stream::BoxStream};
use tidemark_proto::{
    ApiError, INCARNATION_KEY,
    v1::{
        self, boundaries_server::Boundaries, cluster_server::Cluster, event_store_server::EventStore,
        groups_server::Groups, indexes_server::Indexes, leases_server::Leases, schedules_server::Schedules,
        subscriptions_server::Subscriptions,
    },
};
use tokio::time::Instant;
use tonic::{Request, Response, Status, Streaming, metadata::MetadataMap};

use super::Api;

/// A caller with a deadline is answered this much earlier, or a fifth of its timeout: at the deadline itself its own
/// library gives up, and the typed error that gives the outcome of the request would never be read.
const ANSWER_BEFORE: Duration = Duration::from_millis(400);

/// Largest `payload` of a ping, in bytes.
const PING_BYTES_MAX: usize = 64 * 1024;

/// The services, over one [`Api`].
#[derive(Clone)]
pub struct Services {
    api: Arc<Api>,
}

impl Services {
    /// Services over `api`.
    pub fn new(api: Arc<Api>) -> Self {
        Self { api }
    }

    fn deadline(&self, metadata: &MetadataMap) -> Instant {
        deadline(&self.api, metadata)
    }
}

/// When a call with this metadata must be answered.
pub(super) fn deadline(api: &Api, metadata: &MetadataMap) -> Instant {
    api.deadline(grpc_timeout(metadata).map(|timeout| timeout - (timeout / 5).min(ANSWER_BEFORE)))
}

/// The `grpc-timeout` header: at most eight digits and a unit.
fn grpc_timeout(metadata: &MetadataMap) -> Option<Duration> {
    let text = metadata.get("grpc-timeout")?.to_str().ok()?;
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    if digits.len() > 8 {
        return None;
    }
    let value: u64 = digits.parse().ok()?;
    match unit {
        "H" => Some(Duration::from_secs(value * 3_600)),
        "M" => Some(Duration::from_secs(value * 60)),
        "S" => Some(Duration::from_secs(value)),
        "m" => Some(Duration::from_millis(value)),
        "u" => Some(Duration::from_micros(value)),
        "n" => Some(Duration::from_nanos(value)),
        _ => None,
    }
}

fn reply<T>(answer: Result<T, ApiError>) -> Result<Response<T>, Status> {
    answer.map(Response::new).map_err(Status::from)
}

#[tonic::async_trait]
impl EventStore for Services {
    type ReadEventsStream = BoxStream<'static, Result<v1::ReadEventsResponse, Status>>;
    type SaveEventsStreamStream = BoxStream<'static, Result<v1::SaveEventsStreamResponse, Status>>;

    async fn save_events(
        &self,
        request: Request<v1::SaveEventsRequest>,
    ) -> Result<Response<v1::WriteResult>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.save_events(request.into_inner(), deadline).await)
    }

    async fn save_events_stream(
        &self,
        request: Request<Streaming<v1::SaveEventsStreamRequest>>,
    ) -> Result<Response<Self::SaveEventsStreamStream>, Status> {
        let refusals = request.extensions().get().cloned().unwrap_or_default();
        Ok(Response::new(save_stream::answers(Arc::clone(&self.api), request.into_inner(), refusals)))
    }

    async fn get_events(
        &self,
        request: Request<v1::GetEventsRequest>,
    ) -> Result<Response<v1::GetEventsResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.get_events(request.into_inner(), deadline).await)
    }

    async fn count_events(
        &self,
        request: Request<v1::CountEventsRequest>,
    ) -> Result<Response<v1::CountEventsResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.count_events(request.into_inner(), deadline).await)
    }

    async fn read_events(
        &self,
        request: Request<v1::ReadEventsRequest>,
    ) -> Result<Response<Self::ReadEventsStream>, Status> {
        let deadline = self.deadline(request.metadata());
        let events = self.api.read_events(request.get_ref(), deadline).map_err(Status::from)?;
        Ok(Response::new(events.map(|message| message.map_err(Status::from)).boxed()))
    }

    async fn get_latest_by_criteria(
        &self,
        request: Request<v1::GetLatestByCriteriaRequest>,
    ) -> Result<Response<v1::GetLatestByCriteriaResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.get_latest_by_criteria(request.into_inner(), deadline).await)
    }

    async fn get_write_context(
        &self,
        request: Request<v1::GetWriteContextRequest>,
    ) -> Result<Response<v1::GetWriteContextResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.get_write_context(request.into_inner(), deadline).await)
    }

    async fn get_tracking(
        &self,
        request: Request<v1::GetTrackingRequest>,
    ) -> Result<Response<v1::GetTrackingResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.get_tracking(request.into_inner(), deadline).await)
    }

    async fn explain_query(
        &self,
        request: Request<v1::ExplainQueryRequest>,
    ) -> Result<Response<v1::ExplainQueryResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.explain_query(request.into_inner(), deadline).await)
    }

    async fn ping(&self, request: Request<v1::PingRequest>) -> Result<Response<v1::PingResponse>, Status> {
        let payload = request.into_inner().payload;
        if payload.len() > PING_BYTES_MAX {
            return reply(Err(ApiError::field_too_large(
                "payload",
                "the limit in bytes",
                PING_BYTES_MAX as u64,
                payload.len() as u64,
            )));
        }
        Ok(Response::new(v1::PingResponse { payload }))
    }

    async fn get_server_info(
        &self,
        _: Request<v1::GetServerInfoRequest>,
    ) -> Result<Response<v1::GetServerInfoResponse>, Status> {
        Ok(Response::new(self.api.server_info()))
    }
}

#[tonic::async_trait]
impl Boundaries for Services {
    async fn create_boundary(
        &self,
        request: Request<v1::CreateBoundaryRequest>,
    ) -> Result<Response<v1::CreateBoundaryResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.create_boundary(request.into_inner(), deadline).await)
    }

    async fn get_boundary(
        &self,
        request: Request<v1::GetBoundaryRequest>,
    ) -> Result<Response<v1::GetBoundaryResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.get_boundary(request.into_inner(), deadline).await)
    }

    async fn delete_boundary(
        &self,
        request: Request<v1::DeleteBoundaryRequest>,
    ) -> Result<Response<v1::DeleteBoundaryResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.delete_boundary(request.into_inner(), deadline).await)
    }

    async fn retry_boundary(
        &self,
        request: Request<v1::RetryBoundaryRequest>,
    ) -> Result<Response<v1::RetryBoundaryResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.retry_boundary(request.into_inner(), deadline).await)
    }

    async fn list_boundaries(
        &self,
        request: Request<v1::ListBoundariesRequest>,
    ) -> Result<Response<v1::ListBoundariesResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.boundaries_page(request.get_ref(), deadline).await)
    }
}

#[tonic::async_trait]
impl Indexes for Services {
    async fn create_index(
        &self,
        request: Request<v1::CreateIndexRequest>,
    ) -> Result<Response<v1::CreateIndexResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.create_index(request.into_inner(), deadline).await)
    }

    async fn drop_index(
        &self,
        request: Request<v1::DropIndexRequest>,
    ) -> Result<Response<v1::DropIndexResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.drop_index(request.into_inner(), deadline).await)
    }

    async fn get_index(
        &self,
        request: Request<v1::GetIndexRequest>,
    ) -> Result<Response<v1::GetIndexResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.get_index(request.into_inner(), deadline).await)
    }

    async fn list_indexes(
        &self,
        request: Request<v1::ListIndexesRequest>,
    ) -> Result<Response<v1::ListIndexesResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.list_indexes(request.into_inner(), deadline).await)
    }
}

#[tonic::async_trait]
impl Leases for Services {
    async fn list_leases(
        &self,
        request: Request<v1::ListLeasesRequest>,
    ) -> Result<Response<v1::ListLeasesResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.leases_page(request.get_ref(), deadline).await)
    }
}

#[tonic::async_trait]
impl Subscriptions for Services {
    type CatchUpSubscribeToEventsStream =
        BoxStream<'static, Result<v1::CatchUpSubscribeToEventsResponse, Status>>;

    async fn catch_up_subscribe_to_events(
        &self,
        request: Request<v1::CatchUpSubscribeToEventsRequest>,
    ) -> Result<Response<Self::CatchUpSubscribeToEventsStream>, Status> {
        let deadline = self.deadline(request.metadata());
        let meant = meant_incarnation(&request)?;
        let (messages, incarnation) = self.api.subscribe_within(meant, request.get_ref(), deadline).await?;
        let mut response = Response::new(messages.map(|message| message.map_err(Status::from)).boxed());
        response.metadata_mut().insert(INCARNATION_KEY, incarnation.get().into());
        Ok(response)
    }

    async fn commit_position(
        &self,
        request: Request<v1::CommitPositionRequest>,
    ) -> Result<Response<v1::CommitPositionResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(
            self.api.commit_position_within(meant_incarnation(&request)?, request.get_ref(), deadline).await,
        )
    }

    async fn list_subscriptions(
        &self,
        request: Request<v1::ListSubscriptionsRequest>,
    ) -> Result<Response<v1::ListSubscriptionsResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.list_subscriptions(request.get_ref(), deadline).await)
    }
}

#[tonic::async_trait]
impl Schedules for Services {
    async fn list_scheduled(
        &self,
        request: Request<v1::ListScheduledRequest>,
    ) -> Result<Response<v1::ListScheduledResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.list_scheduled(request.get_ref(), deadline).await)
    }

    async fn cancel_scheduled(
        &self,
        request: Request<v1::CancelScheduledRequest>,
    ) -> Result<Response<v1::CancelScheduledResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.cancel_scheduled(request.get_ref(), deadline).await)
    }

    async fn reschedule_scheduled(
        &self,
        request: Request<v1::RescheduleScheduledRequest>,
    ) -> Result<Response<v1::RescheduleScheduledResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.reschedule_scheduled(request.get_ref(), deadline).await)
    }

    async fn get_scheduled_outcome(
        &self,
        request: Request<v1::GetScheduledOutcomeRequest>,
    ) -> Result<Response<v1::GetScheduledOutcomeResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.scheduled_outcome(request.get_ref(), deadline).await)
    }
}

#[tonic::async_trait]
impl Groups for Services {
    type ConsumeStream = BoxStream<'static, Result<v1::ConsumeResponse, Status>>;

    async fn create_group(
        &self,
        request: Request<v1::CreateGroupRequest>,
    ) -> Result<Response<v1::CreateGroupResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.create_group(request.get_ref(), deadline).await)
    }

    async fn delete_group(
        &self,
        request: Request<v1::DeleteGroupRequest>,
    ) -> Result<Response<v1::DeleteGroupResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.delete_group(request.get_ref(), deadline).await)
    }

    async fn get_group(
        &self,
        request: Request<v1::GetGroupRequest>,
    ) -> Result<Response<v1::GetGroupResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.get_group(request.get_ref(), deadline).await)
    }

    async fn list_groups(
        &self,
        request: Request<v1::ListGroupsRequest>,
    ) -> Result<Response<v1::ListGroupsResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.list_groups(request.get_ref(), deadline).await)
    }

    async fn list_parked(
        &self,
        request: Request<v1::ListParkedRequest>,
    ) -> Result<Response<v1::ListParkedResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.list_parked(request.get_ref(), deadline).await)
    }

    async fn replay_parked(
        &self,
        request: Request<v1::ReplayParkedRequest>,
    ) -> Result<Response<v1::ReplayParkedResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.replay_parked(request.get_ref(), deadline).await)
    }

    async fn purge_parked(
        &self,
        request: Request<v1::PurgeParkedRequest>,
    ) -> Result<Response<v1::PurgeParkedResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.purge_parked(request.get_ref(), deadline).await)
    }

    async fn consume(
        &self,
        request: Request<Streaming<v1::ConsumeRequest>>,
    ) -> Result<Response<Self::ConsumeStream>, Status> {
        let deadline = self.deadline(request.metadata());
        let requests = request.into_inner().map(|request| request.map_err(ApiError::from)).boxed();
        let responses = self.api.consume(requests, deadline);
        Ok(Response::new(responses.map(|response| response.map_err(Status::from)).boxed()))
    }
}

#[tonic::async_trait]
impl Cluster for Services {
    async fn get_cluster_info(
        &self,
        _: Request<v1::GetClusterInfoRequest>,
    ) -> Result<Response<v1::GetClusterInfoResponse>, Status> {
        Ok(Response::new(self.api.cluster_info().await))
    }

    async fn compare_replicas(
        &self,
        request: Request<v1::CompareReplicasRequest>,
    ) -> Result<Response<v1::CompareReplicasResponse>, Status> {
        reply(self.api.compare_replicas(request.into_inner()).await)
    }

    async fn change_members(
        &self,
        request: Request<v1::ChangeMembersRequest>,
    ) -> Result<Response<v1::ChangeMembersResponse>, Status> {
        let deadline = self.deadline(request.metadata());
        reply(self.api.change_members(request.into_inner(), deadline).await)
    }
}

/// The incarnation that a subscriber has read so far, if it says so.
fn meant_incarnation<T>(request: &Request<T>) -> Result<Option<u64>, ApiError> {
    let Some(value) = request.metadata().get(INCARNATION_KEY) else { return Ok(None) };
    let number = value.to_str().ok().and_then(|text| text.parse().ok());
    number.map(Some).ok_or_else(|| ApiError::invalid(INCARNATION_KEY, "must be a decimal number"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timeout(text: &str) -> Option<Duration> {
        let mut metadata = MetadataMap::new();
        metadata.insert("grpc-timeout", text.parse().expect("the test's header is ASCII"));
        grpc_timeout(&metadata)
    }

    #[test]
    fn a_grpc_timeout_is_read_in_every_unit() {
        assert_eq!(timeout("2H"), Some(Duration::from_secs(7_200)));
        assert_eq!(timeout("3M"), Some(Duration::from_secs(180)));
        assert_eq!(timeout("4S"), Some(Duration::from_secs(4)));
        assert_eq!(timeout("5m"), Some(Duration::from_millis(5)));
        assert_eq!(timeout("6u"), Some(Duration::from_micros(6)));
        assert_eq!(timeout("7n"), Some(Duration::from_nanos(7)));
    }

    #[test]
    fn a_malformed_grpc_timeout_counts_as_none() {
        for text in ["", "S", "12", "123456789S", "-1S", "1x"] {
            assert_eq!(timeout(text), None, "{text:?}");
        }
    }
}
