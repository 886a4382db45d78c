//! Streams through recoveries. A restored copy once wrote to production's stream, whose relay then skipped events, and a restored
//! boundary published its whole history again.

use async_nats::jetstream::{message::StreamMessage, stream::Stream};
use serde_json::{Value, json};
use tidemark_node::{
    config::Superseded,
    node::{force_new, restore},
};
use tidemark_raft::backup::Reader;

use super::*;
use crate::support::shell::Shell;

/// NATS, and a directory for backups and archives.
struct World {
    server: NatsServer,
    context: jetstream::Context,
    shell: Shell,
}

struct Site<'a> {
    world: &'a World,
    cluster: Cluster,
}

/// Runs `test` with every release of NATS, when a cluster has published the event `a`.
async fn each(test: impl AsyncFn(&World, Site<'_>)) {
    each_with("", test).await;
}

async fn each_with(config: &str, test: impl AsyncFn(&World, Site<'_>)) {
    let run = async |program: std::path::PathBuf| {
        let server = NatsServer::with_config(&program, config).await;
        let world = World { context: jetstream::new(server.client().await), server, shell: Shell::new() };
        world.shell.ok("mkdir bucket other; tidemark archive key --to key").await;
        let live = world.site(|_| {}).await;
        create(&live.cluster.client(0).await, boundary("orders")).await;
        live.put("a").await;
        world.has("a").await;
        test(&world, live).await;
    };
    futures::future::join_all(nats::programs().into_iter().map(run)).await;
}

impl World {
    async fn site(&self, adjust: impl Fn(&mut Config)) -> Site<'_> {
        let cluster = cluster(1, &self.server, RelayMode::Event, |config| {
            config.archive.url = self.bucket("bucket");
            config.archive.key_file = Some(self.shell.dir.path().join("key"));
            config.archive.superseded = Superseded::Serve;
            adjust(config);
        });
        Site { world: self, cluster: Box::pin(cluster).await }
    }

    fn bucket(&self, name: &str) -> Option<String> {
        Some(self.shell.dir.path().join(name).display().to_string())
    }

    async fn restored(&self, adjust: impl Fn(&mut Config)) -> Site<'_> {
        let file = std::fs::read(self.shell.dir.path().join("backup")).expect("the backup is there");
        self.site(|config| {
            adjust(config);
            restore(Reader::open(&file[..]).expect("a backup"), config, |_| {}).expect("it is restored");
        })
        .await
    }

    async fn stream(&self) -> Stream {
        self.context.get_stream(STREAM).await.expect("it is there")
    }

    async fn messages(&self) -> Vec<StreamMessage> {
        let mut messages = Vec::new();
        if let Ok(stream) = self.context.get_stream(STREAM).await {
            for number in 1..=stream.cached_info().state.last_sequence {
                messages.extend(stream.get_raw_message(number).await);
            }
        }
        messages
    }

    /// Each letter is the type of one event.
    async fn has(&self, expected: &str) {
        let types = async || {
            String::from_iter(self.messages().await.iter().filter_map(|one| one.subject.chars().last()))
        };
        wait_until(expected, async || types().await.contains(&expected[expected.len() - 1..])).await;
        assert_eq!(types().await, expected);
    }

    async fn config(&self, verb: &str, body: Value) -> Value {
        let info: Value =
            self.context.request(format!("STREAM.{verb}.{STREAM}"), &body).await.expect("a response");
        assert!(info["config"].is_object(), "{info}");
        info["config"].clone()
    }

    /// Replaces the stream by what an operator and an earlier release would have made, and returns its configuration.
    async fn remove_marks(&self) -> Value {
        let messages = self.messages().await;
        self.context.delete_stream(STREAM).await.expect("it is there");
        let config = json!({
            "name": STREAM, "subjects": ["tidemark.orders.events.>"], "description": "ours", "max_msgs": 99, "compression": "s2",
        });
        let config = self.config("CREATE", config).await;
        for message in messages {
            let mut headers = async_nats::HeaderMap::new();
            for name in ["Tidemark-Position", "Tidemark-Epoch", "Nats-Msg-Id"] {
                headers.insert(name, message.headers.get(name).expect("every message has it").clone());
            }
            let sent = self.context.publish_with_headers(message.subject, headers, message.payload).await;
            sent.expect("sent").await.expect("stored");
        }
        config
    }
}

