//! Tests streamed reads against mock nodes.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use tidemark_client::v1::read_consistency::Level;
use tidemark_client::v1::{
    Direction, Event, Linearizable, Local, Position, ReadConsistency, ReadEventsRequest, ReadEventsResponse,
    ReadState,
};
use tidemark_client::{ApiError, Client, Error, NOTHING, Options, Reader, tag};
use tokio::sync::Notify;

use crate::mock::{Step, at, broken, client, client_of, event, events, node, options, two_nodes};

/// What a node has in these tests, unless they say otherwise: events up to 100 at the time 10.
fn view(applied_event_id: u64) -> ReadState {
    ReadState { applied_event_id, clock_ms: 10, ..Default::default() }
}

fn request() -> ReadEventsRequest {
    ReadEventsRequest {
        boundary: "orders".to_owned(),
        query: Some(tag("by").eq("Ada").into()),
        ..Default::default()
    }
}

/// Events, after which the read goes on at a number.
fn some(numbers: impl IntoIterator<Item = i64>, next: i64) -> ReadEventsResponse {
    ReadEventsResponse { events: events(numbers), next_position: Some(at(next)), ..Default::default() }
}

/// The last message.
fn last(numbers: impl IntoIterator<Item = i64>, context: Position) -> ReadEventsResponse {
    ReadEventsResponse { events: events(numbers), context_position: Some(context), ..Default::default() }
}

fn first(message: ReadEventsResponse) -> Step {
    seen_by(view(100), message)
}

fn seen_by(view: ReadState, message: ReadEventsResponse) -> Step {
    Step::Send(ReadEventsResponse { read_state: Some(view), ..message })
}

async fn all(reader: &mut Reader) -> Vec<Event> {
    let mut all = Vec::new();
    while let Some(event) = reader.next().await.unwrap() {
        all.push(event);
    }
    all
}

fn starts(requests: &[ReadEventsRequest]) -> Vec<Option<Position>> {
    requests.iter().map(|request| request.from_position).collect()
}

#[tokio::test]
async fn a_stream_is_read_to_its_last_message_empty_ones_included() {
    let node = node();
    node.on_read_events(|_, _| {
        vec![
            first(some([1, 2], 3)),
            Step::Send(some([], 7)),
            Step::Send(some([8], 9)),
            Step::Send(last([], at(8))),
        ]
    });
    let mut reader = client(&node).read_events(request());
    assert_eq!((reader.read_state(), reader.context_position()), (None, None));
    assert_eq!(reader.next().await, Ok(Some(event(1))));
    assert_eq!((reader.read_state(), reader.context_position()), (Some(&view(100)), None));
    assert_eq!(all(&mut reader).await, events([2, 8]));
    assert_eq!(reader.context_position(), Some(at(8)));
    assert_eq!(reader.next().await, Ok(None));
    assert_eq!(node.state.streamed_reads.asked(), [request()]);
}

#[tokio::test]
async fn a_read_without_matches_tells_so() {
    let node = node();
    node.on_read_events(|_, _| vec![first(last([], NOTHING))]);
    let mut reader = client(&node).read_events(request());
    assert_eq!(reader.next().await, Ok(None));
    assert_eq!(reader.context_position(), Some(NOTHING));
}

#[tokio::test]
async fn a_stream_that_breaks_in_the_middle_goes_on_at_another_node_without_a_gap_or_a_double() {
    let (one, two) = two_nodes();
    one.on_read_events(|_, _| {
        vec![first(some([1, 2], 3)), Step::Send(some([3, 4], 6)), Step::Fail(broken())]
    });
    two.on_read_events(|_, _| vec![first(some([7], 8)), Step::Send(last([9], at(9)))]);
    let mut reader = client_of(&one, &two).await.read_events(request());
    assert_eq!(all(&mut reader).await, events([1, 2, 3, 4, 7, 9]));
    assert_eq!(reader.context_position(), Some(at(9)));
    assert_eq!(one.state.streamed_reads.asked(), [request()]);
    let resumed = ReadEventsRequest { from_position: Some(at(6)), ..request() };
    assert_eq!(two.state.streamed_reads.asked(), [resumed]);
}

#[tokio::test]
async fn a_node_that_is_killed_while_it_streams_is_replaced() {
    let (mut one, two) = two_nodes();
    one.on_read_events(|_, _| vec![first(some([1, 2], 3)), Step::Wait(Arc::default())]);
    two.on_read_events(|_, _| vec![first(last([3], at(3)))]);
    let mut reader = client_of(&one, &two).await.read_events(request());
    assert_eq!(reader.next().await, Ok(Some(event(1))));
    one.kill();
    assert_eq!(all(&mut reader).await, events([2, 3]));
    assert_eq!(starts(&two.state.streamed_reads.asked()), [Some(at(3))]);
}

