//! Conditional saves and queries over gRPC, against scenarios with the right outcome of every step.

use futures::{StreamExt, stream};
use serde::Deserialize;
use tidemark_client::Client;
use tidemark_node::config::Engine;
use tidemark_proto::{
    ApiError,
    v1::{self, event_store_client::EventStoreClient, indexes_client::IndexesClient},
};
use tonic::transport::Channel;

use crate::support::{self, Cluster, boundary};

const SCENARIOS: &str = include_str!("../../../state-machine/tests/vectors/consistency-scenarios.json");
/// They share entries and read barriers, as the requests of real clients do.
const AT_ONCE: usize = 10;
const NOTHING: v1::Position = v1::Position { commit_position: -1, prepare_position: -1 };

#[derive(Clone, Deserialize)]
#[serde(untagged)]
enum Step {
    Save { save: Save, expect: SaveExpected },
    Read { read: Read, expect: Vec<usize> },
    Latest { latest: Vec<Vec<RawTag>>, expect: LatestExpected },
}

#[derive(Clone, Deserialize)]
struct Save {
    events: Vec<NewEvent>,
    consistency: Vec<Observed>,
}

#[derive(Clone, Deserialize)]
struct NewEvent {
    event_type: String,
    data: String,
}

#[derive(Clone, Deserialize)]
struct Observed {
    query: Vec<Vec<RawTag>>,
    observed: Option<usize>,
}

#[derive(Clone, Deserialize)]
struct SaveExpected {
    accepted: Option<Vec<usize>>,
    conflict: Option<u32>,
    actual: Option<usize>,
}

#[derive(Clone, Deserialize)]
struct Read {
    query: Option<Vec<Vec<RawTag>>>,
    from: Option<usize>,
    direction: String,
    count: usize,
}

#[derive(Clone, Deserialize)]
struct LatestExpected {
    results: Vec<Option<usize>>,
    context: Option<usize>,
}

#[derive(Clone, Deserialize)]
struct RawTag {
    key: String,
    operator: String,
    value: String,
}

fn criterion(tags: &[RawTag]) -> v1::Criterion {
    let tags = tags.iter().map(|tag| v1::Tag {
        key: tag.key.clone(),
        operator: tag.operator.clone(),
        value: tag.value.clone(),
        ..Default::default()
    });
    v1::Criterion { tags: tags.collect() }
}

fn query(criteria: &[Vec<RawTag>]) -> v1::Query {
    v1::Query { criteria: criteria.iter().map(|tags| criterion(tags)).collect(), ..Default::default() }
}

/// One scenario against a boundary of its own; each step goes to another node.
struct Run {
    nodes: Vec<EventStoreClient<Channel>>,
    boundary: String,
    positions: Vec<v1::Position>,
    write_ids: Vec<(String, usize)>,
    turn: usize,
}

impl Run {
    fn node(&mut self) -> &mut EventStoreClient<Channel> {
        self.turn += 1;
        let turn = self.turn % self.nodes.len();
        &mut self.nodes[turn]
    }

    fn position(&self, ordinal: Option<usize>) -> v1::Position {
        ordinal.map_or(NOTHING, |ordinal| self.positions[ordinal])
    }

    async fn step(&mut self, step: Step) {
        match step {
            Step::Save { save, expect } => self.save(save, expect).await,
            Step::Read { read, expect } => self.read(read, &expect).await,
            Step::Latest { latest, expect } => self.latest(latest, expect).await,
        }
    }

