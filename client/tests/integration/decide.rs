//! Tests decisions against mock nodes.

use std::sync::Arc;

use parking_lot::Mutex;
use tidemark_client::v1::read_consistency::Level;
use tidemark_client::v1::{
    Direction, GetLatestByCriteriaResponse, LatestEvent, Linearizable, Observation, ReadConsistency,
    ReadEventsResponse, SaveEventsRequest, Tracking,
};
use tidemark_client::{
    ApiError, Context, DecideError, Decided, Decision, Error, EventToSave, Facts, NOTHING, Query,
    UnknownCause, event_type, tag, v1,
};

use crate::mock::{
    Node, Reply, Step, at, broken, client, client_of, event, events, node, two_nodes, wait_until,
};

/// The error type of a decision that never refuses.
type Never = std::convert::Infallible;

fn seat() -> Query {
    event_type("Booked").and(tag("seat").eq("4A")).or(event_type("Cancelled").and(tag("seat").eq("4A")))
}

fn booked() -> EventToSave {
    EventToSave::new("Booked", r#"{"seat":"4A"}"#)
}

fn book(_: &Context) -> Result<Decision, Never> {
    Ok(booked().into())
}

fn conflict(actual: i64) -> ApiError {
    ApiError::ContextConflict { observation_index: 0, expected: NOTHING, actual: at(actual) }
}

/// The whole history, in one stream.
fn history(numbers: impl IntoIterator<Item = i64>) -> Vec<Step> {
    let events = events(numbers);
    let context_position = Some(events.last().map_or(NOTHING, |event| event.position.unwrap()));
    vec![Step::Send(ReadEventsResponse { events, context_position, ..Default::default() })]
}

fn linearizable() -> Option<ReadConsistency> {
    Some(ReadConsistency { level: Some(Level::Linearizable(Linearizable {})) })
}

fn observation(query: impl Into<v1::Query>, position: v1::Position) -> Observation {
    Observation { query: Some(query.into()), position: Some(position), ..Default::default() }
}

/// Answers saves as a script says, and keeps them.
fn record(
    node: &Node,
    mut script: impl FnMut(usize) -> Reply + Send + 'static,
) -> Arc<Mutex<Vec<SaveEventsRequest>>> {
    let saves = Arc::new(Mutex::new(Vec::new()));
    let seen = saves.clone();
    node.on_save(move |attempt, save| {
        seen.lock().push(save.clone());
        script(attempt)
    });
    saves
}

#[tokio::test]
async fn a_decision_reads_everything_and_observes_what_it_read() {
    let node = node();
    node.on_read_events(|_, _| {
        let page =
            ReadEventsResponse { events: events([3, 5]), next_position: Some(at(6)), ..Default::default() };
        std::iter::once(Step::Send(page)).chain(history([12])).collect()
    });
    let saves = record(&node, |_| Reply::Write);
    let decided = client(&node)
        .decide("flights", seat())
        .run(|context| {
            assert_eq!(context.events().cloned().collect::<Vec<_>>(), events([3, 5, 12]));
            assert_eq!((context.attempt(), context.found()[0].position()), (1, at(12)));
            book(context)
        })
        .await
        .unwrap();
    assert_eq!(decided.attempts, 1);
    assert!(!decided.written.unwrap().already_applied);

    let [read] = node.state.streamed_reads.asked().try_into().unwrap();
    assert_eq!((read.boundary.as_str(), read.query), ("flights", Some(seat().into())));
    assert_eq!((read.direction, read.consistency), (Direction::Ascending.into(), linearizable()));
    assert_eq!((read.from_position, read.count), (None, 0));
    let [save] = <[_; 1]>::try_from(saves.lock().clone()).unwrap();
    assert_eq!((save.boundary.as_str(), save.events.len()), ("flights", 1));
    assert_eq!(save.consistency, [observation(seat(), at(12))]);
    assert!(!save.idempotency_key.is_empty());
}

#[tokio::test]
async fn that_nothing_matched_is_observed_too() {
    let node = node();
    node.on_read_events(|_, _| history([]));
    let saves = record(&node, |_| Reply::Write);
    let decided = client(&node).decide("flights", seat()).run(|context| {
        assert!(context.is_empty());
        book(context)
    });
    assert_eq!(decided.await.unwrap().attempts, 1);
    assert_eq!(saves.lock()[0].consistency, [observation(seat(), NOTHING)]);
}

#[tokio::test]
async fn a_conflict_that_resolves_at_the_third_attempt_is_decided_three_times() {
    let node = node();
    node.on_read_events(|read, _| history(1..=i64::try_from(read).unwrap() + 1));
    let saves = record(&node, |attempt| match attempt {
        0 | 1 => Reply::Refuse(conflict(i64::try_from(attempt).unwrap() + 2)),
        _ => Reply::Write,
    });
    let mut seen = Vec::new();
    let decided = client(&node)
        .decide("flights", seat())
        .run(|context| {
            seen.push((context.attempt(), context.events().count()));
            book(context)
        })
        .await
        .unwrap();
    assert_eq!(decided.attempts, 3);
    assert_eq!(seen, [(1, 1), (2, 2), (3, 3)]);
    let observed: Vec<_> = saves.lock().iter().map(|save| save.consistency[0].position).collect();
    assert_eq!(observed, [Some(at(1)), Some(at(2)), Some(at(3))]);
    // A decision that is made anew is another save.
    let mut keys = node.attempts();
    keys.sort();
    keys.dedup();
    assert_eq!(keys.len(), 3);
}

#[tokio::test]
async fn a_conflict_that_never_resolves_comes_back_typed_when_the_bound_is_reached() {
    let node = node();
    node.on_read_events(|_, _| history([]));
    node.on_save(|attempt, _| Reply::Refuse(conflict(i64::try_from(attempt).unwrap())));
    let client = client(&node);
    let decided = client.decide("flights", seat()).attempts_max(4).run(book).await;
    assert_eq!(decided, Err(DecideError::Contended { attempts: 4, last: conflict(3) }));
    assert_eq!((node.attempts().len(), node.state.streamed_reads.asked().len()), (4, 4));
    // There is no decision without an attempt.
    let decided = client.decide("flights", seat()).attempts_max(0).run(book).await;
    assert_eq!(decided, Err(DecideError::Contended { attempts: 1, last: conflict(4) }));
}

#[tokio::test]
async fn a_save_whose_answer_was_lost_is_settled_by_its_key_and_not_decided_again() {
    let lost = [
        Reply::WriteAndBreak,
        Reply::Refuse(ApiError::OutcomeUnknown { cause: UnknownCause::LeadershipLost }),
        Reply::Refuse(broken()),
    ];
    for lost in lost {
        let node = node();
        node.on_read_events(|_, _| history([1]));
        let written = matches!(lost, Reply::WriteAndBreak);
        node.on_save(move |attempt, _| if attempt == 0 { lost.clone() } else { Reply::Write });
        let mut decisions = 0;
        let decided = client(&node).decide("flights", seat()).run(|context| {
            decisions += 1;
            book(context)
        });
        let decided = decided.await.unwrap();
        assert_eq!((decisions, decided.attempts), (1, 1));
        assert_eq!(decided.written.unwrap().already_applied, written);
        let [first, second] = node.attempts().try_into().unwrap();
        assert_eq!(first, second);
        assert_eq!(node.state.store.keys(), [first]);
    }
}

#[tokio::test]
async fn an_unknown_outcome_of_one_attempt_does_not_share_its_key_with_the_next_attempt() {
    let node = node();
    node.on_read_events(|_, _| history([1]));
    node.on_save(|attempt, _| match attempt {
        0 => Reply::Refuse(ApiError::OutcomeUnknown { cause: UnknownCause::Stopping }),
        // The first one had not been written, and meanwhile it cannot be any more.
        1 => Reply::Refuse(conflict(2)),
        _ => Reply::Write,
    });
    assert_eq!(client(&node).decide("flights", seat()).run(book).await.unwrap().attempts, 2);
    let [first, repeat, second] = node.attempts().try_into().unwrap();
    assert!(first == repeat && repeat != second, "{first} {repeat} {second}");
}

#[tokio::test]
async fn an_outcome_that_stays_unknown_is_told_with_its_key() {
    let node = node();
    node.on_read_events(|_, _| history([1]));
    node.on_save(|_, _| Reply::Silence);
    let client = client(&node);
    let deciding = tokio::spawn(async move { client.decide("flights", seat()).run(book).await });
    wait_until("the save is sent", || node.attempts().len() == 1).await;
    // Nothing but the deadline ends the attempt: the clock jumps there.
    tokio::time::pause();
    let decided = deciding.await.unwrap();
    tokio::time::resume();
    let idempotency_key = node.attempts()[0].clone();
    assert_eq!(decided, Err(DecideError::Client(Error::OutcomeUnknown { idempotency_key })));
}

#[tokio::test]
async fn a_refusal_is_the_callers_own_error_and_saves_nothing() {
    #[derive(Debug, PartialEq)]
    enum Refusal {
        Taken { by: usize },
    }
    let node = node();
    node.on_read_events(|_, _| history([1, 2]));
    let decided = client(&node)
        .decide("flights", seat())
        .run(|context| Err(Refusal::Taken { by: context.events().count() }))
        .await;
    assert_eq!(decided, Err(DecideError::Refused(Refusal::Taken { by: 2 })));
    assert!(node.attempts().is_empty());
}

#[tokio::test]
async fn nothing_to_do_saves_nothing() {
    let node = node();
    node.on_read_events(|_, _| history([1]));
    for nothing in [Decision::nothing(), Decision::events([])] {
        let decided = client(&node).decide("flights", seat()).run(|_| Ok::<_, Never>(nothing.clone())).await;
        assert_eq!(decided, Ok(Decided { written: None, attempts: 1 }));
    }
    assert!(node.attempts().is_empty());
}

#[tokio::test]
async fn several_facts_are_each_observed_where_they_were_read() {
    let flight = event_type("FlightOpened").and(tag("flight").eq("TM1"));
    let node = node();
    node.on_read_events(
        |_, read| if read.query == Some(seat().into()) { history([2, 9]) } else { history([4]) },
    );
    node.state.latest.on(|_, _| {
        let results = [None, Some(event(40)), Some(event(30))].map(|event| LatestEvent { event }).into();
        Ok(GetLatestByCriteriaResponse {
            results,
            context_position: Some(at(40)),
            read_state: None,
            ..Default::default()
        })
    });
    let saves = record(&node, |_| Reply::Write);
    let balances = || tag("account").eq("a").or(tag("account").eq("b")).or(tag("account").eq("c"));
    let seats = seat();
    let decided = client(&node)
        .decide("flights", &seats)
        .and(Facts::latest(balances()))
        .and(flight.clone())
        .tracking("billing", 7)
        .run(|context| {
            let ids: Vec<_> = context.events().map(|event| event.event_id.as_str()).collect();
            assert_eq!(ids, ["2", "4", "9", "30", "40"]);
            let [seats, balances, flight] = context.found() else { panic!("{context:?}") };
            assert_eq!((seats.events(), flight.events()), (&events([2, 9])[..], &events([4])[..]));
            assert_eq!((balances.latest(0), balances.latest(2)), (None, Some(&event(30))));
            Ok::<_, Never>(Decision::events([booked(), booked()]))
        })
        .await
        .unwrap();
    assert_eq!(decided.attempts, 1);
    let [latest] = node.state.latest.asked().try_into().unwrap();
    let asked = v1::GetLatestByCriteriaRequest {
        boundary: "flights".to_owned(),
        criteria: v1::Query::from(balances()).criteria,
        count: u32::MAX,
        consistency: linearizable(),
        ..Default::default()
    };
    assert_eq!(latest, asked);
    let save = saves.lock()[0].clone();
    let observed = [observation(&seats, at(9)), observation(balances(), at(40)), observation(flight, at(4))];
    assert_eq!((save.consistency, save.events.len()), (observed.to_vec(), 2));
    assert_eq!(save.tracking, Some(Tracking { source: "billing".to_owned(), position: 7 }));
}

#[tokio::test]
async fn errors_that_no_new_decision_helps_end_it_at_once() {
    let definite = [
        ApiError::TrackingNotAdvanced { tracked: "billing".to_owned(), given: 7, current: 7 },
        ApiError::ScanBudgetExceeded {
            limit: "check_scan_ms".to_owned(),
            maximum: 10_000,
            index: 0,
            fields: vec!["seat".to_owned()],
            unfinished_index: None,
        },
        ApiError::invalid("events[0].data", "not a JSON object"),
    ];
    for error in definite {
        let node = node();
        node.on_read_events(|_, _| history([1]));
        let refusal = error.clone();
        node.on_save(move |_, _| Reply::Refuse(refusal.clone()));
        let decided = client(&node).decide("flights", seat()).run(book).await;
        assert_eq!(decided, Err(DecideError::Client(Error::Api(error))));
        assert_eq!(node.attempts().len(), 1);
    }
}

#[tokio::test]
async fn a_read_that_fails_is_the_end_of_the_decision() {
    let node = node();
    let unknown = ApiError::BoundaryUnknown { boundary: "flights".to_owned() };
    let error = unknown.clone();
    node.on_read_events(move |_, _| vec![Step::Fail(error.clone())]);
    let decided = client(&node).decide("flights", seat()).run(book).await;
    assert_eq!(decided, Err(DecideError::Client(Error::Api(unknown))));
    assert!(node.attempts().is_empty());
}

#[tokio::test]
async fn more_events_than_allowed_are_not_decided_on() {
    let node = node();
    node.on_read_events(|_, _| history([1, 2, 3]));
    let client = client(&node);
    let decide = |events_max| client.decide("flights", seat()).and(seat()).events_max(events_max).run(book);
    assert_eq!(decide(6).await.unwrap().attempts, 1);
    assert_eq!(decide(5).await, Err(DecideError::TooManyEvents { events_max: 5 }));
}

#[tokio::test]
async fn a_decision_survives_the_node_that_it_began_with() {
    let (mut one, two) = two_nodes();
    let read_at = |node: &Node| node.state.streamed_reads.asked().len();
    one.on_read_events(|_, _| history([1]));
    let client = client_of(&one, &two).await;
    let saves = record(&two, |_| Reply::Write);
    let decided = client.decide("flights", seat()).run(|context| {
        assert_eq!(read_at(&one), 1);
        one.kill();
        book(context)
    });
    assert_eq!(decided.await.unwrap().attempts, 1);
    assert_eq!(saves.lock()[0].consistency, [observation(seat(), at(1))]);
    assert_eq!(read_at(&two), 0);
}

#[tokio::test]
async fn a_read_that_breaks_within_a_decision_goes_on_at_another_node() {
    let (one, two) = two_nodes();
    one.on_read_events(|_, _| {
        let page =
            ReadEventsResponse { events: events([1]), next_position: Some(at(2)), ..Default::default() };
        vec![Step::Send(page), Step::Fail(broken())]
    });
    two.on_read_events(|_, _| history([2]));
    // Between the read and the save the client may find out that the first node still leads.
    let saves = [&one, &two].map(|node| record(node, |_| Reply::Write));
    let decided = client_of(&one, &two).await.decide("flights", seat()).run(|context| {
        assert_eq!(context.events().cloned().collect::<Vec<_>>(), events([1, 2]));
        book(context)
    });
    assert_eq!(decided.await.unwrap().attempts, 1);
    let observed: Vec<_> =
        saves.iter().flat_map(|saves| saves.lock().clone()).map(|save| save.consistency).collect();
    assert_eq!(observed, [[observation(seat(), at(2))]]);
}

/// The answer for one criterion, from a view that ends at `head`.
fn latest_at(event: v1::Event, head: i64, clock_ms: u64) -> Result<GetLatestByCriteriaResponse, ApiError> {
    let read_state = Some(v1::ReadState { head_position: Some(at(head)), clock_ms, ..Default::default() });
    let (context_position, results) = (event.position, vec![LatestEvent { event: Some(event) }]);
    Ok(GetLatestByCriteriaResponse { results, context_position, read_state, next_index: 0 })
}

#[tokio::test]
async fn facts_are_read_again_if_an_event_has_expired_meanwhile() {
    let node = node();
    let mut expiring = event(3);
    expiring.expires_at.get_or_insert_default().seconds = 2;
    node.state.latest.on(move |read, _| match read {
        0 => latest_at(expiring.clone(), 3, 1_999),
        1 => latest_at(event(2), 3, 2_000),
        2 => latest_at(event(5), 6, 2_000),
        _ => latest_at(event(4), 7, 2_000),
    });
    node.on_read_events(|_, _| history([4, 6, 7]));
    let latest = |name| Facts::latest(tag(name).eq(1));
    let mut seen = Vec::new();
    let decided = client(&node).decide("flights", latest("a")).and(latest("b")).and(seat()).run(|context| {
        seen.push((context.events().cloned().collect::<Vec<_>>(), context.found()[2].position()));
        Ok::<_, Never>(Decision::nothing())
    });
    assert_eq!(decided.await.unwrap().attempts, 1);
    assert_eq!(seen, [(events([4, 5, 6]), at(6))]);
    assert_eq!(node.state.latest.asked()[3].until_position, Some(at(6)));
}

#[tokio::test]
async fn facts_are_read_again_if_the_cut_has_passed_one_of_them_meanwhile() {
    let node = node();
    node.state.latest.on(|read, _| {
        let mut answer = latest_at(event([1, 2, 2, 3][read]), 3, 0)?;
        answer.read_state.as_mut().unwrap().removed_to = (read > 0).then(|| at(1));
        Ok(answer)
    });
    let latest = |name| Facts::latest(tag(name).eq(1));
    let decided = client(&node).decide("flights", latest("a")).and(latest("b")).run(|context| {
        assert_eq!(context.events().cloned().collect::<Vec<_>>(), events([2, 3]));
        Ok::<_, Never>(Decision::nothing())
    });
    assert_eq!(decided.await.unwrap().attempts, 1);
}
