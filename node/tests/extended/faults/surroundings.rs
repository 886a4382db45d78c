//! A node and its commands in unkind surroundings: signals, variables of Kubernetes, no hard links, and a slow link.

use std::time::Duration;

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    time::sleep,
};

use crate::support::{Cluster, shell::Shell, wait_until};

#[tokio::test]
async fn a_node_outlives_sighup_and_the_variables_of_its_services() {
    let shell = Shell::new();
    let links = "TIDEMARK_METRICS_PORT=tcp://127.0.0.1:7402 TIDEMARK_METRICS_PORT_7402_TCP_PORT=7402";
    let line = format!("{links} exec tidemark server --listen $HOST:7400 --engine sqlite >>log 2>&1");
    let server = shell.command(&line).spawn().expect("it starts");
    shell.logs("serving clients").await;
    shell.ok(&format!("kill -HUP {}", server.id().expect("it runs"))).await;
    shell.logs("SIGHUP is ignored").await;
    shell.ok("tidemark boundary create b").await;
    shell.fails("TIDEMARK_METRICS_PORT=7402 tidemark server --print-config", "unknown key").await;
}

/// Such a read once went to the leader, and so hid how far the named node lags.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_local_read_comes_from_the_named_node() {
    let cluster = Cluster::start(3, |_| {}).await;
    let shell = Shell::new();
    shell.ok(&format!("tidemark boundary create b --url {}", cluster.address(0))).await;
    for index in 0..3 {
        let address = cluster.address(index);
        let line = format!("exec tidemark subscribe b --all --consistency local --url {address}");
        let _subscriber = shell.command(&line).spawn().expect("it starts");
        let client = cluster.client(index).await;
        wait_until(&format!("node {} serves the subscription", index + 1), async || {
            let listed = client.list_subscriptions("b").await.expect("they are listed");
            listed.subscriptions.iter().any(|subscription| subscription.node_id == index as u64 + 1)
        })
        .await;
    }
}

/// Fails `link` as FAT and many FUSE file systems do.
#[cfg(feature = "rocksdb")]
const NO_LINKS: &str = "#include <errno.h>
int link(const char *from, const char *to) { errno = EPERM; return -1; }
int linkat(int a, const char *from, int b, const char *to, int flags) { errno = EPERM; return -1; }
";

#[cfg(feature = "rocksdb")]
#[tokio::test]
async fn archives_restores_and_joins_need_no_hard_links() {
    let shell = Shell::new();
    std::fs::write(shell.dir.path().join("no_links.c"), NO_LINKS).expect("it is written");
    shell
        .ok("cc -shared -fPIC -o no_links.so no_links.c; mkdir archive; tidemark archive key --to key")
        .await;
    let unlinked = |line: &str| format!("export LD_PRELOAD=$PWD/no_links.so TIDEMARK_ENGINE=rocksdb; {line}");
    shell.fails(&unlinked("ln key other"), "not permitted").await;
    let server = |flags: &str| {
        shell.command(&unlinked(&format!("exec tidemark server {flags}"))).spawn().expect("it starts")
    };
    let archive = "--archive-url $PWD/archive --archive-key-file key";

    let first = server(&format!("--data-dir first --listen $HOST:7400 {archive} >first.log 2>&1"));
    shell.ok("tidemark boundary create b; tidemark put b Before; tidemark archive start").await;
    shell.ok("tidemark put b After; tidemark archive flush; tidemark backup --to backup").await;
    drop(first);
    shell.ok(&unlinked(&format!("tidemark restore --archive {archive} --data-dir replayed"))).await;
    shell.ok(&unlinked("tidemark doctor replayed")).await;

    // A restored node has no log of its events, so a new member needs its snapshot.
    let member = "--data-dir restored --node-id 1 --initial-members 1=$HOST:7411";
    shell.ok(&unlinked(&format!("tidemark restore backup {member}"))).await;
    let _restored = server(&format!("{member} --listen $HOST:7410 >restored.log 2>&1"));
    shell.prints("tidemark count b --url $HOST:7410", "2").await;
    let _joined =
        server("--data-dir joined --listen $HOST:7420 --peer-listen $HOST:7421 --join $HOST:7410 >log 2>&1");
    shell.logs("installed a snapshot").await;
    shell.prints("tidemark read b --url $HOST:7420 --consistency local", "After").await;
    assert_eq!(shell.ok("find replayed restored joined archive -name 'load-*' -o -name '*.tmp'").await, "");
}

/// Passes 100 kB/s.
async fn trickle(mut from: OwnedReadHalf, mut to: OwnedWriteHalf) {
    let mut buffer = [0; 10_000];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        sleep(Duration::from_micros(10 * count as u64)).await;
        if to.write_all(&buffer[..count]).await.is_err() {
            return;
        }
    }
}

#[tokio::test]
async fn a_transfer_that_moves_outlasts_the_default_timeout_but_not_a_given_one() {
    let shell = Shell::new();
    let proxy = TcpListener::bind((shell.host.as_str(), 7410)).await.expect("the port is free");
    let node = format!("{}:7400", shell.host);
    let _server = shell.server("--engine sqlite --advertise $HOST:7410");
    shell.logs("serving clients").await;
    tokio::spawn(async move {
        while let Ok((near, _)) = proxy.accept().await {
            let (near_in, near_out) = near.into_split();
            let (far_in, far_out) = TcpStream::connect(&node).await.expect("it listens").into_split();
            tokio::spawn(trickle(near_in, far_out));
            tokio::spawn(trickle(far_in, near_out));
        }
    });
    // Two of them take 18 s.
    let event =
        format!("{{\"event_type\":\"Scanned\",\"data\":{{\"image\":\"{}\"}}}}\n", "x".repeat(900_000));
    std::fs::write(shell.dir.path().join("scans.ndjson"), event.repeat(2)).expect("it is written");
    shell.ok("tidemark boundary create a; tidemark boundary create b; tidemark append a scans.ndjson").await;
    shell.ok("tidemark export a --to a.ndjson").await;
    tokio::join!(
        shell.prints("tidemark read a --url $HOST:7410 | wc -l", "2"),
        shell.ok("tidemark append b scans.ndjson --patience 0 --url $HOST:7410"),
        shell.ok("tidemark import a.ndjson --as c --url $HOST:7410"),
        shell.fails("tidemark read a --url $HOST:7410 --timeout 3", "in time"),
    );
    shell.prints("tidemark count b; tidemark count c", "2\n2").await;
}
