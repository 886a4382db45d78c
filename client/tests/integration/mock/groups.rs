//! Consumer groups of a mock node. A test serves each consumer by hand, so that it decides what happens in which order.

use futures::StreamExt;
use futures::stream::BoxStream;
use tidemark_client::ApiError;
use tidemark_client::v1::consume_request::Item as Asked;
use tidemark_client::v1::consume_response::Item as Answer;
use tidemark_client::v1::settle_request::Verdict;
use tidemark_client::v1::*;
use tokio::sync::{Mutex, mpsc};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{Call, PATIENCE, Services, event, stubs::stubs};

pub struct Groups {
    pub created: Call<CreateGroupRequest, CreateGroupResponse>,
    pub deleted: Call<DeleteGroupRequest, DeleteGroupResponse>,
    pub shown: Call<GetGroupRequest, GetGroupResponse>,
    pub listed: Call<ListGroupsRequest, ListGroupsResponse>,
    pub parked: Call<ListParkedRequest, ListParkedResponse>,
    pub replayed: Call<ReplayParkedRequest, ReplayParkedResponse>,
    pub purged: Call<PurgeParkedRequest, PurgeParkedResponse>,
    consumers: mpsc::UnboundedSender<Served>,
    waiting: Mutex<mpsc::UnboundedReceiver<Served>>,
}

impl Default for Groups {
    fn default() -> Self {
        let (consumers, waiting) = mpsc::unbounded_channel();
        Self {
            created: Call::default(),
            deleted: Call::default(),
            shown: Call::default(),
            listed: Call::default(),
            parked: Call::default(),
            replayed: Call::default(),
            purged: Call::default(),
            consumers,
            waiting: Mutex::new(waiting),
        }
    }
}

impl Groups {
    pub async fn next_consumer(&self) -> Served {
        self.waiting.lock().await.recv().await.unwrap()
    }
}

/// The node's end of one `Consume` stream. Dropping it ends the stream without a word.
pub struct Served {
    pub open: ConsumeOpen,
    /// All credit that was given over this stream.
    pub credit: u32,
    requests: Streaming<ConsumeRequest>,
    answers: mpsc::UnboundedSender<Result<ConsumeResponse, Status>>,
}

impl Served {
    /// Says that the consumer is there, with a group whose deliveries must be settled within this time; 0: the default.
    pub fn start(&self, ack_timeout_ms: u64) {
        let definition =
            GroupDefinition { name: self.open.group.clone(), ack_timeout_ms, ..Default::default() };
        let group = Group { definition: Some(definition), epoch: 7, ..Default::default() };
        let group = (!self.open.group.is_empty()).then_some(group);
        self.send(Answer::Started(ConsumeStarted { node_id: 1, group, ..Default::default() }));
    }

    /// As [`start`](Self::start), for a node that knows the verdict `release`: it names the incarnation.
    pub fn start_with_releases(&self) {
        let group = Some(Group { incarnation: 1, ..Default::default() });
        self.send(Answer::Started(ConsumeStarted { node_id: 1, group, ..Default::default() }));
    }

    /// Delivers the events with these numbers, all in one message.
    pub fn deliver(&self, attempt: u32, numbers: impl IntoIterator<Item = i64>) {
        let deliveries = numbers.into_iter().map(|number| Delivery {
            is_carried_over: false,
            event: Some(event(number)),
            delivery_tag: tag(number).into(),
            attempt,
        });
        self.send(Answer::Deliveries(Deliveries { deliveries: deliveries.collect() }));
    }

    /// What the consumer sends next.
    pub async fn asked(&mut self) -> Asked {
        let next = tokio::time::timeout(PATIENCE, self.requests.message()).await;
        let item = next.expect("the consumer sends something in time").unwrap().unwrap().item.unwrap();
        if let Asked::Credit(more) = item {
            self.credit += more;
        }
        item
    }

    /// The next request to settle something; credit that comes before is added up.
    pub async fn unsettled(&mut self) -> SettleRequest {
        loop {
            if let Asked::Settle(request) = self.asked().await {
                return request;
            }
        }
    }

    /// Waits until the total credit reaches the given number. No settlement may arrive first.
    pub async fn until_credit(&mut self, credit: u32) {
        while self.credit < credit {
            assert!(matches!(self.asked().await, Asked::Credit(_)));
        }
        assert_eq!(self.credit, credit);
    }

