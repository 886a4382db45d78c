//! What a new holder of the lease makes of foreign messages and of holes among the last messages of a stream.

use async_nats::jetstream::stream::Stream;

use super::*;

const OTHER_SUBJECT: &str = "tidemark.orders.events.Other";

/// A node that has relayed two events.
async fn relaying(server: &NatsServer) -> (Cluster, Client, Stream) {
    let cluster = cluster(1, server, RelayMode::Event, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    save(&client, 0..2).await;
    wait_for_events(server, 2).await;
    let stream = jetstream::new(server.client().await).get_stream(STREAM).await.expect("the stream exists");
    (cluster, client, stream)
}

async fn until_stopped(client: &Client, why: &str) {
    let has_stopped = |(_, status): (u64, v1::RelayStatus)| {
        status.state() == v1::RelayState::Stopped && status.last_error.contains(why)
    };
    wait_until("the relay has stopped", async || relay(client).await.is_some_and(has_stopped)).await;
}

/// Leaves a stopped node, and a stream in which message 3 is foreign and message 4 is of the fourth event, as if that had been in flight.
async fn with_intruder(server: &NatsServer) -> (Cluster, Stream) {
    let (mut cluster, client, stream) = relaying(server).await;
    let context = jetstream::new(server.client().await);
    context.publish(OTHER_SUBJECT, "{}".into()).await.expect("sent").await.expect("stored");
    save(&client, 2..4).await;
    until_stopped(&client, "message 3 ").await;

    let events = client.get_events(everything("orders")).await.expect("read").events;
    let last = events[3].position.expect("an event has a position");
    let earlier = stream.get_raw_message(2).await.expect("it is there").headers;
    let header = |name: &str| earlier.get(name).expect("the relay sets it");
    let (incarnation, _) = header("Tidemark-Position").as_str().split_once('/').expect("it has parts");
    let position = format!("{incarnation}/{}/{}", last.commit_position, last.prepare_position);
    let mut headers = async_nats::HeaderMap::new();
    headers.insert("Tidemark-Position", position.as_str());
    for name in ["Tidemark-Cluster", "Tidemark-Epoch"] {
        headers.insert(name, header(name).clone());
    }
    cluster.stop_node(0).await;
    context
        .publish_with_headers(OTHER_SUBJECT, headers, "{}".into())
        .await
        .expect("sent")
        .await
        .expect("stored");
    (cluster, stream)
}

/// In a cluster of NATS, a foreign message can take the place of an event. After a restart, the relay went on as if nothing was lost.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_foreign_message_among_the_last_ones_is_found_after_a_restart_too() {
    each_server(async |program| {
        let server = NatsServer::start(program).await;
        let (mut cluster, _) = with_intruder(&server).await;
        cluster.start_node(0).await;
        until_stopped(&cluster.client(0).await, "message 3 ").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleting_a_foreign_message_in_a_cluster_hides_no_gap() {
    each_server(async |program| {
        let [server, _other] = NatsServer::pair(program).await;
        let (mut cluster, stream) = with_intruder(&server).await;
        stream.delete_message(3).await.unwrap();
        cluster.start_node(0).await;
        until_stopped(&cluster.client(0).await, "message 4 ").await;
    })
    .await;
}

/// The checkpoint lacked the last second before the stop, so the hole looked like the place of a foreign message.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_message_that_is_deleted_in_a_cluster_after_a_clean_stop_stops_no_relay() {
    each_server(async |program| {
        let [server, _other] = NatsServer::pair(program).await;
        let (mut cluster, client, stream) = relaying(&server).await;
        save(&client, 2..5).await;
        let has_published = |(_, status): (u64, v1::RelayStatus)| status.published == 5;
        wait_until("all are acknowledged", async || relay(&client).await.is_some_and(has_published)).await;
        cluster.stop_node(0).await;
        stream.delete_message(4).await.unwrap();

        cluster.start_node(0).await;
        save(&cluster.client(0).await, [5]).await;
        wait_until("the relay goes on", async || stream.get_raw_message(6).await.is_ok()).await;
    })
    .await;
}

/// Every node listens for hints, and anybody who may publish can send one. Version 0.51 of the client ends its connection for good at this one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hint_with_a_carriage_return_in_a_header_stops_no_relay() {
    each_server(async |program| {
        let server = NatsServer::start(program).await;
        let (_cluster, client, _) = relaying(&server).await;

        let headers = "NATS/1.0\r\nNote: one\rtwo\r\n\r\n";
        let length = headers.len();
        let connect = r#"CONNECT {"headers":true,"verbose":false}"#;
        let publish = format!("HPUB tidemark.orders.changed.v1 {length} {length}\r\n{headers}");
        let address = server.url().replace("nats://", "");
        let mut publisher = TcpStream::connect(address).await.expect("connected");
        let commands = format!("{connect}\r\n{publish}\r\nPING\r\n");
        publisher.write_all(commands.as_bytes()).await.expect("sent");
        let mut answers = Vec::new();
        while !answers.ends_with(b"PONG\r\n") {
            answers.push(publisher.read_u8().await.expect("the server accepts the hint"));
        }

        save(&client, 2..4).await;
        wait_for_events(&server, 4).await;
    })
    .await;
}
