//! The services of Orisun, with the requests and headers that its clients send.

mod admin;
mod import;
mod reads;
mod saves;
mod subscriptions;
mod users;

use base64::{Engine, prelude::BASE64_STANDARD};
use tidemark_client::Client;
use tidemark_node::config::Config;
use tidemark_orisun::pb::{
    self, Direction, Position, admin_client::AdminClient, event_store_client::EventStoreClient,
};
use tonic::{Code, Request, Status, Streaming, transport::Channel};

use crate::support::{Cluster, PATIENCE, boundary, create, wait_until};

const ORDERS: &str = "orders";
const NO_MATCH: Position = Position { commit_position: -1, prepare_position: -1 };

/// A program with a client of Orisun, which knows one address and sends no deadline.
#[derive(Clone)]
struct Program {
    channel: Channel,
    credentials: Option<String>,
}

impl Program {
    fn of(cluster: &Cluster, index: usize) -> Self {
        Self::at(&cluster.address(index), "grpc-go/1.75.0")
    }

    fn at(address: &str, agent: &str) -> Self {
        let endpoint = Channel::from_shared(format!("http://{address}")).expect("an address");
        let channel = endpoint.user_agent(agent).expect("ASCII").connect_lazy();
        Self { channel, credentials: Some("admin:changeit".to_owned()) }
    }

    fn as_user(&self, credentials: &str) -> Self {
        Self { credentials: Some(credentials.to_owned()), ..self.clone() }
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(credentials) = &self.credentials {
            let header = format!("Basic {}", BASE64_STANDARD.encode(credentials));
            request.metadata_mut().insert("authorization", header.parse().expect("ASCII"));
        }
        request
    }

    fn store(&self) -> EventStoreClient<Channel> {
        EventStoreClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX)
    }

    fn admin(&self) -> AdminClient<Channel> {
        AdminClient::new(self.channel.clone())
    }

    /// A save of the old kind.
    async fn save_if(
        &self,
        query: Option<pb::SaveQuery>,
        events: Vec<pb::EventToSave>,
    ) -> Result<Position, Status> {
        let request = self.request(pb::SaveEventsRequest { boundary: ORDERS.to_owned(), query, events });
        Ok(self.store().save_events(request).await?.into_inner().log_position.expect("a position"))
    }

    async fn save(&self, event_type: &str, data: &str) -> Position {
        self.save_if(None, vec![event(event_type, data)]).await.expect("it is saved")
    }

    async fn save_v2(
        &self,
        observed: &[(pb::Query, Position)],
        data: &str,
    ) -> Result<pb::WriteResult, Status> {
        let observation = |(query, position): &(pb::Query, Position)| pb::ConsistencyObservation {
            query: Some(query.clone()),
            position: Some(*position),
        };
        let request = pb::SaveEventsV2Request {
            boundary: ORDERS.to_owned(),
            events: vec![event("Placed", data)],
            consistency: observed.iter().map(observation).collect(),
        };
        Ok(self.store().save_events_v2(self.request(request)).await?.into_inner())
    }

    async fn read(&self, request: pb::GetEventsRequest) -> Result<Vec<pb::Event>, Status> {
        Ok(self.store().get_events(self.request(request)).await?.into_inner().events)
    }

    async fn all(&self) -> Vec<pb::Event> {
        self.read(page(None, 10_000, Direction::Asc)).await.expect("it is read")
    }

    async fn subscribe(
        &self,
        name: &str,
        after: Option<Position>,
        query: Option<pb::Query>,
    ) -> Streaming<pb::Event> {
        let request = self.request(pb::CatchUpSubscribeToEventStoreRequest {
            boundary: ORDERS.to_owned(),
            subscriber_name: name.to_owned(),
            after_position: after,
            query,
        });
        self.store().catch_up_subscribe_to_events(request).await.expect("it subscribes").into_inner()
    }
}

/// A cluster with the boundary `orders`, a program at its first node, and a client of `tidemark.v1` there.
async fn start(size: u64, adjust: impl Fn(&mut Config)) -> (Cluster, Program, Client) {
    let cluster = Cluster::start(size, |config| {
        config.server.request_timeout_ms = 60_000;
        adjust(config);
    })
    .await;
    let (program, client) = (Program::of(&cluster, 0), cluster.client(0).await);
    create(&client, boundary(ORDERS)).await;
    (cluster, program, client)
}

fn event(event_type: &str, data: &str) -> pb::EventToSave {
    pb::EventToSave {
        event_id: "e".to_owned(),
        event_type: event_type.to_owned(),
        data: data.to_owned(),
        ..Default::default()
    }
}

fn criterion(key: &str, value: &str) -> pb::Criterion {
    pb::Criterion {
        tags: vec![pb::Tag { key: key.to_owned(), value: value.to_owned(), operator: String::new() }],
    }
}

fn query(key: &str, value: &str) -> pb::Query {
    pb::Query { criteria: vec![criterion(key, value)] }
}

fn expecting(position: Option<Position>, query: Option<pb::Query>) -> Option<pb::SaveQuery> {
    Some(pb::SaveQuery { expected_position: position, subset_query: query })
}

fn page(from: Option<Position>, count: u32, direction: Direction) -> pb::GetEventsRequest {
    pb::GetEventsRequest {
        boundary: ORDERS.to_owned(),
        query: None,
        from_position: from,
        count,
        direction: direction.into(),
    }
}

fn at(commit_position: i64, prepare_position: i64) -> Position {
    Position { commit_position, prepare_position }
}

fn positions(events: &[pb::Event]) -> Vec<Position> {
    events.iter().map(|event| event.position.expect("a position")).collect()
}

async fn next(subscription: &mut Streaming<pb::Event>) -> Result<Position, Status> {
    let event = tokio::time::timeout(PATIENCE, subscription.message()).await.expect("in time")?;
    Ok(event.expect("only an error ends it").position.expect("a position"))
}

#[track_caller]
fn refused<T: std::fmt::Debug>(response: Result<T, Status>, code: Code, text: &str) {
    let status = response.expect_err("it is refused");
    assert!(status.code() == code && status.message().contains(text), "{status:?}");
}
