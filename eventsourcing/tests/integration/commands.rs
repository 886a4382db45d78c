//! The commands of the example, and the test kit.

use std::{
    future::pending,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use futures::future::join_all;
use tidemark_client::{
    ApiError, Client, DecideError, Decision, EventToSave, NotDone, Options, Query, SaveRequest, Work,
    event_type, tag, v1,
};
use tidemark_eventsourcing::{
    Batch, BoxError, Cached, CommandError, DomainEvent, Exact, Models, ReadModel, testing::Fixture,
};
use tidemark_proto::query_text::query_text;

use crate::domain::{Course, Event, courses_of, define, free_seats, subscribe};

fn pottery(course: &str, capacity: u32) -> Course {
    let starts = "2099-03-02T09:00:00Z".parse().unwrap();
    Course { course: course.into(), name: "Pottery".into(), capacity, price: Exact(5.into()), starts }
}

fn subscribed(course: &str, student: &str) -> Event {
    Event::StudentSubscribed { course: course.into(), student: student.into() }
}

#[tokio::test]
async fn the_last_seat_is_given_once() {
    let test = Fixture::start().await;
    test.given([Event::CourseDefined(pottery("c1", 1)), subscribed("c2", "s1")]).await;
    test.when(subscribe("c1", "s1")).await.then_saves([subscribed("c1", "s1").encode().unwrap()]);
    test.when(subscribe("c1", "s1")).await.then_saves([]);
    test.when(subscribe("c1", "s2")).await.then_refuses("no free seat");
}

#[tokio::test]
#[should_panic(expected = "expected events differ")]
async fn a_scenario_notices_a_schedule_that_it_did_not_expect() {
    let expected = [Event::CourseDefined(pottery("c1", 1)), Event::ReminderDue { course: "c1".into() }];
    Fixture::start()
        .await
        .when(define(&pottery("c1", 1)))
        .await
        .then_saves(expected.map(|event| event.encode().unwrap()));
}

#[tokio::test]
async fn an_optimistic_command_reports_an_event_that_its_cached_model_cannot_decode() {
    let test = Fixture::start().await;
    let events = [EventToSave::new("StudentSubscribed", "{}")];
    test.client.save(SaveRequest::new(test.boundary).events(events)).await.unwrap();
    let count =
        Event::select(["StudentSubscribed"]).fold_cached(Cached::new("count", 1), 0, |count, _| count + 1);
    let result =
        count.decide(Err).execute_with(&test.client, test.boundary, |options| options.optimistic(true)).await;
    assert!(matches!(result, Err(CommandError::Decode(_))), "{result:?}");
}

#[tokio::test]
async fn of_rivals_for_a_name_one_wins_and_one_reminder_is_scheduled() {
    let test = Fixture::start().await;
    let rivals = (0..8).map(|n| {
        let client = test.client.clone();
        tokio::spawn(
            async move { define(&pottery(&format!("c{n}"), 1)).execute(&client, test.boundary).await },
        )
    });
    let outcomes = join_all(rivals).await;
    assert_eq!(
        outcomes.iter().filter(|outcome| matches!(outcome, Ok(Err(CommandError::Refused(_))))).count(),
        7
    );
    let request =
        v1::ListScheduledRequest { boundary: test.boundary.into(), count: 10, ..Default::default() };
    assert_eq!(test.client.list_scheduled(request).await.unwrap().events.len(), 1);
}

#[tokio::test]
async fn a_command_guards_exactly_its_models_and_takes_effect_once_for_a_key() {
    let test = Fixture::start().await;
    test.given([Event::CourseDefined(pottery("c1", 1))]).await;
    let command = subscribe("c1", "s1");
    let execute =
        || command.execute_with(&test.client, test.boundary, |options| options.idempotency_key("k"));
    let write_id = execute().await.unwrap().written.unwrap().write_id;
    assert!(execute().await.unwrap().written.unwrap().already_applied);
    let request =
        v1::GetWriteContextRequest { boundary: test.boundary.into(), write_id, ..Default::default() };
    let observed = test.client.get_write_context(request).await.unwrap().observations;
    let guarded =
        Vec::from_iter(observed.into_iter().map(|observation| query_text(&observation.query.unwrap())));
    assert_eq!(guarded, [query_text(&free_seats("c1").query()), query_text(&courses_of("s1").query())]);
}

#[tokio::test]
async fn a_key_of_another_request_is_refused_with_a_fingerprint_and_warned_of_without() {
    crate::log();
    let test = Fixture::start().await;
    let decide = async |account: &str, key: Option<&str>, fingerprint: Option<&str>| {
        let decide = test.client.decide(test.boundary, tag("account").eq(account));
        let decide = key.into_iter().fold(decide, |decide, key| decide.idempotency_key(key));
        let decide = fingerprint.into_iter().fold(decide, |decide, request| decide.fingerprint(request));
        let decided = decide.run(|_| Ok::<_, ()>(Decision::event(EventToSave::new("Booked", "{}")))).await;
        decided.map(|decided| decided.written.unwrap().already_applied)
    };
    let (key, warnings) = (Some("shared-key"), || crate::log().matches("shared-key").count());
    assert_eq!(decide("a", key, Some("debit")).await, Ok(false));
    assert_eq!(decide("b", key, Some("debit")).await, Ok(true));
    assert_eq!((decide("a", key, None).await, warnings()), (Ok(true), 0));
    assert_eq!(
        decide("b", key, Some("credit")).await,
        Err(DecideError::Client(ApiError::IdempotencyKeyReused.into()))
    );
    assert_eq!((decide("b", key, None).await, warnings()), (Ok(true), 1));
    assert!(decide("b", None, Some("credit")).await.is_err() && decide("b", key, Some("")).await.is_err());
}

#[tokio::test]
async fn a_worker_warns_of_another_query_or_changes_it() {
    crate::log();
    let test = Fixture::start().await;
    let events = ["Old", "New", "Old", "New"].map(|name| EventToSave::new(name, "{}"));
    let worker = |query: Query| {
        let group = v1::GroupDefinition { query: Some(query.into()), ..Default::default() };
        test.client.worker(test.boundary, "renaming").or_create(group, Some(v1::Position::default())).limit(1)
    };
    let expect = |name: &'static str| {
        move |work: Work| async move {
            if work.event.event_type == name { Ok(()) } else { Err(NotDone::park("")) }
        }
    };
    test.client.save(SaveRequest::new(test.boundary).events(events)).await.unwrap();
    let both = || event_type("Old").or(event_type("New"));
    assert_eq!(worker(event_type("Old").into()).run(expect("Old")).await.unwrap().acked, 1);
    assert_eq!(worker(both()).run(expect("Old")).await.unwrap().acked, 1);
    assert_eq!(crate::log().matches(r#"group="renaming""#).count(), 1);
    test.client.save(SaveRequest::new(test.boundary).event(EventToSave::new("New", "{}"))).await.unwrap();
    assert_eq!(worker(both()).change_query().run(expect("New")).await.unwrap().acked, 1);
    assert!(test.client.worker(test.boundary, "renaming").change_query().run(expect("New")).await.is_err());
}

#[tokio::test]
async fn a_state_is_cached_for_its_initial_value_and_only_if_json_keeps_it() {
    #[derive(Debug, Clone, PartialEq, serde::Serialize, serde::Deserialize)]
    struct Lossy {
        #[serde(skip)]
        count: u32,
    }
    let test = Fixture::start().await;
    test.given([subscribed("c1", "s1"), subscribed("c1", "s2")]).await;
    let (events, cached) = (|| Event::select(["StudentSubscribed"]), || Cached::new("count", 1));
    for initial in [0, 0, 10] {
        let lossy =
            events().fold_cached(cached(), Lossy { count: 0 }, |state, _| Lossy { count: state.count + 1 });
        let command = (lossy, events().fold_cached(cached(), initial, |count, _| count + 1)).decide(Err);
        let refused =
            command.execute_with(&test.client, test.boundary, |options| options.events_max(1)).await;
        assert!(
            matches!(refused, Err(CommandError::Refused((Lossy { count: 2 }, count))) if count == initial + 2)
        );
    }
}

#[tokio::test]
async fn concurrent_commands_fold_a_history_once_and_give_a_silent_store_up() {
    struct Silent(AtomicU32);
    impl ReadModel for Silent {
        type Event = Event;

        async fn checkpoint(&self, _: &str) -> Result<String, BoxError> {
            self.0.fetch_add(1, Relaxed);
            pending().await
        }

        async fn advance(&self, _: &str, _: &str, _: &str, _: Batch<Event>) -> Result<bool, BoxError> {
            pending().await
        }
    }
    let (test, store, folded) = (Fixture::start().await, Silent(AtomicU32::new(0)), AtomicU32::new(0));
    test.given((0..1_000).map(|_| subscribed("c1", "s1"))).await;
    let options = Options { request_timeout: Duration::from_secs(5), ..test.client.options().clone() };
    let (client, cached) =
        (Client::connect(options).await.unwrap(), Cached::new("count", 1).snapshots(&store));
    let model = Event::select(["StudentSubscribed"]).fold_cached(cached, 0, |count, _| {
        folded.fetch_add(1, Relaxed);
        count + 1
    });
    assert_eq!(
        join_all((0..3).map(async |_| model.state(&client, test.boundary).await.unwrap())).await,
        [1_000; 3]
    );
    assert!(folded.load(Relaxed) < 2_000, "{folded:?}");
    assert_eq!(store.0.load(Relaxed), 3);
}

#[tokio::test]
#[should_panic(expected = "gives 1, but a plain fold 3")]
async fn a_scenario_fails_if_the_cache_changes_a_state() {
    let test = Fixture::start().await;
    test.given([subscribed("c1", "s1")]).await;
    for (step, key) in [(1, ""), (2, "2"), (3, "")] {
        let model = Event::select(["StudentSubscribed"]).fold_cached(
            Cached::new("count", 1).key(key),
            0,
            move |count, _| count + step,
        );
        test.when(model.decide(|_| Ok::<_, ()>(Vec::new()))).await.then_saves([]);
    }
}
