//! Relays to real NATS servers: hints and events, on one node at a time, through restarts of either side.

mod edges;
mod intruders;
mod recovery;
mod secured;

use std::{path::Path, time::Duration};

use async_nats::jetstream;
use futures::StreamExt;
use tidemark_client::{Client, EventToSave, SaveRequest};
use tidemark_node::config::{Config, MissingStream, RelayMode};
use tidemark_proto::v1;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use crate::nats::{self, NatsServer};
use crate::support::{Cluster, PATIENCE, boundary, create, everything, wait_until};
use crate::traces::{SAMPLED, traced};

const STREAM: &str = "TIDEMARK_orders";

async fn cluster(size: u64, server: &NatsServer, mode: RelayMode, adjust: impl Fn(&mut Config)) -> Cluster {
    let cluster = Cluster::start(size, |config| {
        config.leases.duration_ms = 1_000;
        config.leases.renew_ms = 200;
        config.nats.url = Some(server.url());
        config.nats.mode = mode;
        adjust(config);
    })
    .await;
    cluster.leader().await;
    cluster
}

async fn save(client: &Client, numbers: impl IntoIterator<Item = usize>) {
    for number in numbers {
        let event = EventToSave::new("Order.Placed", format!(r#"{{"number":{number}}}"#))
            .event_id(number.to_string())
            .metadata(r#"{"by":"test"}"#);
        let request = SaveRequest::new("orders").event(event).idempotency_key(number.to_string());
        client.save(request).await.expect("saved");
    }
}

/// The ids of the events in the stream, and what is wrong with their order.
async fn in_stream(server: &NatsServer) -> Vec<usize> {
    let context = jetstream::new(server.client().await);
    let Ok(stream) = context.get_stream(STREAM).await else { return Vec::new() };
    let last = stream.cached_info().state.last_sequence;
    let mut ids = Vec::new();
    let mut before = None;
    for sequence in 1..=last {
        let message = stream.get_raw_message(sequence).await.expect("nothing was removed");
        let header =
            |name: &str| message.headers.get(name).expect("every message has it").as_str().to_owned();
        let position: Vec<i64> =
            header("Tidemark-Position").split('/').map(|part| part.parse().expect("a number")).collect();
        assert!(before < Some(position.clone()), "{position:?} behind {before:?}");
        before = Some(position);
        assert_eq!(message.subject.as_str(), "tidemark.orders.events.Order=2EPlaced");
        assert_eq!(header("Tidemark-Metadata"), r#"{"by":"test"}"#);
        ids.push(header("Tidemark-Event-Id").parse().expect("a number"));
    }
    ids
}

async fn wait_for_events(server: &NatsServer, count: usize) {
    wait_until("the stream has all events", async || in_stream(server).await.len() >= count).await;
    assert_eq!(in_stream(server).await, (0..count).collect::<Vec<_>>());
}

async fn relay(client: &Client) -> Option<(u64, v1::RelayStatus)> {
    let leases = client.list_leases().await.expect("listed");
    let lease = leases
        .into_iter()
        .find(|lease| lease.kind() == v1::LeaseKind::Relay && lease.boundary == "orders")?;
    Some((lease.node_id, lease.relay?))
}

async fn each_server(test: impl AsyncFn(&Path)) {
    for program in nats::programs() {
        test(&program).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_go_into_one_stream_once_and_in_order_whoever_publishes() {
    each_server(async |program| {
        let server = NatsServer::start(program).await;
        let mut cluster = cluster(3, &server, RelayMode::Event, |_| {}).await;
        let addresses: Vec<_> = (0..3).map(|index| cluster.address(index)).collect();
        let client = Client::connect(tidemark_client::Options::new(addresses)).await.expect("a node answers");
        create(&client, boundary("orders")).await;
        save(&client, 0..100).await;
        wait_for_events(&server, 100).await;
        for round in 1..4 {
            // A node that has just started may not reach the holder yet.
            let found = std::cell::Cell::new(0);
            wait_until("somebody publishes", async || {
                let (holder, status) = relay(&client).await.unwrap_or_default();
                found.set(holder);
                (status.mode(), status.state()) == (v1::RelayMode::Event, v1::RelayState::Running)
            })
            .await;
            let holder = found.get();
            cluster.stop_node(holder as usize - 1).await;
            save(&client, round * 100..(round + 1) * 100).await;
            wait_for_events(&server, (round + 1) * 100).await;
            cluster.start_node(holder as usize - 1).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_go_on_after_nats_was_killed() {
    each_server(async |program| {
        let mut server = NatsServer::start(program).await;
        let cluster = cluster(1, &server, RelayMode::Event, |_| {}).await;
        let client = cluster.client(0).await;
        create(&client, boundary("orders")).await;
        save(&client, 0..50).await;
        wait_for_events(&server, 50).await;
        for round in 1..4 {
            let saving = save(&client, round * 50..(round + 1) * 50);
            let killing = async {
                tokio::time::sleep(Duration::from_millis(20)).await;
                server.kill();
                // It gives its lease up soon afterwards, perhaps before the saves have ended.
                wait_until("the relay says that it has no connection", async || {
                    relay(&client)
                        .await
                        .is_some_and(|(_, status)| status.state() == v1::RelayState::Connecting)
                })
                .await;
            };
            tokio::join!(saving, killing);
            server.start_again().await;
            wait_for_events(&server, (round + 1) * 50).await;
        }
        // NATS has an event before the relay knows that.
        wait_until("the relay is not behind any more", async || {
            relay(&client).await.is_some_and(|(_, status)| (status.lag_events, status.lag_ms) == (0, 0))
        })
        .await;
    })
    .await;
}

/// A way to `server` whose first connection ends when the first question about a stream is asked, before any answer.
async fn way_that_breaks(server: &NatsServer) -> String {
    let target = server.url().trim_start_matches("nats://").to_owned();
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    tokio::spawn(async move {
        let mut has_broken = false;
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(&target).await.expect("NATS runs");
            let (mut from_client, mut to_client) = client.into_split();
            let (mut from_server, mut to_server) = server.into_split();
            let back = tokio::spawn(async move { tokio::io::copy(&mut from_server, &mut to_client).await });
            let mut buffer = vec![0; 64 << 10];
            while let Ok(length @ 1..) = from_client.read(&mut buffer).await {
                let asks = buffer[..length].windows(21).any(|part| part == b"$JS.API.STREAM.INFO.T");
                if asks && !std::mem::replace(&mut has_broken, asks) {
                    break;
                }
                to_server.write_all(&buffer[..length]).await.expect("NATS runs");
            }
            back.abort();
        }
    });
    format!("nats://{address}")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_question_whose_answer_was_lost_is_asked_again_on_the_next_connection() {
    each_server(async |program| {
        let server = NatsServer::start(program).await;
        let way = way_that_breaks(&server).await;
        let cluster =
            cluster(1, &server, RelayMode::Event, |config| config.nats.url = Some(way.clone())).await;
        let client = cluster.client(0).await;
        create(&client, boundary("orders")).await;
        save(&client, 0..10).await;
        // An answer is waited for much longer.
        let events = wait_for_events(&server, 10);
        tokio::time::timeout(Duration::from_secs(20), events).await.expect("the relay asks again at once");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_that_has_lost_events_stops_its_relay_or_is_filled_again() {
    each_server(async |program| {
        for policy in [MissingStream::Stop, MissingStream::Replay] {
            let server = NatsServer::start(program).await;
            let mut cluster =
                cluster(1, &server, RelayMode::Event, |config| config.nats.missing_stream = policy).await;
            let client = cluster.client(0).await;
            create(&client, boundary("orders")).await;
            save(&client, 0..20).await;
            wait_for_events(&server, 20).await;
            // The checkpoint is stored within a second or so.
            tokio::time::sleep(Duration::from_millis(1_500)).await;
            cluster.stop_node(0).await;
            let context = jetstream::new(server.client().await);
            context.delete_stream(STREAM).await.expect("it is there");
            cluster.start_node(0).await;
            let client = cluster.client(0).await;
            save(&client, 20..25).await;
            match policy {
                MissingStream::Stop => {
                    wait_until("the relay has stopped", async || {
                        relay(&client).await.is_some_and(|(_, status)| {
                            status.state() == v1::RelayState::Stopped
                                && status.last_error.contains("has nothing, but was published up to")
                        })
                    })
                    .await;
                    assert!(context.get_stream(STREAM).await.is_err(), "it was not made again");
                }
                MissingStream::Replay => wait_for_events(&server, 25).await,
            }
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_of_somebody_else_in_the_stream_is_told_of() {
    each_server(async |program| {
        let server = NatsServer::start(program).await;
        let cluster = cluster(1, &server, RelayMode::Event, |_| {}).await;
        let client = cluster.client(0).await;
        create(&client, boundary("orders")).await;
        save(&client, 0..5).await;
        wait_for_events(&server, 5).await;
        // It takes the number of what the relay sends next, and says that it is an event.
        let context = jetstream::new(server.client().await);
        let stream = context.get_stream(STREAM).await.expect("it is there");
        let last = stream.get_raw_message(5).await.expect("it is there");
        let mut headers = async_nats::HeaderMap::new();
        let position = last.headers.get("Tidemark-Position").expect("every message has it");
        headers.insert("Tidemark-Position", position.clone());
        let ack = context.publish_with_headers("tidemark.orders.events.Other", headers, "{}".into()).await;
        ack.expect("it is sent").await.expect("it is stored");
        save(&client, 5..8).await;
        wait_until("the relay has stopped", async || {
            relay(&client).await.is_some_and(|(_, status)| {
                status.state() == v1::RelayState::Stopped
                    && status.last_error.contains("message 6 of the stream TIDEMARK_orders")
                    && status.last_error.contains("somebody else writes there")
            })
        })
        .await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hints_come_at_the_beginning_after_changes_and_after_a_reconnect() {
    each_server(async |program| {
        let mut server = NatsServer::start(program).await;
        let watching = server.client().await;
        let mut hints = watching.subscribe("tidemark.*.changed.v1").await.expect("subscribed");
        watching.flush().await.expect("it is there");
        let cluster = cluster(3, &server, RelayMode::Hint, |_| {}).await;
        let client = cluster.client(0).await;
        let hint = async |hints: &mut async_nats::Subscriber| {
            let hint =
                tokio::time::timeout(PATIENCE, hints.next()).await.expect("in time").expect("connected");
            assert_eq!((hint.subject.as_str(), hint.payload.len()), ("tidemark.orders.changed.v1", 0));
        };
        create(&client, boundary("orders")).await;
        hint(&mut hints).await;
        for number in 0..5 {
            save(&client, [number]).await;
            hint(&mut hints).await;
        }
        server.kill();
        save(&client, 5..8).await;
        server.start_again().await;
        // The client of this test connects again, too, and may be too late for the first one: some other comes then.
        watching.flush().await.expect("it is there again");
        save(&client, 8..9).await;
        hint(&mut hints).await;
        wait_until("the relay runs again", async || {
            let Some((_, status)) = relay(&client).await else { return false };
            assert_eq!(status.mode(), v1::RelayMode::Hint);
            status.state() == v1::RelayState::Running
        })
        .await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_reach_nats_leaves_its_relays_to_others() {
    each_server(async |program| {
        let (mut near, far) = (NatsServer::start(program).await, NatsServer::start(program).await);
        // The first node alone knows a server that will go away; the others share one that stays.
        let cluster = cluster(3, &far, RelayMode::Event, |config| {
            if config.cluster.node_id == Some(1) {
                config.nats.url = Some(near.url());
            }
        })
        .await;
        let client = cluster.client(1).await;
        create(&client, boundary("orders")).await;
        near.kill();
        save(&client, 0..10).await;
        wait_until("another node has the relay", async || {
            relay(&client).await.is_some_and(|(holder, status)| {
                holder != 1 && status.state() == v1::RelayState::Running && status.lag_events == 0
            })
        })
        .await;
        wait_until("the status names the first node, and no other", async || {
            let members = client.cluster_info().await.expect("it answers").members;
            let cut_off = members.iter().filter(|member| !member.nats_problem.is_empty());
            cut_off.map(|member| member.node_id).eq([1])
        })
        .await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_else_needs_nats() {
    let closed = tidemark_local_cluster::ReservedPort::new().expect("a port is free");
    let address = format!("127.0.0.1:{closed}");
    let cluster = Cluster::start(3, |config| {
        config.nats.url = Some(format!("nats://{address}"));
        config.nats.mode = RelayMode::Event;
    })
    .await;
    cluster.leader().await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    save(&client, 0..10).await;
    let mut subscription = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
        boundary: "orders".to_owned(),
        after_position: Some(v1::Position::default()),
        ..Default::default()
    });
    for number in 0..10 {
        match subscription.next().await.expect("it is served") {
            tidemark_client::Received::Event(event) => assert_eq!(event.event_id, number.to_string()),
            other => panic!("{other:?}"),
        }
    }
    wait_until("every node says that it cannot reach NATS", async || {
        let info = client.cluster_info().await.expect("it answers");
        info.members.iter().filter(|member| !member.nats_problem.is_empty()).count() == 3
    })
    .await;
    assert_eq!(relay(&client).await, None, "who cannot publish does not contend");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_trace_of_an_event_becomes_its_headers() {
    each_server(async |program| {
        let server = NatsServer::start(program).await;
        let cluster = cluster(1, &server, RelayMode::Event, |_| {}).await;
        let client = cluster.client(0).await;
        create(&client, boundary("orders")).await;
        let event = EventToSave::new("Order.Placed", "{}").event_id("0").metadata(r#"{"by":"test"}"#);
        client.save(traced("orders", SAMPLED, "a=1").event(event)).await.unwrap();
        wait_for_events(&server, 1).await;
        let stream = jetstream::new(server.client().await).get_stream(STREAM).await.unwrap();
        let headers = stream.get_raw_message(1).await.unwrap().headers;
        assert_eq!(
            ["traceparent", "tracestate"].map(|name| headers.get(name).unwrap().as_str()),
            [SAMPLED, "a=1"]
        );
    })
    .await;
}
