//! `tidemark cluster drain`, `tidemark connections` and `tidemark debug bundle`.

use std::cell::Cell;

use tidemark_client::{Client, EventToSave, Options, SaveRequest};
use tidemark_proto::v1::{
    self, DrainRequest, ListConnectionsRequest, cluster_client::ClusterClient,
    subscriptions_client::SubscriptionsClient,
};
use tidemark_state_machine::LeaseName;

use crate::support::{Cluster, PATIENCE, shell::Shell, wait_until};

/// The first node has the address that the shell calls.
async fn three_nodes() -> (Cluster, Shell) {
    let shell = Shell::new();
    let cluster = Cluster::start(3, |config| {
        config.listen.host.clone_from(&shell.host);
        config.listen.port -= 1;
    });
    let cluster = cluster.await;
    shell.ok("tidemark boundary create b").await;
    (cluster, shell)
}

async fn prints(shell: &Shell, line: &str, expected: &str) {
    wait_until(&format!("{line} prints {expected}"), async || shell.run(line).await.1.trim() == expected)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_duties_and_clients_leave_a_drained_node_without_an_error() {
    let (cluster, shell) = three_nodes().await;
    shell.ok("tidemark cluster transfer 1").await;
    let holder = cluster.nodes[0].as_ref().unwrap().leases();
    holder.run_duty(LeaseName::duty("sweep"), |_| Box::pin(std::future::pending()));
    let (duties, readers) =
        ("tidemark lease list | grep -c sweep", "tidemark connections --node 1 | grep -c 'as view'");
    prints(&shell, duties, "1").await;
    let _subscriber = shell.command("exec tidemark subscribe b --name view --all >seen").spawn().unwrap();
    prints(&shell, "tidemark connections | grep -c 'as view'", "1").await;

    let client = Client::connect(Options { request_timeout: PATIENCE, ..Options::new([cluster.address(0)]) })
        .await
        .unwrap();
    let (is_done, mut saved) = (Cell::new(false), 0);
    let saving = async {
        while !is_done.get() {
            client.save(SaveRequest::new("b").event(EventToSave::new("Seen", "{}"))).await.unwrap();
            saved += 1;
        }
    };
    let draining = async {
        shell.ok("tidemark cluster drain 1").await;
        shell.ok("tidemark cluster status --json | jq -e '.leader_id != 1 and .members[0].draining'").await;
        prints(&shell, duties, "0").await;
        prints(&shell, readers, "0").await;
        is_done.set(true);
    };
    tokio::join!(saving, draining);
    assert_eq!(shell.ok("tidemark count b").await.trim().replace(',', ""), saved.to_string());
    prints(&shell, "wc -l <seen", &saved.to_string()).await;

    let health = "curl -s --noproxy '*' -o /dev/null -w '%{http_code}' $HOST:7400/healthz";
    prints(&shell, health, "503").await;
    shell.ok("tidemark backup --to drained").await;
    shell.fails("tidemark cluster transfer 1", "node 1 is drained").await;
    shell.fails("tidemark cluster drain 2", "only 1 of 3 voters").await;
    shell.fails("tidemark cluster drain 9", "node 9").await;
    shell.ok("tidemark cluster drain 1 --undo; tidemark cluster transfer 1; tidemark backup --to file").await;
    prints(&shell, health, "200").await;
    prints(&shell, duties, "1").await;

    let drain = |node_id| client.drain(DrainRequest { node_id, undo: false });
    assert!(!matches!(tokio::join!(drain(2), drain(3)), (Ok(_), Ok(_))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_slow_subscriber_is_named_and_nodes_that_are_down_are_left_out() {
    let (mut cluster, shell) = three_nodes().await;
    let (writer, large) = (cluster.client(1).await, format!(r#"{{"text":"{}"}}"#, "x".repeat(500_000)));
    for _ in 0..24 {
        writer.save(SaveRequest::new("b").event(EventToSave::new("Large", large.clone()))).await.unwrap();
    }
    let endpoint = tonic::transport::Endpoint::try_from(format!("http://{}", cluster.address(1))).unwrap();
    let channel =
        endpoint.user_agent("billing/7").unwrap().initial_stream_window_size(1 << 16).connect_lazy();
    let request = v1::CatchUpSubscribeToEventsRequest {
        boundary: "b".into(),
        subscriber_name: "slow".into(),
        after_position: Some(v1::Position::default()),
        ..Default::default()
    };
    let unread = SubscriptionsClient::new(channel).catch_up_subscribe_to_events(request).await.unwrap();
    let _consumer = shell
        .command("tidemark group create b mail; exec tidemark consume b --group mail >/dev/null")
        .spawn()
        .unwrap();
    prints(&shell, "tidemark connections | grep -c 'tidemark-rust/.* b in group mail'", "1").await;
    let first = "tidemark connections --json | jq -c '.connections[0] | [.node_id, .user, .user_agent[:9], (.readers[] | .name, .lag_events > 0)]'";
    prints(&shell, first, r#"[2,"anonymous","billing/7","slow",true]"#).await;

    let mut pages = ClusterClient::new(writer.channel());
    let mut page = async |from_id| {
        pages
            .list_connections(ListConnectionsRequest { node_id: 2, from_id, count: 1 })
            .await
            .unwrap()
            .into_inner()
    };
    let one = page(0).await;
    assert!(one.connections.len() == 1 && page(one.next_id).await.connections[0].id > one.connections[0].id);
    drop(unread);
    prints(&shell, "tidemark connections | grep -c billing", "0").await;

    shell.ok("tidemark debug bundle; tar -xf tidemark-debug.tar.gz; grep 'cluster.node_id = 3' tidemark-debug/node-3/*.toml").await;
    cluster.stop_node(2).await;
    shell.fails("tidemark cluster drain 2", "only 1 of 3 voters").await;
    shell.fails("tidemark connections --node 3", "node 3 does not respond").await;
    cluster.stop_node(1).await;
    for command in ["connections", "debug bundle"] {
        shell.ok(&format!("tidemark {command} --json | jq -e '[.unanswered[].node_id] == [2, 3]'")).await;
    }
}

#[tokio::test]
async fn a_bundle_has_the_log_and_no_secrets() {
    let shell = Shell::new();
    let _node = shell.server(
        "--id-token hunter2 --nats-url nats://anna:hunter2@$HOST:1 --oidc-issuer i --oidc-audience a \
         --oidc-keys http://anna:hunter2@$HOST:1/keys?key=hunter2",
    );
    shell.ok("tidemark boundary create b; tidemark put b Seen word=hunter2; tidemark debug bundle --to d.tgz; tar -xf d.tgz").await;
    for (file, text) in [
        ("log.txt", "recovered; serving"),
        ("configuration.toml", "nats.url = \"(redacted)\""),
        ("metrics.txt", "tidemark_saves_total"),
        ("threads.txt", "(tidemark-stderr) state="),
        ("connections.json", "tidemark-rust/"),
    ] {
        assert!(shell.read(&format!("tidemark-debug/node-1/{file}")).contains(text), "{file} lacks {text}");
    }
    shell.ok("[ $(stat -c %a d.tgz) = 600 ]; ! grep -rF -e hunter2 -e $(cat tidemark-data/admin.token) tidemark-debug").await;
    shell.fails("tidemark cluster drain 1", "only 0 of 1 voters").await;
}
