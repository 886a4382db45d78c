//! Query texts, `after`, counts and hints against real nodes.

mod conditions;
mod decisions;
mod held_events;
mod optimistic;
mod read_stream;
mod sleeping;
#[path = "../../../proto/tests/vectors/query_texts.rs"]
mod vectors;

use std::collections::BTreeSet;

use tidemark_client::{Client, Error, EventToSave, NOTHING, SaveRequest};
use tidemark_node::config::Engine;
use tidemark_proto::v1;
use vectors::{Case, Place, SetEvent};

use crate::support::{Cluster, boundary, create, everything, wait_until};

fn text(text: &str) -> v1::Query {
    v1::Query { text: text.to_owned(), ..Default::default() }
}

fn to_save(event: &SetEvent) -> EventToSave {
    let plain = EventToSave::new(&event.r#type, event.data.clone()).event_id(&event.id);
    event.attributes.iter().fold(plain, |event, (key, value)| match value.as_i64() {
        Some(number) => event.integer_attribute(key, number),
        None => event.text_attribute(key, value.as_str().expect("a text")),
    })
}

async fn create_index(client: &Client, boundary: &str, name: &str, field: &str) {
    let fields = vec![v1::IndexField { json_key: field.to_owned(), ..Default::default() }];
    let definition = v1::IndexDefinition { name: name.to_owned(), fields, ..Default::default() };
    client.create_index(boundary, definition).await.expect("the index is created");
}

async fn wait_for_indexes(client: &Client, boundary: &str) {
    let request = v1::ListIndexesRequest {
        boundary: boundary.to_owned(),
        include_built_in: true,
        ..Default::default()
    };
    wait_until("the indexes are ready", async || {
        let indexes = client.list_indexes(request.clone()).await.expect("listed");
        indexes.iter().all(|index| index.state() == v1::IndexState::Ready)
    })
    .await;
}

async fn explain(client: &Client, boundary: &str, query: &str) -> v1::ExplainQueryResponse {
    let request = v1::ExplainQueryRequest {
        boundary: boundary.to_owned(),
        query: Some(text(query)),
        ..Default::default()
    };
    client.explain_query(request).await.expect(query)
}

/// Asks in every way; gives whether indexes answered.
async fn check(client: &Client, boundary: &str, case: &Case) -> bool {
    let read = client
        .get_events(v1::GetEventsRequest { query: Some(text(&case.text)), ..everything(boundary) })
        .await;
    let events = match (read, &case.error) {
        (Ok(read), None) => read.events,
        // An empty text is no text.
        (Err(_), Some(_)) if case.text.is_empty() => return false,
        (
            Err(Error::Api(tidemark_client::ApiError::InvalidRequest { mistake: Some(mistake), .. })),
            Some(Place { at, kind }),
        ) => {
            assert_eq!((mistake.at, mistake.kind.as_str()), (*at, &**kind), "{}", case.text);
            return false;
        }
        (read, _) => panic!("{}: {read:?}", case.text),
    };
    let expected: Vec<_> = case.matches.iter().map(|number| format!("e{number}")).collect();
    assert_eq!(
        events.iter().map(|event| event.event_id.clone()).collect::<Vec<_>>(),
        expected,
        "{}",
        case.text
    );
    let explained = explain(client, boundary, &case.text).await;
    assert_eq!(
        explained.latest_position,
        events.last().map_or(Some(NOTHING), |event| event.position),
        "{}",
        case.text
    );
    let tag = |tag: &v1::Tag| (tag.name().to_owned(), tag.operator.clone(), tag.value.clone());
    let criteria = explained.plans.iter().flat_map(|plan| &plan.criterion);
    assert_eq!(
        criteria.map(|criterion| criterion.tags.iter().map(tag).collect()).collect::<BTreeSet<_>>(),
        case.criteria
    );
    explained.plans.iter().all(|plan| !plan.indexes.is_empty())
}

async fn the_vectors_hold(engine: Engine) {
    let cluster = Cluster::start(1, |config| config.engine = engine).await;
    let (client, mut by_indexes) = (cluster.client(0).await, [0; 3]);
    for (number, set) in vectors::sets().iter().enumerate() {
        let names: BTreeSet<_> =
            set.cases.iter().flat_map(|case| &case.criteria).flatten().map(|(name, ..)| name).collect();
        // No index; indexes before the events; indexes after them.
        for (way, indexed) in by_indexes.iter_mut().enumerate() {
            let name = format!("set_{number}_{way}");
            create(&client, boundary(&name)).await;
            let save = async || {
                client
                    .save(SaveRequest::new(&name).events(set.events.iter().map(to_save)))
                    .await
                    .expect("saved")
            };
            if way != 1 {
                save().await;
            }
            for (nth, field) in names.iter().enumerate().filter(|_| way > 0) {
                create_index(&client, &name, &format!("i{nth}"), field).await;
            }
            wait_for_indexes(&client, &name).await;
            if way == 1 {
                save().await;
                wait_for_indexes(&client, &name).await;
            }
            for case in set.cases.iter().filter(|case| way == 0 || case.error.is_none()) {
                *indexed += usize::from(check(&client, &name, case).await);
            }
        }
    }
    let [built_in, before, after] = by_indexes;
    assert!(before == after && before > built_in + 100, "{by_indexes:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_vectors_hold_on_sqlite_with_and_without_indexes() {
    the_vectors_hold(Engine::Sqlite).await;
}

#[cfg(feature = "rocksdb")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_vectors_hold_on_rocksdb_with_and_without_indexes() {
    the_vectors_hold(Engine::RocksDb).await;
}

/// A boundary `shop` with events whose `n` counts from 0.
async fn shop(cluster: &Cluster, events: usize) -> Client {
    let client = cluster.client(0).await;
    create(&client, boundary("shop")).await;
    let event = |n| {
        EventToSave::new("Sold", format!(r#"{{"n":{n},"odd":{},"customer":{{"name":"Bob"}}}}"#, n % 2 == 1))
    };
    if events > 0 {
        client.save(SaveRequest::new("shop").events((0..events).map(event))).await.expect("saved");
    }
    client
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn counts_and_backlogs_are_exact_or_say_that_they_are_not() {
    let cluster = Cluster::start(1, |config| config.limits.read_scan_keys = 300).await;
    let client = shop(&cluster, 1_000).await;
    let count = async |query: Option<&str>, until_position| {
        let request = v1::CountEventsRequest {
            boundary: "shop".to_owned(),
            query: query.map(text),
            until_position,
            ..Default::default()
        };
        client.count_events(request).await.expect("counted").count
    };
    assert_eq!((count(None, None).await, count(Some("odd=true and n>=100"), None).await), (1_000, 450));
    let at = async |query| explain(&client, "shop", query).await.latest_position;
    assert_eq!(count(Some("@type=Sold"), at("n=899").await).await, 900);

    for (name, after, exact) in
        [("near", at("n=799").await.expect("found"), Some(100)), ("far", v1::Position::default(), None)]
    {
        let definition = v1::GroupDefinition {
            name: name.to_owned(),
            query: Some(text("odd=true")),
            ..Default::default()
        };
        let request = v1::CreateGroupRequest {
            boundary: "shop".to_owned(),
            definition: Some(definition),
            after_position: Some(after),
            confirm: false,
        };
        client.create_group(request).await.expect("created");
        let group = client.get_group("shop", name).await.expect("described");
        assert_eq!(group.backlog_is_exact.then_some(group.backlog), exact, "{group:?}");
        assert!(exact.is_some() || (500..1_000).contains(&group.backlog), "{group:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn explain_names_what_no_event_has_and_what_only_filters() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = shop(&cluster, 3).await;
    let query =
        "custmer.name=Bob and name=Bob and type=Sold and customer exists and zzz=1 and n=1 and @type=Sold";
    let explained = explain(&client, "shop", query).await;
    assert_eq!(explained.unseen_fields, ["custmer.name", "name", "type", "zzz"]);
    assert_eq!(explained.nearest_fields, ["customer.name", "customer.name", "__eventType", ""]);
    assert_eq!(explained.plans[0].filters.len(), 6);
    assert_eq!(explain(&client, "shop", "n=1 and odd!=true").await.advised_fields, ["n"]);
    let hopeless = explain(&client, "shop", "n=1 or odd!=true").await;
    assert!(
        hopeless.advised_fields.is_empty() && hopeless.plans[1].description.contains("no index can help"),
        "{hopeless:?}"
    );
}