    async fn save(&mut self, save: Save, expect: SaveExpected) {
        let consistency: Vec<_> = save
            .consistency
            .iter()
            .map(|observed| v1::Observation {
                query: Some(query(&observed.query)),
                position: Some(self.position(observed.observed)),
                ..Default::default()
            })
            .collect();
        let observed = consistency.len();
        let events = save.events.into_iter().map(|event| v1::EventToSave {
            event_type: event.event_type,
            data: event.data.into(),
            ..v1::EventToSave::default()
        });
        let request = v1::SaveEventsRequest {
            boundary: self.boundary.clone(),
            events: events.collect(),
            consistency,
            ..v1::SaveEventsRequest::default()
        };
        let saved = self.node().save_events(request).await;
        match (saved.map(tonic::Response::into_inner).map_err(ApiError::from), expect.accepted) {
            (Ok(written), Some(ordinals)) => {
                let last = written.log_position.expect("a save has a position");
                for ordinal in &ordinals {
                    assert_eq!(*ordinal, self.positions.len());
                    let behind = (ordinals[ordinals.len() - 1] - ordinal) as i64;
                    let prepare_position = last.prepare_position - behind;
                    self.positions.push(v1::Position { prepare_position, ..last });
                }
                self.write_ids.push((written.write_id, observed));
            }
            (Err(ApiError::ContextConflict { observation_index, actual, .. }), None) => {
                assert_eq!(Some(observation_index), expect.conflict);
                assert_eq!(actual, self.position(expect.actual));
            }
            (saved, _) => panic!("conflict {:?} was expected, not {saved:?}", expect.conflict),
        }
    }

    async fn read(&mut self, read: Read, expect: &[usize]) {
        let expected: Vec<_> = expect.iter().map(|ordinal| self.positions[*ordinal]).collect();
        let direction =
            if read.direction == "ASC" { v1::Direction::Ascending } else { v1::Direction::Descending };
        let from_position = read.from.map(|ordinal| self.positions[ordinal]);
        let query = read.query.as_deref().map(query);
        let mut request = v1::GetEventsRequest {
            boundary: self.boundary.clone(),
            query: query.clone(),
            from_position,
            count: read.count as u32,
            direction: direction.into(),
            ..v1::GetEventsRequest::default()
        };
        let page = self.node().get_events(request.clone()).await.expect("it is answered").into_inner();
        let found: Vec<_> = page.events.iter().filter_map(|event| event.position).collect();
        assert_eq!(found, expected);
        assert_eq!(page.context_position, Some(largest(&expected)));

        // Several pages give the same.
        let (mut paged, wanted) = (Vec::new(), read.count);
        request.count = (expected.len() / 3).max(1) as u32;
        while paged.len() < wanted {
            let page = self.node().get_events(request.clone()).await.expect("it is answered").into_inner();
            paged.extend(page.events.iter().filter_map(|event| event.position));
            match page.next_position {
                Some(next) => request.from_position = Some(next),
                None => break,
            }
        }
        assert_eq!(paged, expected);

        let streamed = v1::ReadEventsRequest {
            boundary: self.boundary.clone(),
            query,
            from_position,
            count: read.count as u64,
            direction: direction.into(),
            consistency: None,
        };
        let mut messages = self.node().read_events(streamed).await.expect("it is answered").into_inner();
        let (mut found, mut context) = (Vec::new(), None);
        while let Some(message) = messages.message().await.expect("the stream goes on to its end") {
            assert_eq!(message.context_position.is_some(), message.next_position.is_none());
            found.extend(message.events.iter().filter_map(|event| event.position));
            context = message.context_position;
        }
        assert_eq!((found, context), (expected.clone(), Some(largest(&expected))));
    }

    async fn latest(&mut self, criteria: Vec<Vec<RawTag>>, expect: LatestExpected) {
        let request = v1::GetLatestByCriteriaRequest {
            boundary: self.boundary.clone(),
            criteria: criteria.iter().map(|tags| criterion(tags)).collect(),
            consistency: None,
            ..Default::default()
        };
        let latest = self.node().get_latest_by_criteria(request).await.expect("it is answered").into_inner();
        let found: Vec<_> = latest
            .results
            .iter()
            .map(|result| result.event.as_ref().and_then(|event| event.position).unwrap_or(NOTHING))
            .collect();
        let expected: Vec<_> = expect.results.iter().map(|result| self.position(*result)).collect();
        assert_eq!(found, expected);
        assert_eq!(latest.context_position, Some(self.position(expect.context)));
    }

    /// What each save checked can be asked for afterwards.
    async fn audit(&mut self) {
        for (write_id, observed) in std::mem::take(&mut self.write_ids) {
            let boundary = self.boundary.clone();
            let request =
                v1::GetWriteContextRequest { boundary, write_id, consistency: None, ..Default::default() };
            let context = self.node().get_write_context(request).await.expect("the save exists").into_inner();
            assert_eq!(context.observations.len(), observed);
        }
    }
}