#[tokio::test]
async fn the_context_of_a_resumed_read_counts_what_came_before_the_break() {
    let node = node();
    node.on_read_events(|stream, _| match stream {
        0 => vec![first(some([5], 6)), Step::Fail(broken())],
        _ => vec![first(last([], NOTHING))],
    });
    let mut reader = client(&node).read_events(request());
    assert_eq!(all(&mut reader).await, events([5]));
    assert_eq!(reader.context_position(), Some(at(5)));
}

#[tokio::test]
async fn a_stream_that_breaks_after_every_message_is_read_to_the_end() {
    let node = node();
    node.on_read_events(|stream, _| {
        let number = i64::try_from(stream).unwrap() + 1;
        match number {
            1..20 => vec![first(some([number], number + 1)), Step::Fail(broken())],
            _ => vec![first(last([number], at(number)))],
        }
    });
    let mut reader = client(&node).read_events(request());
    assert_eq!(all(&mut reader).await, events(1..=20));
    let expected: Vec<_> = std::iter::once(None).chain((2..=20).map(|number| Some(at(number)))).collect();
    assert_eq!(starts(&node.state.streamed_reads.asked()), expected);
}

#[tokio::test]
async fn a_stream_that_ends_before_its_last_message_is_a_broken_one() {
    let node = node();
    node.on_read_events(|stream, _| match stream {
        0 => vec![],
        1 => vec![first(some([1], 2))],
        _ => vec![first(last([2], at(2)))],
    });
    let mut reader = client(&node).read_events(request());
    assert_eq!(all(&mut reader).await, events([1, 2]));
    assert_eq!(starts(&node.state.streamed_reads.asked()), [None, None, Some(at(2))]);
}

#[tokio::test]
async fn passing_errors_are_repeated_before_the_first_message_and_after_it() {
    let node = node();
    node.on_read_events(|stream, _| match stream {
        0 => vec![Step::Fail(ApiError::NoQuorum)],
        1 => vec![Step::Fail(ApiError::Recovering)],
        2 => vec![first(some([1], 2)), Step::Fail(ApiError::Stopping)],
        3 => vec![Step::Fail(ApiError::NotLeader { leader: None })],
        _ => vec![first(last([2], at(2)))],
    });
    let mut reader = client(&node).read_events(request());
    assert_eq!(all(&mut reader).await, events([1, 2]));
}

#[tokio::test]
async fn a_resumed_read_keeps_the_end_of_the_first_view() {
    let (one, two) = two_nodes();
    one.on_read_events(|_, _| vec![seen_by(view(6), some([1, 2], 3)), Step::Fail(broken())]);
    // Meanwhile 7 to 9 were written.
    two.on_read_events(|_, _| {
        vec![seen_by(view(9), some([3, 6, 7], 8)), Step::Send(some([8], 9)), Step::Send(last([9], at(9)))]
    });
    let mut reader = client_of(&one, &two).await.read_events(request());
    assert_eq!(all(&mut reader).await, events([1, 2, 3, 6]));
    assert_eq!(reader.context_position(), Some(at(6)));
    assert_eq!(reader.read_state(), Some(&view(6)));
}

#[tokio::test]
async fn the_last_message_of_a_resumed_call_may_be_beyond_the_end_too() {
    let node = node();
    node.on_read_events(|stream, _| match stream {
        0 => vec![seen_by(view(2), some([1], 2)), Step::Fail(broken())],
        _ => vec![seen_by(view(5), last([5], at(5)))],
    });
    let mut reader = client(&node).read_events(request());
    assert_eq!(all(&mut reader).await, events([1]));
    assert_eq!(reader.context_position(), Some(at(1)));
}

#[tokio::test]
async fn an_event_that_came_due_during_the_break_does_not_end_the_read_early() {
    let node = node();
    // Event 3 had been scheduled: it has an old id and sorts after 4.
    let due = Position { commit_position: 99, prepare_position: 3 };
    node.on_read_events(move |stream, _| match stream {
        0 => vec![seen_by(view(4), some([1], 2)), Step::Fail(broken())],
        _ => {
            let due = Event { position: Some(due), ..event(3) };
            let message = last([2, 4], due.position.unwrap());
            let events = message.events.iter().cloned().chain([due]).collect();
            vec![seen_by(view(4), ReadEventsResponse { events, ..message })]
        }
    });
    let mut reader = client(&node).read_events(request());
    let ids: Vec<_> = all(&mut reader).await.into_iter().map(|event| event.event_id).collect();
    assert_eq!(ids, ["1", "2", "4", "3"]);
    assert_eq!(reader.context_position(), Some(due));
}

