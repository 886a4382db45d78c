//! The builder against query texts, and the indexes that queries get.

use futures::TryStreamExt;
use serde_json::Value;
use tidemark_client::{Error, EventToSave, NOTHING, Query, SaveRequest, every_event, tag, v1};
use tidemark_eventsourcing::{DomainEvent, testing::Fixture};

use crate::{
    domain::{Event, courses_of, free_seats},
    vectors,
};

fn built(tree: &Value) -> Query {
    let word = |index: usize| tree[index].as_str().unwrap();
    let values = (2..tree.as_array().unwrap().len()).map(word);
    match word(0) {
        "and" => built(&tree[1]) & built(&tree[2]),
        "or" => built(&tree[1]) | built(&tree[2]),
        "not" => !built(&tree[1]),
        "in" => tag(word(1)).is_in(values),
        "not in" => (!tag(word(1))).is_in(values),
        "eq" => tag(word(1)).eq(word(2)).into(),
        "ne" => tag(word(1)).ne(word(2)).into(),
        "gt" => tag(word(1)).gt(word(2)).into(),
        "exists" => tag(word(1)).exists().into(),
        _ => every_event().into(),
    }
}

fn parsed(text: &Value) -> Query {
    text.as_str().unwrap().parse().unwrap()
}

async fn read(
    test: &Fixture,
    query: impl Into<v1::Query>,
    after: v1::Position,
) -> Result<Vec<v1::Event>, Error> {
    test.client.read_after(test.boundary, query, after).into_stream().try_collect().await
}

#[tokio::test]
async fn built_queries_match_what_their_texts_match() {
    let (test, mut head) = (Fixture::start().await, NOTHING);
    for name in ["A", "B"] {
        head = test.client.head(test.boundary).await.unwrap();
        let events = vectors("events").into_iter().map(|data| EventToSave::json(name, &data).unwrap());
        test.client.save(SaveRequest::new(test.boundary).events(events)).await.unwrap();
    }
    for vector in vectors("queries") {
        let expected = read(&test, parsed(&vector["text"]), NOTHING).await.unwrap();
        assert_eq!(read(&test, built(&vector["built"]), NOTHING).await.unwrap(), expected, "{vector}");
    }
    let later = read(&test, every_event(), head).await.unwrap();
    assert_eq!(later.len(), vectors("events").len());
    assert_eq!(read(&test, every_event(), later[0].position.unwrap()).await.unwrap(), later[1..]);
}

#[tokio::test]
async fn queries_that_would_guard_nothing_or_grow_without_limit_are_refused() {
    let test = Fixture::start().await;
    let huge = (0..64).fold(Query::from(every_event()), |all, n| all & tag("a").is_in([n, -1]));
    let cases: [(v1::Query, &str); 5] = [
        (huge.into(), "1024 alternatives"),
        ((!tag("data.a").eq(1)).into(), "would match nothing"),
        (Event::select(["CourseDefind"]).into(), "unknown variant `CourseDefind`"),
        (Event::select(["CourseDefined"]).with("courses", 1).into(), "CourseDefined has no field"),
        (Event::select(["CourseDefined", "ReminderDue"]).with("name", 1).into(), "ReminderDue has no field"),
    ];
    for (query, said) in cases {
        let error = read(&test, query, NOTHING).await.unwrap_err().to_string();
        assert!(error.contains(said), "{error}");
    }
}

#[tokio::test]
async fn indexes_are_created_once_and_named_as_in_the_other_languages() {
    let test = Fixture::start().await;
    for vector in vectors("indexes") {
        let ensure = || test.client.ensure_indexes(test.boundary, [parsed(&vector["query"])]);
        assert_eq!(Value::from(ensure().await.unwrap()), vector["names"], "{vector}");
        assert_eq!(ensure().await.unwrap(), [""; 0], "{vector}");
    }
}

#[tokio::test]
async fn a_decision_that_scans_says_so_once() {
    crate::log();
    let test = Fixture::start().await;
    test.client
        .create_boundary(v1::BoundaryDefinition { name: "slow".into(), ..Default::default() })
        .await
        .unwrap();
    test.client.ensure_indexes("slow", [courses_of("").query()]).await.unwrap();
    for id in ["1", "2"] {
        free_seats(id).state(&test.client, "slow").await.unwrap();
        courses_of(id).state(&test.client, "slow").await.unwrap();
    }
    let log = crate::log();
    assert_eq!(log.matches("scans slow").count(), 1, "{log}");
    assert!(log.contains(r#"no index covers course: call client.ensure_indexes("slow""#), "{log}");
}
