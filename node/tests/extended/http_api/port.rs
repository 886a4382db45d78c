//! What the keys of `http` and `console` do to the port, and what its limits tell a caller over HTTP/1.

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::*;
use crate::http::exchange;

const HEALTH: &str = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n";

#[tokio::test(flavor = "multi_thread")]
async fn without_http_the_port_speaks_only_grpc() {
    let cluster = Cluster::start(1, |config| config.http.enabled = false).await;
    support::create(&cluster.client(0).await, support::boundary("shop")).await;
    let answer = exchange(&mut TcpStream::connect(cluster.address(0)).await.unwrap(), HEALTH).await;
    assert!(!answer.contains("HTTP/1.1"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn without_the_console_its_address_says_how_to_get_one() {
    let cluster = Cluster::start(1, |config| config.console.enabled = false).await;
    let api = Api::at(&cluster.address(0));
    create(&api, "shop").await;
    assert_eq!(send("GET", &format!("{}/healthz", api.url), &[], "").await.status, 200);
    let page = send("GET", &format!("{}/console/", api.url), &[], "").await;
    assert!(page.status == 404 && page.text.contains("tidemark console"), "{page:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keys_say_which_names_and_sites_may_call() {
    let cluster = Cluster::start(1, |config| {
        config.advertise = Some("told.example:7400".parse().unwrap());
        config.http.hosts = vec!["db.example".into()];
        config.http.allowed_origins = vec!["https://shop.example".into()];
    })
    .await;
    let url = format!("http://{}/tidemark.v1.EventStore/Ping", cluster.address(0));
    for (header, status) in [
        (("host", "db.example"), 200),
        (("host", "told.example:7400"), 200),
        (("host", "other.example"), 421),
        (("origin", "https://shop.example"), 200),
        (("origin", "https://other.example"), 403),
    ] {
        assert_eq!(send("POST", &url, &[JSON, header], "{}").await.status, status, "{header:?}");
    }
    let page = format!("http://{}/console/", cluster.address(0));
    let page = send("GET", &page, &[("origin", "https://shop.example")], "").await;
    assert!(!cfg!(feature = "console") || page.header("access-control-allow-origin").is_empty(), "{page:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn json_has_the_limits_of_grpc() {
    let cluster = Cluster::start(1, |config| config.limits.max_events_per_save = 2).await;
    let save = json!({"boundary": "shop", "events": [{}, {}, {}]});
    let refused = Api::at(&cluster.address(0)).ask("EventStore/SaveEvents", save).await;
    assert_eq!(refused.json()["details"][0]["debug"]["limitExceeded"]["limit"], "max_events_per_save");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_beyond_the_limit_of_connections_hears_why() {
    let cluster = Cluster::start(1, |config| config.limits.connections = Some(1)).await;
    let mut first = TcpStream::connect(cluster.address(0)).await.unwrap();
    assert!(exchange(&mut first, HEALTH).await.starts_with("HTTP/1.1"));
    let second = send("GET", &format!("http://{}/healthz", cluster.address(0)), &[], "").await;
    assert!(second.status == 503 && second.text.contains("connections"), "{second:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_waits_to_send_a_stream_is_told_to_continue() {
    let cluster = Cluster::start(1, |_| {}).await;
    for method in ["Groups/Consume", "EventStore/SaveEventsStream", "EventStore/Ping"] {
        let head = "Host: localhost\r\nContent-Type: application/x-ndjson\r\nTransfer-Encoding: chunked\r\nExpect: 100-continue";
        let mut connection = TcpStream::connect(cluster.address(0)).await.unwrap();
        let answer =
            exchange(&mut connection, &format!("POST /tidemark.v1.{method} HTTP/1.1\r\n{head}\r\n\r\n"))
                .await;
        assert!(answer.starts_with("HTTP/1.1 100 Continue"), "{method}: {answer}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn headers_that_do_not_end_lose_their_connection() {
    let cluster = Cluster::start(1, |_| {}).await;
    let mut slow = TcpStream::connect(cluster.address(0)).await.unwrap();
    slow.write_all(&HEALTH.as_bytes()[..HEALTH.len() - 2]).await.unwrap();
    let mut answer = String::new();
    tokio::time::timeout(PATIENCE, slow.read_to_string(&mut answer))
        .await
        .expect("it ends after 30 s")
        .unwrap();
    assert!(!answer.contains("serving"), "{answer}");
}