#[tokio::test]
async fn a_view_that_has_less_than_the_first_one_is_not_taken() {
    let (one, two) = two_nodes();
    one.on_read_events(|stream, _| match stream {
        0 => vec![first(some([1], 2)), Step::Fail(broken())],
        _ => vec![seen_by(view(99), last([], NOTHING))],
    });
    two.on_read_events(|stream, _| match stream {
        0 => vec![seen_by(view(99), last([], NOTHING))],
        1 => vec![seen_by(ReadState { clock_ms: 9, ..view(100) }, last([], NOTHING))],
        _ => vec![first(last([2], at(2)))],
    });
    let mut reader = client_of(&one, &two).await.read_events(request());
    assert_eq!(all(&mut reader).await, events([1, 2]));
    assert_eq!(two.state.streamed_reads.asked().len(), 3);
}

#[tokio::test]
async fn a_resumed_read_asks_for_the_first_view_whatever_it_asked_for_before() {
    let linearizable = Level::Linearizable(Linearizable {});
    let reached = Level::AtLeast(Position { commit_position: 0, prepare_position: 100 });
    let cases = [
        (None, None),
        (Some(linearizable), Some(linearizable)),
        (Some(Level::Local(Local {})), Some(reached)),
        (Some(Level::AtLeast(at(3))), Some(reached)),
    ];
    for (asked, resumed) in cases {
        let node = node();
        node.on_read_events(|stream, _| match stream {
            0 => vec![first(some([1], 2)), Step::Fail(broken())],
            _ => vec![first(last([2], at(2)))],
        });
        let consistency = |level: Option<Level>| level.map(|level| ReadConsistency { level: Some(level) });
        let request = ReadEventsRequest { consistency: consistency(asked), ..request() };
        all(&mut client(&node).read_events(request)).await;
        let seen: Vec<_> = node.state.streamed_reads.asked().iter().map(|read| read.consistency).collect();
        assert_eq!(seen, [consistency(asked), consistency(resumed)]);
    }
}

#[tokio::test]
async fn a_descending_read_goes_on_downwards() {
    let (one, two) = two_nodes();
    one.on_read_events(|_, _| vec![first(some([100, 99], 98)), Step::Fail(broken())]);
    two.on_read_events(|_, _| vec![seen_by(view(500), last([98, 1], at(98)))]);
    let request = ReadEventsRequest { direction: Direction::Descending.into(), ..request() };
    let mut reader = client_of(&one, &two).await.read_events(request.clone());
    assert_eq!(all(&mut reader).await, events([100, 99, 98, 1]));
    assert_eq!(reader.context_position(), Some(at(100)));
    let resumed = ReadEventsRequest { from_position: Some(at(98)), ..request };
    assert_eq!(two.state.streamed_reads.asked(), [resumed]);
}

#[tokio::test]
async fn a_resumed_descending_read_passes_over_what_came_after_the_first_view() {
    let node = node();
    // The read begins at a position that is not reached yet, and has found nothing so far when the stream breaks.
    node.on_read_events(|stream, _| match stream {
        0 => vec![first(some([], 200)), Step::Fail(broken())],
        _ => vec![seen_by(view(150), some([150, 101, 100], 99)), Step::Send(last([7], at(150)))],
    });
    let descending = ReadEventsRequest {
        direction: Direction::Descending.into(),
        from_position: Some(at(300)),
        ..request()
    };
    let mut reader = client(&node).read_events(descending);
    assert_eq!(all(&mut reader).await, events([100, 7]));
    assert_eq!(reader.context_position(), Some(at(100)));
}

#[tokio::test]
async fn a_resumed_read_asks_for_what_is_left_of_its_count() {
    let node = node();
    node.on_read_events(|stream, _| match stream {
        0 => vec![first(some([1, 2], 3)), Step::Fail(broken())],
        _ => vec![first(last([3], at(3)))],
    });
    let mut reader = client(&node).read_events(ReadEventsRequest { count: 3, ..request() });
    assert_eq!(all(&mut reader).await, events([1, 2, 3]));
    let counts: Vec<_> = node.state.streamed_reads.asked().iter().map(|read| read.count).collect();
    assert_eq!(counts, [3, 1]);
}

