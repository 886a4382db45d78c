//! Projections into a real SQLite file. `scripts/check-projections.py` kills them.

use std::{path::Path, time::Duration};

use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;
use tidemark_eventsourcing::{
    DomainEvent, Projection, ProjectionError, ReadModel,
    sqlite::{Sqlite, rusqlite::Connection},
    testing::Fixture,
};

use Event::{Counted, Other};

const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Serialize, Deserialize)]
enum Event {
    Counted { n: i64 },
    Other,
}

impl DomainEvent for Event {}

/// Each row says which instance has written it.
fn model(file: &Path, instance: &'static str) -> Sqlite<Event> {
    let db = Connection::open(file).unwrap();
    db.execute_batch("CREATE TABLE IF NOT EXISTS seen (instance TEXT, n INTEGER CHECK (n > 0))").unwrap();
    let model = Sqlite::new(db, move |db, batch| {
        for (event, _) in batch {
            let Counted { n } = event else { panic!("not selected") };
            db.execute("INSERT INTO seen VALUES (?, ?)", (instance, n))?;
        }
        Ok(())
    });
    model.unwrap()
}

fn projection(test: &Fixture, file: &NamedTempFile, instance: &'static str) -> Projection<Sqlite<Event>> {
    Projection::new(
        &test.client,
        test.boundary,
        "seen",
        Event::select(["Counted"]),
        model(file.path(), instance),
    )
}

fn rows(file: &NamedTempFile) -> String {
    let all = "SELECT coalesce(group_concat(instance || n, ' '), '') FROM seen";
    Connection::open(file).unwrap().query_row(all, [], |row| row.get(0)).unwrap()
}

#[tokio::test]
async fn a_standby_takes_over_and_rebuilds_after_a_reset() {
    let (test, file) = (Fixture::start().await, NamedTempFile::new().unwrap());
    let [a, b, request] = ["a", "b", "c"].map(|instance| projection(&test, &file, instance));
    let count = async |n| {
        test.given([Counted { n }, Other]).await;
        request.wait(PATIENCE).await.unwrap();
    };
    let active = tokio::spawn(async move { a.run().await });
    count(1).await;
    tokio::spawn(async move { b.run().await });
    count(2).await;
    request.catch_up().await.unwrap();
    active.abort();
    count(3).await;
    assert_eq!(rows(&file), "a1 a2 b3");

    request.reset(|db| db.execute_batch("DELETE FROM seen")).await.unwrap();
    request.wait(PATIENCE).await.unwrap();
    assert_eq!(rows(&file), "b1 b2 b3");
}

#[tokio::test]
async fn a_failed_batch_and_an_outdated_instance_change_nothing() {
    let (test, file) = (Fixture::start().await, NamedTempFile::new().unwrap());
    let seen = projection(&test, &file, "a");
    test.given([Counted { n: 1 }]).await;
    seen.catch_up().await.unwrap();
    assert!(
        test.client.list_subscriptions(test.boundary).await.unwrap().subscriptions[0]
            .committed_position
            .is_some()
    );
    let again = vec![(Counted { n: 1 }, Default::default())];
    assert!(!model(file.path(), "b").advance("seen", "", "1/1", again).await.unwrap());

    test.given([Counted { n: 2 }, Counted { n: -1 }]).await;
    assert!(matches!(seen.catch_up().await, Err(ProjectionError::ReadModel(_))));
    assert!(matches!(seen.wait(Duration::from_millis(100)).await, Err(ProjectionError::Timeout(_))));
    assert_eq!(rows(&file), "a1");
}

#[tokio::test]
async fn a_checkpoint_of_another_log_is_refused() {
    let file = NamedTempFile::new().unwrap();
    let mut outcomes = Vec::new();
    for n in [1, 2] {
        let test = Fixture::start().await;
        test.given([Counted { n }]).await;
        outcomes.push(projection(&test, &file, "a").catch_up().await);
    }
    assert!(matches!(outcomes[..], [Ok(()), Err(ProjectionError::OtherLog(_))]), "{outcomes:?}");
    assert_eq!(rows(&file), "a1");
}

#[tokio::test]
async fn a_long_history_is_applied_once_and_in_order_although_a_batch_fails_on_the_way() {
    let (test, file) = (Fixture::start().await, NamedTempFile::new().unwrap());
    let (seen, db) = (projection(&test, &file, "a"), Connection::open(&file).unwrap());
    test.given((1..=7_000).map(|n| Counted { n })).await;
    db.execute_batch(
        "CREATE TRIGGER t AFTER INSERT ON seen WHEN new.n = 3500 BEGIN SELECT raise(ABORT, ''); END",
    )
    .unwrap();
    assert!(matches!(seen.catch_up().await, Err(ProjectionError::ReadModel(_))));
    assert!((2..3_500).contains(&rows(&file).split(' ').count()));

    db.execute_batch("DROP TRIGGER t").unwrap();
    seen.catch_up().await.unwrap();
    assert!(rows(&file).split(' ').eq((1..=7_000).map(|n| format!("a{n}"))));
}
