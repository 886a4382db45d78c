//! Measurements, which `make security` runs with a release build. They depend on the machine, so `make test` leaves them out.

use std::time::Duration;

use futures::future::join_all;
use prost::Message;
use tidemark_local_cluster::{Cluster as Processes, ClusterOptions};
use tidemark_proto::v1::{self, access_client::AccessClient};
use tokio::{
    io::AsyncWriteExt,
    net::TcpStream,
    time::{Instant, interval, sleep},
};

use super::{
    commands::Shell,
    revocation::{fill_archive, open_read, open_streams},
    *,
};

fn median<T: Copy + PartialOrd>(values: &mut [T]) -> T {
    values.sort_by(|one, other| one.partial_cmp(other).expect("numbers"));
    values[values.len() / 2]
}

/// Three processes that enforce access, with the boundary `orders`, and a client of an administrator that finds the leader.
async fn processes(shell: &Shell, arguments: &[String]) -> (Processes, Client) {
    let options = ClusterOptions {
        program: env!("CARGO_BIN_EXE_tidemark").into(),
        directory: shell.0.path().join("nodes"),
        nodes: 3,
        arguments: arguments.into(),
    };
    let mut nodes = Processes::new(options).expect("a directory");
    nodes.start_all(PATIENCE).await.expect("they start");
    let root = client(&nodes.client_address(1), Credentials::token_file(nodes.admin_token_file(1)));
    create(&root, boundary("orders")).await;
    root.put_user(user("admin", &["ADMIN"])).await.expect("a user");
    let credentials =
        Some(Credentials::token(root.issue_token(token_of("admin")).await.expect("a token").secret));
    root.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.expect("access is enforced");
    let admin = Client::connect(Options { credentials, ..Options::new(nodes.client_addresses()) }).await;
    (nodes, admin.expect("a node answers"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn revoked_tokens_stop_within_a_second() {
    let shell = Shell::new();
    let (mut nodes, admin) = processes(&shell, &[]).await;
    fill_archive(&admin).await;
    admin.put_user(user("shop", &["READ,APPEND,CONSUME:*"])).await.unwrap();
    let mut delays = [Vec::new(), Vec::new()];
    for round in 0..200 {
        let issued = admin.issue_token(token_of("shop")).await.unwrap();
        let (leader, kills) = (admin.cluster_info().await.unwrap().leader_id, round % 2 == 1);
        let (mut streams, mut reads) = (Vec::new(), Vec::new());
        for id in nodes.ids() {
            let opened = open_streams(&channel(&nodes.client_address(id)), &issued.secret).await;
            let read = open_read(&nodes.client_address(id), &issued.secret).await;
            if !kills || id != leader {
                streams.extend(opened.into_iter().map(tokio::spawn));
                reads.push(read);
            }
        }
        admin.revoke_token(issued.token.unwrap().id).await.unwrap();
        let mut since = Instant::now();
        if kills {
            nodes.kill(leader).await.unwrap();
            // The first save after the election follows the new leader's first entry.
            admin.save(order()).await.unwrap();
            since = Instant::now();
        }
        let ended: Vec<_> = join_all(streams).await.into_iter().map(Result::unwrap).collect();
        // A consumer also ends with its leader.
        assert!(
            ended
                .iter()
                .enumerate()
                .all(|(at, (code, _))| *code == tonic::Code::Unauthenticated || (kills && at % 3 == 2)),
            "{ended:?}"
        );
        assert!(join_all(reads).await.iter().all(|(code, _)| *code == tonic::Code::Unauthenticated));
        delays[usize::from(kills)]
            .push(ended.iter().map(|(_, at)| at.saturating_duration_since(since)).max().unwrap());
        if kills {
            nodes.start(leader).unwrap();
            nodes.wait_ready(leader, PATIENCE).await.unwrap();
        }
    }
    for (delays, since) in delays.iter_mut().zip(["the answer", "the first save under the next leader"]) {
        let (median, longest) = (median(delays), delays[delays.len() - 1]);
        println!(
            "the last stream of a token ended after {since}: median {median:.1?}, at most {longest:.1?}"
        );
        assert!(median < Duration::from_millis(300) && longest < Duration::from_secs(1));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn a_refusal_takes_as_long_for_any_boundary() {
    let secured = Secured::start(1, |_| {}).await;
    let (token, channel) = (secured.user("shop", &[]).await.secret, secured.channel(0));
    create(&secured.admin, boundary("erased")).await;
    secured.admin.delete_boundary("erased").await.unwrap();
    let (names, mut times) = (["orders", "erased", "absent"], [Vec::new(), Vec::new(), Vec::new()]);
    for round in 0..1_000 {
        let calls = (round..round + 30).map(async |call| {
            let (request, began) = (support::everything(names[call % 3]).encode_to_vec(), Instant::now());
            permissions::call(channel.clone(), "EventStore.GetEvents", Some(&token), request)
                .await
                .unwrap_err();
            (call % 3, began.elapsed().as_secs_f64())
        });
        join_all(calls).await.into_iter().for_each(|(name, time)| times[name].push(time));
    }
    let medians = times.map(|mut times| median(&mut times) * 1e3);
    println!(
        "medians of 10,000 refusals for an existing, a deleted and an unknown boundary: {medians:.3?} ms"
    );
    assert!(medians.iter().all(|median| (median / medians[0] - 1.0).abs() < 0.05));
}

/// Saves per second of 64 callers.
async fn rate(client: &Client) -> f64 {
    let until = Instant::now() + Duration::from_secs(5);
    let saves = (0..64).map(|_| client.clone()).map(|client| {
        tokio::spawn(async move {
            let mut saves = 0.0;
            while Instant::now() < until {
                client.save(order()).await.expect("it is saved");
                saves += 1.0;
            }
            saves
        })
    });
    join_all(saves).await.into_iter().map(|saves| saves.expect("no panic")).sum::<f64>() / 5.0
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn slow_connections_and_wrong_logins_leave_the_others_their_speed() {
    tidemark_node::node::raise_descriptor_limit();
    let shell = Shell::new();
    shell.ok("cert 127.0.0.1");
    let file =
        |kind: &str| shell.0.path().join(format!("certificates/127.0.0.1.{kind}")).display().to_string();
    let (nodes, admin) = processes(
        &shell,
        &[
            "--insecure".into(),
            format!("--tls-certificate={}", file("pem")),
            format!("--tls-key={}", file("key")),
        ],
    )
    .await;
    let address = nodes.client_address(admin.cluster_info().await.unwrap().leader_id);
    let mut ratios = Vec::new();
    for _ in 0..10 {
        let (before, mut disturbers) = (rate(&admin).await, tokio::task::JoinSet::new());
        for (index, address) in std::iter::repeat_n(address.clone(), 1_000).enumerate() {
            disturbers.spawn(async move {
                // The beginning of a long handshake of TLS, or that of HTTP/2.
                let bytes = if index % 2 == 0 {
                    &b"\x16\x03\x01\x30\x00\x01\x00\x2f\x00\x03\x03"[..]
                } else {
                    b"PRI * HTTP/2.0\r\n"
                };
                sleep(Duration::from_millis(index as u64)).await;
                while let Ok(mut stream) = TcpStream::connect(&address).await {
                    for byte in bytes {
                        if stream.write_u8(*byte).await.is_err() {
                            break;
                        }
                        sleep(Duration::from_secs(1)).await;
                    }
                }
            });
        }
        let service = AccessClient::new(channel(&address));
        disturbers.spawn(async move {
            let (mut ticks, mut logins) = (interval(Duration::from_millis(5)), tokio::task::JoinSet::new());
            for guess in 0..=u64::MAX {
                ticks.tick().await;
                // Each name is new, so that no throttle spares the node a hash.
                let (mut service, request) = (
                    service.clone(),
                    v1::LogInRequest { user: format!("user{guess}"), password: PASSWORD.into() },
                );
                logins.spawn(async move { service.log_in(request).await.is_ok() });
            }
        });
        sleep(Duration::from_secs(1)).await;
        ratios.push(rate(&admin).await / before);
        disturbers.shutdown().await;
        sleep(Duration::from_secs(1)).await;
    }
    let median = median(&mut ratios);
    println!("saves per second while disturbed, of those before: median {median:.3} of {ratios:.2?}");
    assert!(median >= 0.9);
}