#[tokio::test]
async fn a_read_ends_with_its_count_even_if_the_stream_breaks_there() {
    let node = node();
    node.on_read_events(|_, _| vec![first(some([1, 2], 3)), Step::Fail(broken())]);
    let mut reader = client(&node).read_events(ReadEventsRequest { count: 2, ..request() });
    assert_eq!(all(&mut reader).await, events([1, 2]));
    assert_eq!((reader.context_position(), node.state.streamed_reads.asked().len()), (Some(at(2)), 1));
}

#[tokio::test]
async fn a_read_that_is_refused_for_good_is_not_repeated_by_itself() {
    let node = node();
    let over = ApiError::ScanBudgetExceeded {
        limit: "read_scan_keys".to_owned(),
        maximum: 1,
        index: 0,
        fields: vec!["by".to_owned()],
        unfinished_index: None,
    };
    let error = over.clone();
    node.on_read_events(move |stream, _| match stream {
        0 => vec![first(some([1], 2)), Step::Fail(error.clone())],
        _ => vec![first(last([2], at(2)))],
    });
    let mut reader = client(&node).read_events(request());
    assert_eq!(reader.next().await, Ok(Some(event(1))));
    assert_eq!(reader.next().await, Err(Error::Api(over)));
    assert_eq!((reader.context_position(), node.state.streamed_reads.asked().len()), (None, 1));
    // The next call continues from the same position.
    assert_eq!(all(&mut reader).await, events([2]));
    assert_eq!(starts(&node.state.streamed_reads.asked()), [None, Some(at(2))]);
}

#[tokio::test]
async fn a_read_without_progress_ends_when_the_time_is_up() {
    let node = node();
    // Messages that lead nowhere are no progress.
    node.on_read_events(|_, _| {
        vec![first(some([], 2)), Step::Send(some([], 2)), Step::Fail(ApiError::NoQuorum)]
    });
    let options = Options { request_timeout: Duration::from_millis(200), ..options(&node.address) };
    let mut reader = Client::connect_lazy(options).unwrap().read_events(request());
    let error = reader.next().await.unwrap_err();
    assert!(matches!(error, Error::Unavailable { .. }), "{error:?}");
}

#[tokio::test]
async fn giving_up_the_wait_for_an_event_loses_none() {
    let node = node();
    let released = Arc::new(Notify::new());
    let wait = Step::Wait(released.clone());
    node.on_read_events(move |_, _| vec![first(some([1], 2)), wait.clone(), Step::Send(last([2], at(2)))]);
    let mut reader = client(&node).read_events(request());
    assert_eq!(reader.next().await, Ok(Some(event(1))));
    tokio::time::timeout(Duration::from_millis(20), reader.next()).await.expect_err("the node waits");
    released.notify_one();
    assert_eq!(all(&mut reader).await, events([2]));
    assert_eq!(node.state.streamed_reads.asked().len(), 1);
}

#[tokio::test]
async fn a_slow_reader_holds_the_node_back() {
    const MESSAGES: usize = 400;
    // The windows of HTTP/2 and what both ends buffer; without flow control all messages are taken at once.
    const AHEAD_MAX: usize = 100;
    let node = node();
    node.on_read_events(|_, _| {
        let data = vec![0; 256 << 10];
        let large = |number| Event { data: data.clone().into(), ..event(number) };
        let message =
            |number: i64| ReadEventsResponse { events: vec![large(number)], ..some([], number + 1) };
        let count = i64::try_from(MESSAGES).unwrap();
        (0..count).map(|number| first(message(number))).chain([Step::Send(last([], at(count)))]).collect()
    });
    let mut reader = client(&node).read_events(request());
    let mut read = 0;
    while let Some(_event) = reader.next().await.unwrap() {
        read += 1;
        if read % 40 == 1 {
            // Room for a node that is not held back to run away; one that is held back takes no step meanwhile.
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let taken = node.state.steps_taken.load(Ordering::SeqCst);
        assert!(taken <= read + AHEAD_MAX, "{taken} messages sent, {read} read");
    }
    assert_eq!(read, MESSAGES);
}

#[tokio::test]
async fn a_reader_is_a_stream_that_ends_after_an_error() {
    let node = node();
    node.on_read_events(|_, _| vec![first(some([1], 2)), Step::Send(last([2], at(2)))]);
    let stream = client(&node).read_events(request()).into_stream();
    let read: Vec<_> = tokio::spawn(stream.try_collect()).await.unwrap().unwrap();
    assert_eq!(read, events([1, 2]));

    node.on_read_events(|_, _| vec![Step::Fail(ApiError::invalid("query", "no criteria"))]);
    let items: Vec<_> = client(&node).read_events(request()).into_stream().collect().await;
    assert_eq!(items, [Err(Error::Api(ApiError::invalid("query", "no criteria")))]);
}
