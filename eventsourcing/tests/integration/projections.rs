//! Projections into a real SQLite file. `scripts/check/check-projections.py` kills them.

use std::{path::Path, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;
use tidemark_client::{SaveRequest, tag, v1};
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

async fn until(holds: impl AsyncFn() -> bool) {
    let polling = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(PATIENCE, polling).await.unwrap();
}

async fn failure(test: &Fixture) -> Option<v1::SubscriberFailure> {
    test.client.list_subscriptions(test.boundary).await.unwrap().subscriptions.remove(0).failure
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
    let standby = Arc::new(b);
    let b = Arc::clone(&standby);
    tokio::spawn(async move { b.run().await });
    until(async || standby.is_standing_by()).await;
    count(2).await;
    request.catch_up().await.unwrap();
    active.abort();
    count(3).await;
    assert_eq!((&*rows(&file), standby.is_standing_by()), ("a1 a2 b3", false));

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
        outcomes.push(projection(&test, &file, "a").wait(PATIENCE).await);
    }
    assert!(
        matches!(
            outcomes[..],
            [Ok(()), Ok(()), Err(ProjectionError::OtherLog(_)), Err(ProjectionError::OtherLog(_))]
        ),
        "{outcomes:?}"
    );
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

#[tokio::test]
async fn no_transaction_ends_within_a_save() {
    let (test, file) = (Fixture::start().await, NamedTempFile::new().unwrap());
    for _ in 0..5 {
        let events = (0..700).map(|n| Counted { n }.encode().unwrap());
        test.client.save(SaveRequest::new(test.boundary).events(events)).await.unwrap();
    }
    let whole = Sqlite::<Event>::new(Connection::open(&file).unwrap(), |_, batch| match batch.len() % 700 {
        0 => Ok(()),
        rest => Err(format!("{rest} events of a save").into()),
    });
    Projection::new(&test.client, test.boundary, "whole", Event::select(["Counted"]), whole.unwrap())
        .catch_up()
        .await
        .unwrap();
}

#[tokio::test]
async fn a_changed_selection_stops_a_projection_only_if_earlier_events_differ() {
    let (test, file) = (Fixture::start().await, NamedTempFile::new().unwrap());
    let from = |least: i64| {
        let events = Event::select(["Counted"]).compare("n", |n| n.gte(least));
        Projection::new(&test.client, test.boundary, "seen", events, model(file.path(), "a"))
    };
    let is_refused = |outcome| matches!(outcome, Err(ProjectionError::SelectionChanged { .. }));
    test.given([1, 5].map(|n| Counted { n })).await;
    from(5).catch_up().await.unwrap();
    test.given([Counted { n: 3 }]).await;
    from(3).catch_up().await.unwrap();
    from(5).wait(PATIENCE).await.unwrap();
    assert!(is_refused(from(5).run().await.map(drop)));
    assert!(is_refused(from(1).wait(PATIENCE).await));
    assert!(is_refused(from(1).catch_up().await));
    from(1).accept_selection().await.unwrap();
    test.given([Counted { n: 2 }]).await;
    from(1).catch_up().await.unwrap();
    assert_eq!(rows(&file), "a5 a3 a2");
}

#[tokio::test]
async fn the_checkpoint_of_an_earlier_client_migrates_without_new_events() {
    let (test, file) = (Fixture::start().await, NamedTempFile::new().unwrap());
    let (seen, store) = (projection(&test, &file, "a"), model(file.path(), "b"));
    test.given([Counted { n: 1 }]).await;
    seen.catch_up().await.unwrap();
    let whole = store.checkpoint("seen").await.unwrap();
    let parts = Vec::from_iter(whole.split(' '));
    assert!(store.advance("seen", &whole, &parts[..2].join(" "), Vec::new()).await.unwrap());
    until(async || {
        seen.catch_up().await.is_ok()
            && store.checkpoint("seen").await.unwrap().ends_with(&parts[4..].join(" "))
    })
    .await;
    assert_eq!(rows(&file), "a1");
}

#[tokio::test]
async fn a_reset_that_could_not_rebuild_everything_must_be_accepted() {
    let (test, file) = (Fixture::start().await, NamedTempFile::new().unwrap());
    let seen = projection(&test, &file, "a");
    test.given([Counted { n: 1 }]).await;
    test.given([Counted { n: 2 }]).await;
    seen.catch_up().await.unwrap();
    let limit = v1::ChangeBoundaryRequest {
        name: test.boundary.into(),
        max_events: Some(1),
        confirm: true,
        ..Default::default()
    };
    test.client.change_boundary(limit).await.unwrap();
    until(async || {
        test.client.get_boundary(test.boundary).await.unwrap().boundary.unwrap().removed_to.is_some()
    })
    .await;
    let refusal = seen.reset(|db| db.execute_batch("DELETE FROM seen")).await.unwrap_err();
    assert!(matches!(refusal.downcast_ref(), Some(ProjectionError::PartialRebuild(_))), "{refusal}");
    assert_eq!(rows(&file), "a1 a2");
    seen.reset_partial(|db| db.execute_batch("DELETE FROM seen")).await.unwrap();
    seen.catch_up().await.unwrap();
    assert_eq!(rows(&file), "a2");
}

#[tokio::test]
async fn a_poison_event_is_reported_and_can_be_skipped() {
    let (test, file) = (Fixture::start().await, NamedTempFile::new().unwrap());
    for n in [1, -1, 2] {
        test.given([Counted { n }]).await;
    }
    let poison = test
        .client
        .read_after(test.boundary, tag("n").eq(-1), v1::Position::default())
        .next()
        .await
        .unwrap()
        .unwrap()
        .position;
    let seen = projection(&test, &file, "a");
    assert!(matches!(seen.run().await, Err(ProjectionError::ReadModel(_))));
    let reported = failure(&test).await.unwrap();
    assert_eq!((reported.position, reported.message.contains("CHECK"), &*rows(&file)), (poison, true, ""));
    seen.skip(poison).catch_up().await.unwrap();
    assert_eq!((failure(&test).await, &*rows(&file)), (None, "a1 a2"));
}

#[tokio::test]
async fn a_projection_outlasts_a_busy_database() {
    let (test, file) = (Fixture::start().await, NamedTempFile::new().unwrap());
    let impatient = Connection::open(&file).unwrap();
    impatient.busy_timeout(Duration::ZERO).unwrap();
    let model = Sqlite::<Event>::new(impatient, |_, _| Ok(())).unwrap();
    let busy = Projection::new(&test.client, test.boundary, "busy", Event::select(["Counted"]), model);
    test.given([Counted { n: 1 }]).await;
    let other = Connection::open(&file).unwrap();
    other.execute_batch("BEGIN IMMEDIATE").unwrap();
    let caught_up = tokio::spawn(async move { busy.catch_up().await });
    let listed = async || test.client.list_subscriptions(test.boundary).await.unwrap().subscriptions;
    until(async || listed().await.iter().any(|one| one.failure.is_some())).await;
    drop(other);
    caught_up.await.unwrap().unwrap();
    assert_eq!(failure(&test).await, None);
}

#[test]
fn waits_that_time_out_behind_a_long_transaction_keep_no_threads() {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().max_blocking_threads(2).build().unwrap().block_on(async {
        let file = NamedTempFile::new().unwrap();
        let (began, mut has_begun) = tokio::sync::mpsc::unbounded_channel();
        let ends = Arc::new(std::sync::Barrier::new(2));
        let ends_inside = Arc::clone(&ends);
        let slow = Sqlite::new(Connection::open(&file).unwrap(), move |_, _| {
            began.send(())?;
            ends_inside.wait();
            Ok(())
        });
        let slow = slow.unwrap();
        let transaction = slow.advance("seen", "", "1/1", vec![(Counted { n: 1 }, Default::default())]);
        let waits = async {
            has_begun.recv().await;
            for _ in 0..3 {
                tokio::time::timeout(Duration::from_millis(10), slow.checkpoint("seen")).await.unwrap_err();
            }
            let other_work = tokio::time::timeout(PATIENCE, tokio::task::spawn_blocking(|| ())).await;
            ends.wait();
            other_work
        };
        let (advanced, other_work) = tokio::join!(transaction, waits);
        assert!(other_work.is_ok(), "no thread was left");
        assert!(advanced.unwrap());
    });
}
