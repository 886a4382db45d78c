//! What a client can do wrong, and that it harms no other client: each mistake has its own typed error, nothing of it
//! is stored, and the node goes on serving.

mod large_requests;
mod pages;

use tidemark_client::{Client, Error, EventToSave, NOTHING, SaveRequest, tag};
use tidemark_node::config::Config;
use tidemark_proto::{ApiError, LimitKind, v1};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::support::{self, Cluster, boundary, everything};

async fn single(adjust: impl Fn(&mut Config)) -> (Cluster, Client) {
    let cluster = Cluster::start(1, adjust).await;
    let client = cluster.client(0).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    (cluster, client)
}

fn event(data: impl Into<Vec<u8>>) -> v1::EventToSave {
    v1::EventToSave {
        event_type: "OrderPlaced".to_owned(),
        data: data.into().into(),
        ..v1::EventToSave::default()
    }
}

async fn refused(client: &Client, events: Vec<v1::EventToSave>) -> ApiError {
    let request = SaveRequest::from(v1::SaveEventsRequest {
        boundary: "orders".to_owned(),
        events,
        ..v1::SaveEventsRequest::default()
    });
    match client.save(request).await {
        Err(Error::Api(error)) => error,
        other => panic!("expected a typed error, got {other:?}"),
    }
}

/// Saves something valid and reads exactly what was valid so far.
#[track_caller]
fn assert_only(response: &v1::GetEventsResponse, count: usize) {
    assert_eq!(response.events.len(), count, "nothing of a refused request is stored");
}