    /// Confirms verdicts for the given number of deliveries, and returns them sorted by event number.
    pub async fn settle(&mut self, count: usize) -> Vec<(i64, Verdict)> {
        let mut settled = Vec::new();
        while settled.len() < count {
            let request = self.unsettled().await;
            self.confirm(&request, SettleResult::Done);
            let verdict = request.verdict.clone().unwrap();
            settled.extend(numbers(&request).into_iter().map(|number| (number, verdict.clone())));
        }
        settled.sort_by_key(|(number, _)| *number);
        assert_eq!(settled.len(), count, "{settled:?}");
        settled
    }

    /// The same result for all of a request.
    pub fn confirm(&self, request: &SettleRequest, result: SettleResult) {
        let results = vec![result.into(); request.deliveries.len()];
        self.send(Answer::Settled(SettleResponse { request_id: request.request_id, results }));
    }

    pub fn fail(self, error: ApiError) {
        self.answers.send(Err(error.into())).unwrap();
    }

    /// Waits until the consumer has gone.
    pub async fn until_left(self) {
        tokio::time::timeout(PATIENCE, self.answers.closed()).await.expect("the consumer leaves in time");
    }

    fn send(&self, answer: Answer) {
        self.answers.send(Ok(ConsumeResponse { item: Some(answer) })).unwrap();
    }
}

fn tag(number: i64) -> Vec<u8> {
    let mut tag = vec![0; 16];
    tag.extend(number.to_be_bytes());
    tag
}

/// The numbers of the events that a request settles.
pub fn numbers(request: &SettleRequest) -> Vec<i64> {
    let number = |delivery: &DeliveryTag| i64::from_be_bytes(delivery.delivery_tag[16..].try_into().unwrap());
    request.deliveries.iter().map(number).collect()
}

#[tonic::async_trait]
impl groups_server::Groups for Services {
    stubs! {
        change_group(ChangeGroupRequest) -> ChangeGroupResponse;
        rewind_group(RewindGroupRequest) -> RewindGroupResponse;
        change_group_query(ChangeGroupQueryRequest) -> ChangeGroupQueryResponse;
        skip_backlog(SkipBacklogRequest) -> SkipBacklogResponse;
    }

    async fn create_group(
        &self,
        request: Request<CreateGroupRequest>,
    ) -> Result<Response<CreateGroupResponse>, Status> {
        Ok(Response::new(self.0.groups.created.answer(request.into_inner())?))
    }

    async fn delete_group(
        &self,
        request: Request<DeleteGroupRequest>,
    ) -> Result<Response<DeleteGroupResponse>, Status> {
        Ok(Response::new(self.0.groups.deleted.answer(request.into_inner())?))
    }

    async fn get_group(
        &self,
        request: Request<GetGroupRequest>,
    ) -> Result<Response<GetGroupResponse>, Status> {
        Ok(Response::new(self.0.groups.shown.answer(request.into_inner())?))
    }

    async fn list_groups(
        &self,
        request: Request<ListGroupsRequest>,
    ) -> Result<Response<ListGroupsResponse>, Status> {
        Ok(Response::new(self.0.groups.listed.answer(request.into_inner())?))
    }

    async fn list_parked(
        &self,
        request: Request<ListParkedRequest>,
    ) -> Result<Response<ListParkedResponse>, Status> {
        Ok(Response::new(self.0.groups.parked.answer(request.into_inner())?))
    }

    async fn replay_parked(
        &self,
        request: Request<ReplayParkedRequest>,
    ) -> Result<Response<ReplayParkedResponse>, Status> {
        Ok(Response::new(self.0.groups.replayed.answer(request.into_inner())?))
    }

    async fn purge_parked(
        &self,
        request: Request<PurgeParkedRequest>,
    ) -> Result<Response<PurgeParkedResponse>, Status> {
        Ok(Response::new(self.0.groups.purged.answer(request.into_inner())?))
    }

    type ConsumeStream = BoxStream<'static, Result<ConsumeResponse, Status>>;

    async fn consume(
        &self,
        request: Request<Streaming<ConsumeRequest>>,
    ) -> Result<Response<Self::ConsumeStream>, Status> {
        let mut requests = request.into_inner();
        let Some(ConsumeRequest { item: Some(Asked::Open(open)) }) = requests.message().await? else {
            return Err(Status::invalid_argument("the first message must open the consumer"));
        };
        let (answers, answered) = mpsc::unbounded_channel();
        let credit = open.credit;
        let _ = self.0.groups.consumers.send(Served { open, credit, requests, answers });
        Ok(Response::new(UnboundedReceiverStream::new(answered).boxed()))
    }
}
