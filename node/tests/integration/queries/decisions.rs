//! Short decisions need no calls of their own.

use std::{
    convert::Infallible,
    sync::atomic::{AtomicUsize, Ordering},
};

use tidemark_client::{Decision, Discovery, Facts, Options, tag};
use tokio::{
    io::{self, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

use super::*;

static STREAMS: AtomicUsize = AtomicUsize::new(0);

/// Forwards a connection, and counts the client's `HEADERS` frames.
async fn count_streams(client: TcpStream, node: String) -> io::Result<()> {
    let node = TcpStream::connect(node).await?;
    node.set_nodelay(true).and(client.set_nodelay(true))?;
    let ((mut requests, mut to_client), (mut responses, mut to_node)) =
        (client.into_split(), node.into_split());
    tokio::spawn(async move { io::copy(&mut responses, &mut to_client).await });
    // The preface comes first.
    let (mut length, mut header) = (24, [0; 9]);
    loop {
        io::copy(&mut (&mut requests).take(length), &mut to_node).await?;
        requests.read_exact(&mut header).await?;
        STREAMS.fetch_add((header[3] == 1).into(), Ordering::Relaxed);
        to_node.write_all(&header).await?;
        length = u32::from_be_bytes([0, header[0], header[1], header[2]]).into();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_facts_and_keys_of_many_decisions_share_few_streams() {
    let cluster = Cluster::start(1, |_| {}).await;
    create(&cluster.client(0).await, boundary("shop")).await;
    let (proxy, node) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), cluster.address(0));
    let options = Options::new([proxy.local_addr().unwrap().to_string()]);
    tokio::spawn(async move {
        while let Ok((client, _)) = proxy.accept().await {
            tokio::spawn(count_streams(client, node.clone()));
        }
    });
    let client = Client::connect(Options { discovery: Discovery::GivenOnly, ..options }).await.unwrap();
    for number in 0..500 {
        let decide = client.decide("shop", tag("a").eq(number)).and(Facts::latest(tag("b").eq(number)));
        decide.idempotency_key("k").run(|_| Ok::<_, Infallible>(Decision::nothing())).await.unwrap();
    }
    let streams = STREAMS.load(Ordering::Relaxed);
    println!("{streams} streams for 500 decisions");
    // On a busy machine, a stream may close as idle, and a search may run out of time.
    assert!((1..100).contains(&streams), "{streams}");
}