fn largest(positions: &[v1::Position]) -> v1::Position {
    let order = |position: &v1::Position| (position.commit_position, position.prepare_position);
    positions.iter().copied().max_by_key(order).unwrap_or(NOTHING)
}

/// Whether every field of the scenarios has indexes.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Indexes {
    None,
    OnEveryKey,
}

/// An index on each field, typed and untyped ones, and one over several.
async fn create_indexes(client: &mut IndexesClient<Channel>, boundary: &str) {
    let field = |key: &str, value_type: v1::IndexValueType| v1::IndexField {
        json_key: key.to_owned(),
        value_type: value_type.into(),
    };
    let any = v1::IndexValueType::Any;
    let indexes = [
        ("by_account", vec![field("account", any)]),
        ("by_owner", vec![field("owner", v1::IndexValueType::Text)]),
        ("by_amount", vec![field("amount", v1::IndexValueType::Numeric)]),
        ("by_open", vec![field("open", any)]),
        ("by_several", vec![field("__eventType", any), field("account", any), field("amount", any)]),
    ];
    for (name, fields) in indexes {
        let definition = v1::IndexDefinition { name: name.to_owned(), fields, ..Default::default() };
        let request = v1::CreateIndexRequest { boundary: boundary.to_owned(), definition: Some(definition) };
        client.create_index(request).await.expect("the index is created");
    }
}

async fn run_all(nodes: u64, engine: Engine, indexes: Indexes) {
    let cluster = Cluster::start(nodes, |config| config.engine = engine).await;
    cluster.leader().await;
    let admin: Client = cluster.client(0).await;
    let scenarios: Vec<Vec<Step>> = serde_json::from_str(SCENARIOS).expect("well formed");
    assert_eq!(scenarios.len(), 80);
    let play = async |(number, steps): (usize, Vec<Step>)| {
        let name = format!("scenario_{number}");
        support::create(&admin, boundary(&name)).await;
        if indexes == Indexes::OnEveryKey {
            let address = format!("http://{}", cluster.address(number % nodes as usize));
            let mut client = IndexesClient::connect(address).await.expect("the node answers");
            create_indexes(&mut client, &name).await;
        }
        let mut connected = Vec::new();
        for index in 0..nodes as usize {
            let address = format!("http://{}", cluster.address(index));
            connected.push(EventStoreClient::connect(address).await.expect("the node answers"));
        }
        let mut run =
            Run { nodes: connected, boundary: name, positions: vec![], write_ids: vec![], turn: number };
        for step in steps {
            run.step(step).await;
        }
        run.audit().await;
    };
    stream::iter(scenarios).enumerate().for_each_concurrent(AT_ONCE, &play).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_scenario_has_its_outcome_on_one_node_with_sqlite() {
    run_all(1, Engine::Sqlite, Indexes::None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_scenario_has_its_outcome_on_one_node_with_sqlite_and_indexes() {
    run_all(1, Engine::Sqlite, Indexes::OnEveryKey).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_scenario_has_its_outcome_on_one_node_with_rocksdb() {
    run_all(1, Engine::RocksDb, Indexes::None).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_scenario_has_its_outcome_on_one_node_with_rocksdb_and_indexes() {
    run_all(1, Engine::RocksDb, Indexes::OnEveryKey).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_scenario_has_its_outcome_on_three_nodes_with_sqlite() {
    run_all(3, Engine::Sqlite, Indexes::None).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_scenario_has_its_outcome_on_three_nodes_with_sqlite_and_indexes() {
    run_all(3, Engine::Sqlite, Indexes::OnEveryKey).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_scenario_has_its_outcome_on_three_nodes_with_rocksdb() {
    run_all(3, Engine::RocksDb, Indexes::None).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_scenario_has_its_outcome_on_three_nodes_with_rocksdb_and_indexes() {
    run_all(3, Engine::RocksDb, Indexes::OnEveryKey).await;
}
