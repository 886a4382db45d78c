//! Events that JetStream refuses, and streams that remove or lose messages. Each of them stopped a relay for ever.

use async_nats::jetstream::{
    message::StreamMessage,
    stream::{Config as StreamConfig, Stream},
};

use super::*;

struct Relayed {
    server: NatsServer,
    cluster: Cluster,
    client: Client,
}

impl Relayed {
    /// Runs `test` with every release of NATS, when the stream has the events 0 to 4.
    async fn each(test: impl AsyncFn(Self)) {
        let run = async |program: std::path::PathBuf| {
            let server = NatsServer::start(&program).await;
            let cluster = cluster(1, &server, RelayMode::Event, |_| {}).await;
            let client = cluster.client(0).await;
            create(&client, boundary("orders")).await;
            save(&client, 0..5).await;
            wait_for_events(&server, 5).await;
            test(Self { server, cluster, client }).await;
        };
        futures::future::join_all(nats::programs().into_iter().map(run)).await;
    }

    async fn stream(&self) -> Stream {
        jetstream::new(self.server.client().await).get_stream(STREAM).await.expect("it is there")
    }

    async fn configure(&self, change: impl FnOnce(&mut StreamConfig)) {
        let mut config = self.stream().await.cached_info().config.clone();
        change(&mut config);
        jetstream::new(self.server.client().await).update_stream(config).await.expect("it is changed");
    }

    /// What the stream has once it ends with this event.
    async fn messages_up_to(&self, event_id: &str) -> Vec<StreamMessage> {
        let stream = self.stream().await;
        wait_until("the stream has the event", async || {
            let last = stream.get_last_raw_message_by_subject("tidemark.orders.events.>").await;
            last.is_ok_and(|last| header(&last, "Event-Id") == event_id)
        })
        .await;
        let mut messages = Vec::new();
        for number in 1..=stream.get_info().await.expect("it answers").state.last_sequence {
            messages.extend(stream.get_raw_message(number).await);
        }
        for pair in messages.windows(2) {
            assert_eq!(header(&pair[1], "Previous"), header(&pair[0], "Position"));
        }
        messages
    }
}

fn header<'m>(message: &'m StreamMessage, name: &str) -> &'m str {
    message.headers.get(format!("Tidemark-{name}").as_str()).map_or("", |value| value.as_str())
}

fn headers<'m>(messages: &'m [StreamMessage], name: &str) -> Vec<&'m str> {
    messages.iter().map(|message| header(message, name)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_says_which_parts_of_its_event_were_too_large() {
    Relayed::each(async |relayed| {
        let json = |bytes| format!(r#"{{"k":"{}"}}"#, "v".repeat(bytes));
        let sized = |bytes| EventToSave::new("Scanned", json(bytes));
        let events = [
            sized(1).metadata(json(64_000)),
            sized(1).metadata(json(66_000)),
            sized(1).metadata("{}").text_attribute("a", "v".repeat(64 << 10)),
            sized((1 << 20) - 8).event_id("largest"),
        ];
        relayed.client.save(SaveRequest::new("orders").events(events)).await.expect("saved");
        let messages = relayed.messages_up_to("largest").await;
        assert_eq!(headers(&messages[5..], "Omitted"), ["", "metadata", "attributes", "data"]);
        assert_eq!((messages[6].payload.len(), header(&messages[7], "Metadata")), (9, "{}"));

        for (limit, omitted) in [(2_000, "data"), (9_000, "")] {
            relayed.configure(|config| config.max_message_size = limit).await;
            let events = [sized(5_000), sized(1).event_id(limit.to_string())];
            relayed.client.save(SaveRequest::new("orders").events(events)).await.expect("saved");
            let messages = relayed.messages_up_to(&limit.to_string()).await;
            assert_eq!(headers(&messages[messages.len() - 2..], "Omitted"), [omitted, ""]);
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_that_has_expired_or_was_purged_gets_only_new_events() {
    Relayed::each(async |mut relayed| {
        // Before a checkpoint is stored: only the duplicate window knows what the stream has had.
        relayed.cluster.stop_node(0).await;
        relayed.stream().await.purge().await.expect("it is purged");
        relayed.cluster.start_node(0).await;
        save(&relayed.client, 5..7).await;
        assert_eq!(headers(&relayed.messages_up_to("6").await, "Event-Id"), ["5", "6"]);

        let moment = Duration::from_millis(200);
        relayed.configure(|config| (config.max_age, config.duplicate_window) = (moment, moment)).await;
        wait_until("all messages have expired", async || {
            relayed.stream().await.cached_info().state.messages == 0
        })
        .await;
        // The refusal of the next event lets the relay look at its stream again.
        relayed.configure(|config| (config.max_age, config.max_message_size) = (PATIENCE, 1_000)).await;
        let event = EventToSave::new("Scanned", "{}").text_attribute("a", "v".repeat(1_000)).event_id("7");
        relayed.client.save(SaveRequest::new("orders").event(event)).await.expect("saved");
        assert_eq!(headers(&relayed.messages_up_to("7").await, "Event-Id"), ["7"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_server_had_not_synced_is_published_again() {
    Relayed::each(async |mut relayed| {
        let block = relayed.server.first_block(STREAM);
        let synced = std::fs::read(&block).expect("the messages are in it");
        save(&relayed.client, 5..9).await;
        relayed.messages_up_to("8").await;
        relayed.server.kill();
        std::fs::write(block, synced).expect("it is cut");
        relayed.server.start_again().await;
        save(&relayed.client, [9]).await;
        assert_eq!(headers(&relayed.messages_up_to("9").await, "Event-Id").concat(), "0123456789");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_stream_that_has_given_too_few_numbers_gets_the_events_after_them() {
    Relayed::each(async |relayed| {
        // As if it had removed three messages and lost the others.
        let context = jetstream::new(relayed.server.client().await);
        let config = relayed.stream().await.cached_info().config.clone();
        context.delete_stream(STREAM).await.expect("it is there");
        let stream = context.create_stream(config).await.expect("it is created");
        for _ in 0..3 {
            context
                .publish("tidemark.orders.events.Old", "".into())
                .await
                .expect("sent")
                .await
                .expect("stored");
        }
        stream.purge().await.expect("it is purged");
        save(&relayed.client, [5]).await;
        assert_eq!(headers(&relayed.messages_up_to("5").await, "Event-Id"), ["3", "4", "5"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_waits_for_a_relay_that_has_published_nothing_yet() {
    let Some(program) = nats::programs().pop() else { return };
    let mut server = NatsServer::start(&program).await;
    let cluster = cluster(1, &server, RelayMode::Event, |_| {}).await;
    let client = cluster.client(0).await;
    server.kill();
    let retention = Some(v1::Retention { max_events: Some(1), ..Default::default() });
    create(&client, v1::BoundaryDefinition { retention, ..boundary("orders") }).await;
    save(&client, 0..5).await;
    let orders = async || client.get_boundary("orders").await.unwrap().boundary.unwrap();
    wait_until("the limit is held", async || orders().await.held_since.is_some()).await;
    assert_eq!(client.list_holds("orders").await.unwrap()[0].kind(), v1::HoldKind::Relay);
    server.start_again().await;
    wait_for_events(&server, 5).await;
    wait_until("the published events are removed", async || orders().await.removed_to.is_some()).await;
}