async fn assert_alive_with(client: &Client, count: usize) {
    let save = SaveRequest::new("orders").event(EventToSave::new("OrderPlaced", r#"{"total":1}"#));
    client.save(save).await.expect("the node goes on serving");
    let read = client.get_events(everything("orders")).await.expect("the node goes on serving");
    assert_only(&read, count);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_events_are_refused_with_field_and_reason() {
    let (_cluster, client) = single(|_| {}).await;
    let cases: [(&str, &str); 6] = [
        ("{", "events[1].data"),
        ("[1]", "events[1].data"),
        (r#"{"a":1} x"#, "events[1].data"),
        (r#"{"__eventType":"x"}"#, "events[1].data"),
        (r#"{"\u005f_x":1}"#, "events[1].data"),
        (r#"{"a":"\ud800"}"#, "events[1].data"),
    ];
    for (index, (data, expected)) in cases.into_iter().enumerate() {
        let error = refused(&client, vec![event(r#"{"ok":true}"#), event(data)]).await;
        let ApiError::InvalidRequest { field, why, .. } = error else { panic!("{data}: {error:?}") };
        assert_eq!(field, expected, "{data}");
        assert!(!why.is_empty(), "{data}");
        assert_alive_with(&client, index + 1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_too_large_names_the_limit() {
    let (_cluster, client) = single(|config| {
        config.limits.max_event_bytes = 1_000;
        config.limits.max_save_bytes = 3_000;
        config.limits.max_events_per_save = 4;
    })
    .await;
    let big = |bytes: usize| event(format!(r#"{{"text":"{}"}}"#, "x".repeat(bytes)));
    let cases = [
        (vec![big(1_001)], "max_event_bytes"),
        (vec![big(900), big(900), big(900), big(900)], "max_save_bytes"),
        (vec![big(1); 5], "max_events_per_save"),
    ];
    for (index, (events, expected)) in cases.into_iter().enumerate() {
        let error = refused(&client, events).await;
        let ApiError::LimitExceeded { limit, maximum, actual, kind, .. } = error else { panic!("{error:?}") };
        assert_eq!((limit.as_str(), kind), (expected, LimitKind::Size));
        assert!(actual > maximum, "{actual} is above {maximum}");
        assert_alive_with(&client, index + 1).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_queue_is_an_error_that_passes() {
    let (_cluster, client) = single(|config| {
        config.limits.queue_bytes = 4_000;
        config.limits.queue_requests = 2;
        config.sequencer.entries_in_flight = 1;
    })
    .await;
    let mut saves = tokio::task::JoinSet::new();
    for index in 0..200 {
        let client = client.clone();
        saves.spawn(async move {
            let text = "x".repeat(1_500);
            let data = format!(r#"{{"index":{index},"text":"{text}"}}"#);
            client.save(SaveRequest::new("orders").event(EventToSave::new("OrderPlaced", data))).await
        });
    }
    // The client waits its turn and repeats what was refused; in the end everything is there once.
    let results = saves.join_all().await;
    assert_eq!(results.iter().filter(|result| result.is_ok()).count(), 200, "{results:?}");
    assert_alive_with(&client, 201).await;
}

/// A conflict is confirmed on a newer state before it is answered. When that second look took more than its budget, the node
/// took it for the conflict itself, and panicked for want of a position.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_conflict_whose_confirmation_costs_too_much_is_told_as_that() {
    const BUDGET: u64 = 2_000;
    let (_cluster, client) = single(|config| config.limits.check_scan_keys = BUDGET).await;
    let other = || EventToSave::new("OrderPlaced", r#"{"order":"other"}"#);
    let known = EventToSave::new("OrderPlaced", r#"{"order":"known"}"#);
    client.save(SaveRequest::new("orders").event(known)).await.expect("saved");
    let nearly = (0..BUDGET - 50).map(|_| other());
    client.save(SaveRequest::new("orders").events(nearly)).await.expect("saved");
    // The known order gets out of reach while others ask for it, so one search finds it and the next one does not.
    let writes = async {
        for _ in 0..100 {
            client.save(SaveRequest::new("orders").event(other())).await.expect("saved");
        }
    };
    let asks = async || {
        loop {
            let decided =
                SaveRequest::new("orders").event(other()).observe(tag("order").eq("known"), NOTHING);
            match client.save(decided).await {
                Err(error) if error.is_conflict() => {}
                Err(Error::Api(ApiError::ScanBudgetExceeded { maximum: BUDGET, .. })) => return,
                answer => panic!("{answer:?}"),
            }
        }
    };
    tokio::join!(writes, asks(), asks(), asks(), asks());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_context_that_costs_too_much_to_check_names_the_fields_to_index() {
    const SAVED: usize = 3_000;
    let (_cluster, client) = single(|config| {
        config.limits.check_scan_keys = 2_000;
        config.limits.read_scan_keys = 2_000;
    })
    .await;
    let events = (0..SAVED).map(|number| event(format!(r#"{{"order":"o{}"}}"#, number % 1_000)));
    let save = v1::SaveEventsRequest {
        boundary: "orders".to_owned(),
        events: events.collect(),
        ..Default::default()
    };
    client.save(SaveRequest::from(save)).await.expect("it is within its limits");
    let decide = |order: &str, position| {
        let event = EventToSave::new("OrderPlaced", r#"{"order":"new"}"#);
        SaveRequest::new("orders").event(event).observe(tag("order").eq(order), position)
    };
    let expect_refusal = |error: Error, expected: &str| {
        let Error::Api(ApiError::ScanBudgetExceeded {
            limit,
            maximum,
            index,
            fields,
            unfinished_index: None,
        }) = error
        else {
            panic!("{error:?}")
        };
        assert_eq!((limit.as_str(), maximum, index), (expected, 2_000, 0));
        assert_eq!(fields, ["order"]);
    };

    // Nothing has this order: every event has to be looked at to know.
    let error = client.save(decide("nobody's", NOTHING)).await.expect_err("it costs too much");
    expect_refusal(error, "check_scan_keys");
    let request = v1::GetLatestByCriteriaRequest {
        boundary: "orders".to_owned(),
        criteria: vec![tag("order").eq("nobody's").into()],
        ..Default::default()
    };
    let error = client.get_latest_by_criteria(request).await.expect_err("it costs too much");
    expect_refusal(error, "read_scan_keys");
    // A conflict that is found within the budget is told, since its confirmation finds it within the budget too.
    let error = client.save(decide("o999", NOTHING)).await.expect_err("the order is there");
    assert!(error.is_conflict(), "{error:?}");

    let field = v1::IndexField { json_key: "order".to_owned(), value_type: v1::IndexValueType::Any.into() };
    let definition =
        v1::IndexDefinition { name: "by_order".to_owned(), fields: vec![field], ..Default::default() };
    client.create_index("orders", definition).await.expect("the index is created");
    support::wait_until("the index is built", async || {
        client.get_index("orders", "by_order").await.expect("it is there").state() == v1::IndexState::Ready
    })
    .await;
    client.save(decide("nobody's", NOTHING)).await.expect("the index makes it cheap");
    let read = client.get_events(everything("orders")).await.expect("the node goes on serving");
    assert_only(&read, 1_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_boundary_is_named() {
    let (_cluster, client) = single(|_| {}).await;
    let save = SaveRequest::new("nowhere").event(EventToSave::new("OrderPlaced", "{}"));
    let error = client.save(save).await.expect_err("there is no such boundary");
    assert!(
        matches!(&error, Error::Api(ApiError::BoundaryUnknown { boundary }) if boundary == "nowhere"),
        "{error:?}"
    );
    let error = client.get_events(everything("nowhere")).await.expect_err("there is no such boundary");
    assert!(
        matches!(&error, Error::Api(ApiError::BoundaryUnknown { boundary }) if boundary == "nowhere"),
        "{error:?}"
    );
    assert_alive_with(&client, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_count_outside_its_range_is_refused() {
    let (_cluster, client) = single(|_| {}).await;
    for count in [0, 10_001] {
        let request = v1::GetEventsRequest { count, ..everything("orders") };
        let error = client.get_events(request).await.expect_err("the count is out of range");
        assert!(
            matches!(
                &error,
                Error::Api(
                    ApiError::InvalidRequest { .. } | ApiError::LimitExceeded { kind: LimitKind::Size, .. }
                )
            ),
            "{count}: {error:?}"
        );
    }
    assert_alive_with(&client, 1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_that_was_used_for_another_request_is_refused() {
    let (_cluster, client) = single(|_| {}).await;
    let save = |data: &'static str| {
        SaveRequest::new("orders").event(EventToSave::new("OrderPlaced", data)).idempotency_key("key-1")
    };
    let first = client.save(save(r#"{"n":1}"#)).await.expect("the first save is written");
    let again = client.save(save(r#"{"n":1}"#)).await.expect("a repeat returns the first result");
    assert_eq!((again.log_position, again.already_applied), (first.log_position, true));
    let error = client.save(save(r#"{"n":2}"#)).await.expect_err("another request under the same key");
    assert!(matches!(error, Error::Api(ApiError::IdempotencyKeyReused)), "{error:?}");
    assert_alive_with(&client, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_boundary_is_created_once_and_keeps_its_definition() {
    let (_cluster, client) = single(|_| {}).await;
    client.create_boundary(boundary("orders")).await.expect("the same definition again is no error");
    let other = v1::BoundaryDefinition { time_bucket_ms: 1_000, ..boundary("orders") };
    let error = client.create_boundary(other).await.expect_err("another definition");
    assert!(
        matches!(&error, Error::Api(ApiError::BoundaryExists { boundary }) if boundary == "orders"),
        "{error:?}"
    );
    let error = client.create_boundary(boundary("no spaces")).await.expect_err("not a name");
    assert!(matches!(&error, Error::Api(ApiError::InvalidRequest { .. })), "{error:?}");
    let names: Vec<String> = client
        .list_boundaries()
        .await
        .expect("the list is answered")
        .into_iter()
        .filter_map(|boundary| boundary.definition.map(|definition| definition.name))
        .collect();
    assert_eq!(names, ["orders", "tidemark_admin"]);
}

/// A frame of HTTP/2 (RFC 9113, section 4.1).
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).expect("a short payload").to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// A client that cancelled more than twenty calls together, because a node was slow for a moment, once lost its
/// connection and with it the answers to all other calls.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_that_are_given_up_together_do_not_end_the_others_of_their_connection() {
    const HEADERS: u8 = 1;
    const RST_STREAM: u8 = 3;
    const SETTINGS: u8 = 4;
    const GO_AWAY: u8 = 7;
    const END_STREAM: u8 = 1;
    const END_HEADERS: u8 = 4;
    const CANCEL: [u8; 4] = 8u32.to_be_bytes();
    /// As many as the queue of saves holds.
    const GIVEN_UP: u32 = 4_096;
    const LAST: u32 = 2 * GIVEN_UP + 1;

    let mut cluster = Cluster::start(3, |_| {}).await;
    let peers = cluster.config(0).cluster.initial_members[&1].to_string();
    for address in [cluster.address(0), peers] {
        // POST, http, and the path as a literal (RFC 7541, appendix A and section 6.2.2).
        let path = b"/tidemark.v1.EventStore/Ping";
        let call = [&[0x83, 0x86, 0x04, u8::try_from(path.len()).expect("a short path")], &path[..]].concat();
        let mut sent = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        sent.extend(frame(SETTINGS, 0, 0, &[]));
        for stream in (1..LAST).step_by(2) {
            sent.extend(frame(HEADERS, END_HEADERS, stream, &call));
            sent.extend(frame(RST_STREAM, 0, stream, &CANCEL));
        }
        sent.extend(frame(HEADERS, END_HEADERS | END_STREAM, LAST, &call));
        let mut connection = TcpStream::connect(&address).await.expect("the node listens");
        // In one piece, so that the node sees the calls given up before it has looked at any.
        connection.write_all(&sent).await.expect("the node reads");

        let answered = async {
            loop {
                let mut header = [0; 9];
                connection.read_exact(&mut header).await.expect("the connection stays");
                let length = u32::from_be_bytes([0, header[0], header[1], header[2]]);
                let mut payload = vec![0; length as usize];
                connection.read_exact(&mut payload).await.expect("the connection stays");
                let stream = u32::from_be_bytes(header[5..].try_into().expect("four bytes"));
                match header[3] {
                    GO_AWAY => panic!("{address} ends the connection: {}", String::from_utf8_lossy(&payload)),
                    HEADERS if stream == LAST => break,
                    _ => {}
                }
            }
        };
        tokio::time::timeout(support::PATIENCE, answered).await.expect("the last call is answered");
    }
}
