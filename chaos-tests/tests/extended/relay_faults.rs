//! The stream check detects a relay that resumes at the wrong position.

use std::{path::PathBuf, time::Duration};

use tidemark_chaos_tests::processes::relay::{
    judge::{self, Expected},
    nats::NatsServer,
};
use tidemark_client::{Client, EventToSave, Options, SaveRequest, v1};
use tidemark_server::{
    config::{Address, Config, Engine, RelayMode},
    node::Node,
};
use tidemark_state_machine::seeded_faults::SeededFault;

const STREAM: &str = "TIDEMARK_orders";

/// Everything must have happened by then.
const PATIENCE: Duration = Duration::from_secs(30);

fn nats_program() -> PathBuf {
    let named = std::env::var_os("NATS_SERVERS");
    named.and_then(|named| std::env::split_paths(&named).last()).unwrap_or_else(|| "nats-server".into())
}

async fn save(client: &Client, numbers: std::ops::Range<u64>) -> Vec<Expected> {
    let mut saved = Vec::new();
    for number in numbers {
        let event = EventToSave::new("Placed", &b"{}"[..]).event_id(number.to_string());
        let written = client.save(SaveRequest::new("orders").event(event)).await.expect("saved");
        let at = written.log_position.expect("a save has a position");
        let place = format!("{}/{}", at.commit_position, at.prepare_position);
        saved.push(Expected { event_id: number.to_string(), place });
    }
    saved
}

/// Waits until the threads of a dropped node have unlocked its directory.
async fn start_when_unlocked(config: &Config) -> Node {
    let began = tokio::time::Instant::now();
    loop {
        match Node::start(config.clone()).await {
            Ok(node) => return node,
            Err(error) => assert!(began.elapsed() < PATIENCE, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Publishes, restarts the node before a checkpoint is stored, publishes more, and judges the stream.
async fn problems_after_a_restart() -> Vec<String> {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let nats = NatsServer::start(&nats_program(), &directory.path().join("nats")).await.expect("it starts");
    let mut config = Config {
        data_dir: directory.path().join("node"),
        engine: Engine::Sqlite,
        listen: Address::new("127.0.0.1", 0),
        ..Config::default()
    };
    config.leases.duration_ms = 1_000;
    config.leases.renew_ms = 200;
    config.nats.url = Some(format!("nats://{}", nats.address()));
    config.nats.mode = RelayMode::Event;
    let mut expected = Vec::new();
    for round in 0..2 {
        let node = start_when_unlocked(&config).await;
        let client =
            Client::connect(Options::new([node.client_address().to_string()])).await.expect("it answers");
        let definition = v1::BoundaryDefinition { name: "orders".to_owned(), ..Default::default() };
        client.create_boundary(definition).await.expect("created");
        expected.extend(save(&client, round * 20..(round + 1) * 20).await);
        let began = tokio::time::Instant::now();
        while nats.last(STREAM).await < expected.len() as u64 && began.elapsed() < PATIENCE {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        drop(client);
        // As in a crash: a shutdown would store a last checkpoint.
        drop(node);
    }
    judge::problems(&expected, &nats.messages(STREAM).await.expect("the stream can be read"))
}

// Faults are of one thread, and relays run on the one that started the node.
#[tokio::test]
async fn a_relay_that_continues_after_its_checkpoint_repeats_itself() {
    assert_eq!(problems_after_a_restart().await, Vec::<String>::new());
    let _planted = SeededFault::RelayFromCheckpoint.plant();
    assert!(!problems_after_a_restart().await.is_empty(), "relay-from-checkpoint passed");
}