impl Site<'_> {
    fn line(&self, arguments: &str) -> String {
        format!("export TIDEMARK_URL={}; tidemark {arguments}", self.cluster.address(0))
    }

    async fn run(&self, arguments: &str) -> String {
        self.world.shell.ok(&self.line(arguments)).await
    }

    async fn put(&self, types: &str) {
        let events = types.chars().map(|letter| EventToSave::new(letter.to_string(), "{}"));
        self.cluster.client(0).await.save(SaveRequest::new("orders").events(events)).await.expect("saved");
    }

    async fn restart(&mut self, change: impl FnOnce(&mut Config)) {
        if self.cluster.nodes[0].is_some() {
            self.cluster.stop_node(0).await;
        }
        change(self.cluster.config(0));
        Box::pin(self.cluster.start_node(0)).await;
    }

    /// Returns the value of the setting that the relay suggests.
    async fn stops(&self, why: &str) -> Option<String> {
        let (client, error) = (self.cluster.client(0).await, std::cell::RefCell::new(String::new()));
        wait_until(why, async || {
            let status = relay(&client).await.unwrap_or_default().1;
            error.replace(status.last_error.clone());
            status.state() == v1::RelayState::Stopped && status.last_error.contains(why)
        })
        .await;
        error.into_inner().split('"').nth(1).map(str::to_owned)
    }

    async fn delete(&self) {
        let client = self.cluster.client(0).await;
        client.delete_boundary("orders").await.expect("it is there");
        wait_until("it is gone", async || client.get_boundary("orders").await.is_err()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_or_forced_cluster_publishes_only_after_an_operator_has_handed_it_the_streams() {
    each(async |world, mut live| {
        live.run("backup --to backup").await;
        let mut copy = world.restored(|_| {}).await;
        copy.put("xy").await;
        let permit = copy.stops("belongs to another cluster").await;
        live.put("b").await;
        world.has("ab").await;

        let second = world.restored(|config| config.nats.take_over.clone_from(&permit)).await;
        second.stops("belongs to another cluster").await;
        copy.restart(|config| config.nats.take_over = permit).await;
        world.has("abxy").await;
        live.put("cd").await;
        live.stops("belongs to another cluster").await;

        live.cluster.stop_node(0).await;
        force_new(live.cluster.config(0)).await.expect("the node is stopped");
        live.restart(|_| {}).await;
        let permit = live.stops("belongs to another cluster").await;
        live.restart(|config| config.nats.take_over = permit).await;
        world.has("abxycd").await;
        copy.put("z").await;
        copy.stops("belongs to another cluster").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_streams_follow_a_take_over_of_the_archive_and_its_undoing() {
    each(async |world, mut old| {
        let url = || Some(world.server.url());
        old.run("archive start && tidemark backup --to backup").await;
        old.restart(|config| config.nats.url = None).await;
        old.put("b").await;
        old.cluster.stop_node(0).await;
        let mut new = world.restored(|config| config.nats.url = None).await;
        new.run("archive start --take-over --yes").await;
        // The stream still names the old cluster, and only the archive knows better.
        old.restart(|config| config.nats.url = url()).await;
        old.stops("superseded").await;
        new.restart(|config| config.nats.url = url()).await;
        new.put("x").await;
        world.has("ax").await;
        let lost = new.run("read orders @type=x --context").await;

        old.run("archive start --take-over --yes").await;
        world.has("axb").await;
        let subscribe = old.line(&format!("subscribe orders --after {} --until-caught-up", lost.trim()));
        world.shell.fails(&subscribe, "a restore has lost").await;
        new.put("y").await;
        new.stops("").await;
        old.put("c").await;
        world.has("axbc").await;

        // The other cluster never had `d`, so no suggested position may skip it.
        new.run("archive start --take-over --yes").await;
        world.has("axbcy").await;
        new.cluster.stop_node(0).await;
        old.stops("").await;
        old.put("d").await;
        world.stream().await.purge().await.unwrap();
        old.run("archive start --take-over --yes").await;
        let after = old.stops("nats.resume_after").await;
        old.restart(|config| config.nats.resume_after = after).await;
        world.has("d").await;
    })
    .await;
}

/// The position of a scheduled event that both clusters have made the relay skip an earlier event that only one of them has.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_position_of_a_scheduled_event_skips_no_event_that_was_appended_after_it() {
    each(async |world, mut old| {
        old.run("archive start").await;
        old.restart(|config| config.nats.url = None).await;
        old.run("put orders s --in 8s && tidemark put orders b && tidemark backup --to backup && tidemark put orders u").await;
        old.cluster.stop_node(0).await;
        let mut new = world.restored(|_| {}).await;
        new.run("archive start --take-over --yes").await;
        wait_until("both are published", async || world.messages().await.len() == 3).await;
        let position = |message: &StreamMessage| message.headers.get("Tidemark-Position").unwrap().to_string();
        let handled = Vec::from_iter(world.messages().await[1..].iter().map(position)).join(",");
        new.cluster.stop_node(0).await;
        world.stream().await.purge().await.unwrap();
        old.restart(|config| config.nats.url = Some(world.server.url())).await;
        old.stops("superseded").await;
        old.run("archive start --take-over --yes").await;
        old.stops("the largest last number").await;
        old.restart(|config| config.nats.resume_after = Some(handled)).await;
        old.put("c").await;
        world.has("uc").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_take_over_among_copies_leaves_the_streams_of_production_alone() {
    each(async |world, live| {
        live.run("archive start && tidemark backup --to backup").await;
        live.run("archive flush && tidemark archive stop && cp -r bucket/0 other").await;
        let first = world.restored(|config| config.archive.url = world.bucket("other")).await;
        first.run("archive start --take-over --yes").await;
        let mut second = world.restored(|config| config.archive.url = world.bucket("other")).await;
        second.run("archive start --take-over --yes").await;
        second.restart(|_| {}).await;
        second.stops("belongs to another cluster").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stream_of_an_earlier_release_is_adopted_by_its_cluster_and_not_by_a_copy() {
    each(async |world, mut live| {
        live.run("backup --to backup").await;
        live.cluster.stop_node(0).await;
        let mut before = world.remove_marks().await;
        let mut copy = world.restored(|_| {}).await;
        copy.stops("belongs to another cluster").await;
        live.restart(|_| {}).await;
        live.put("b").await;
        world.has("ab").await;
        let identity = live.cluster.client(0).await.server_info().await.unwrap().cluster_identity;
        before["description"] = format!("[Tidemark cluster {identity} 0] ours").into();
        assert_eq!(world.config("INFO", json!({})).await, before);

        live.cluster.stop_node(0).await;
        world.remove_marks().await;
        world.stream().await.purge().await.unwrap();
        copy.restart(|_| {}).await;
        copy.stops("belongs to another cluster").await;
        live.restart(|_| {}).await;
        live.put("c").await;
        world.has("c").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_boundary_publishes_what_its_stream_lacks_or_asks_where_to_begin() {
    each(async |world, mut live| {
        let scheduled = EventToSave::new("s", "{}").delay(Duration::from_millis(500));
        live.cluster.client(0).await.save(SaveRequest::new("orders").event(scheduled)).await.unwrap();
        live.run("backup --to backup").await;
        world.has("as").await;
        // More than the relay reads at once.
        let lost = "l".repeat(40) + "m";
        live.put(&lost).await;
        world.has(&format!("as{lost}")).await;
        live.delete().await;
        live.run("boundary create orders && tidemark put orders n").await;
        world.has(&format!("as{lost}n")).await;
        live.delete().await;
        live.run("restore backup --boundary orders && tidemark put orders b").await;
        world.has(&format!("as{lost}nb")).await;

        // The stream will have fewer numbers than the boundary has events.
        live.restart(|config| config.nats.url = None).await;
        live.put(&"u".repeat(60)).await;
        live.run("backup --to backup").await;
        live.delete().await;
        live.restart(|config| config.nats.url = Some(world.server.url())).await;
        world.stream().await.purge().await.unwrap();
        live.run("restore backup --boundary orders && tidemark put orders c").await;
        let after = live.stops("nats.resume_after").await;
        live.restart(|config| config.nats.resume_after = after).await;
        world.has("c").await;
        // For the checkpoint.
        tokio::time::sleep(Duration::from_millis(1_500)).await;
        live.cluster.stop_node(0).await;
        world.stream().await.purge().await.unwrap();
        live.restart(|_| {}).await;
        live.put("d").await;
        world.has("d").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scheduled_event_of_both_histories_is_not_repeated_after_a_restart() {
    each(async |world, live| {
        live.run("put orders s --in 6s && tidemark backup --to backup").await;
        let mut copy = world.restored(|_| {}).await;
        copy.put("x").await;
        let permit = copy.stops("belongs to another cluster").await;
        world.has("as").await;
        copy.restart(|config| config.nats.take_over = permit).await;
        world.has("asx").await;
        copy.restart(|_| {}).await;
        copy.put("y").await;
        world.has("asxy").await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_creates_no_stream_beside_those_of_production() {
    let no_listing = r#"no_auth_user: a
        authorization: {users: [{user: a, password: a, permissions: {publish: {deny: "$JS.API.STREAM.LIST"}}}]}"#;
    let test = async |world: &World, live: Site<'_>| {
        live.delete().await;
        world.context.delete_stream(STREAM).await.unwrap();
        live.run("boundary create others && tidemark backup --to backup").await;
        wait_until("a stream", async || world.context.get_stream("TIDEMARK_others").await.is_ok()).await;
        let copy = world.restored(|_| {}).await;
        copy.run("boundary create orders && tidemark put orders x").await;
        copy.stops("belongs to another cluster").await;
        live.run("boundary create orders && tidemark put orders b").await;
        world.has("b").await;
    };
    tokio::join!(each(&test), each_with(no_listing, &test));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_operator_decides_about_events_that_an_emptied_stream_may_have_had() {
    each(async |world, mut live| {
        let mut config = world.config("INFO", json!({})).await;
        config["duplicate_window"] = 100_000_000.into();
        world.config("UPDATE", config).await;
        live.restart(|config| config.nats.url = None).await;
        live.run("put orders b && tidemark put orders s --in 3s && tidemark backup --to backup").await;
        let mut new = world.restored(|_| {}).await;
        new.put("x").await;
        live.restart(|config| config.nats.url = Some(world.server.url())).await;
        world.has("abs").await;
        live.cluster.stop_node(0).await;
        world.stream().await.purge().await.unwrap();
        let permit = new.stops("belongs to another cluster").await;
        new.restart(|config| config.nats.take_over = permit).await;
        let after = new.stops("nats.resume_after").await;
        new.restart(|config| config.nats.resume_after = after).await;
        new.put("y").await;
        world.has("xy").await;

        // The limit interrupts the refill before the skipped events.
        new.cluster.stop_node(0).await;
        let mut config = world.config("INFO", json!({})).await;
        world.context.delete_stream(STREAM).await.unwrap();
        (config["max_msgs"], config["discard"]) = (1.into(), "new".into());
        world.config("CREATE", config.clone()).await;
        new.restart(|_| {}).await;
        world.has("a").await;
        new.cluster.stop_node(0).await;
        config["max_msgs"] = 99.into();
        world.config("UPDATE", config).await;
        new.restart(|_| {}).await;
        wait_until("it has all events", async || world.messages().await.len() == 5).await;
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_in_memory_continues_the_stream_of_its_previous_start() {
    each(async |world, mut live| {
        live.cluster.stop_node(0).await;
        world.context.delete_stream(STREAM).await.unwrap();
        for (event, all) in [("x", "x"), ("y", "xy")] {
            live.restart(|config| config.engine = tidemark_node::config::Engine::Memory).await;
            live.run(&format!("boundary create orders && tidemark put orders {event}")).await;
            world.has(all).await;
        }
    })
    .await;
}
