//! Nodes without a client port, and their clients in the same process.

use std::time::Duration;

use tidemark_client::{Client, Credentials, EventToSave, Options, Received, SaveRequest, v1};
use tidemark_node::{
    config::{Config, Sources},
    node::Node,
};

use crate::support::{boundary, create, everything, shell::Shell};

fn save(bytes: usize) -> SaveRequest {
    SaveRequest::new("b").event(EventToSave::new("Seen", format!(r#"{{"text":"{}"}}"#, "x".repeat(bytes))))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_stays_with_its_directory_through_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let start = |name| Node::start(Config::embedded(dir.path().join(name)));
    let (node, neighbour) = (start("own").await.unwrap(), start("other").await.unwrap());
    assert!(start("own").await.is_err(), "and it must not take the address");
    let options = Options::in_process(node.dialer());
    let client = Client::connect(options.clone()).await.unwrap();
    create(&client, boundary("b")).await;
    let mut subscription = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
        boundary: "b".into(),
        after_position: Some(v1::Position::default()),
        ..Default::default()
    });
    let mut next_size = async || loop {
        if let Received::Event(event) = subscription.next().await.unwrap() {
            break event.data.len();
        }
    };
    // Larger than the pipe.
    client.save(save(900_000)).await.unwrap();
    assert_eq!(next_size().await, 900_011);
    let other = Client::connect(Options::in_process(neighbour.dialer())).await.unwrap();
    assert!(other.get_events(everything("b")).await.is_err());

    node.shutdown().await;
    let refused =
        Client::connect(Options { request_timeout: Duration::from_secs(1), ..options }).await.unwrap_err();
    assert!(refused.to_string().contains("the embedded node is not running"), "{refused}");
    let node = start("own").await.unwrap();
    client.save(save(1)).await.unwrap();
    assert_eq!(next_size().await, 12);
    tokio::join!(node.shutdown(), neighbour.shutdown());
}

#[tokio::test(flavor = "multi_thread")]
async fn callers_in_the_process_pass_the_access_gate() {
    let dir = tempfile::tempdir().unwrap();
    let node = Node::start(Config::embedded(dir.path())).await.unwrap();
    let connect =
        |credentials| Client::connect(Options { credentials, ..Options::in_process(node.dialer()) });
    let admin = connect(Some(Credentials::token_file(dir.path().join("admin.token")))).await.unwrap();
    admin.list_users().await.unwrap();
    let refused = connect(None).await.unwrap().list_users().await.unwrap_err();
    assert!(matches!(&refused, tidemark_client::Error::Api(error) if error.is_about_caller()), "{refused}");
    node.shutdown().await;
}

#[tokio::test]
async fn only_an_embedded_node_can_listen_nowhere() {
    let flags = [("listen", "none"), ("data_dir", "d")].map(|(key, value)| (key.into(), value.into())).into();
    assert_eq!(Config::load(&Sources { flags, ..Sources::default() }).unwrap().config, Config::embedded("d"));
    Shell::new().fails("tidemark server --listen none", "only an embedded node").await;
}
