//! Relays to servers that demand TLS or a login, or that limit an account.

use std::path::PathBuf;

use async_nats::ConnectOptions;
use tempfile::TempDir;
use tidemark_local_cluster::ReservedPort;
use tidemark_server::certificate_authority::Authority;

use super::*;
use crate::support::shell::Shell;

/// An authority, and a certificate of it for one host.
struct Certificates(TempDir);

impl Certificates {
    fn of(host: &str) -> Self {
        const DAY: Duration = Duration::from_secs(86_400);
        let files = Self(TempDir::new().expect("a directory"));
        let authority = Authority::new().expect("a key");
        let issued = authority.issue(&[host.to_owned()], DAY).expect("signed");
        let own = authority.certificate(DAY).expect("signed");
        for (name, text) in [("ca.pem", own), ("own.pem", issued.certificate), ("own.key", issued.key)] {
            std::fs::write(files.file(name), text).expect("written");
        }
        files
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }
}

/// Plays a server without TLS for one connection, and returns the first bytes that it gets: none if the client hangs up.
async fn first_bytes(listener: &TcpListener) -> Vec<u8> {
    let (mut connection, _) = listener.accept().await.expect("the node calls");
    let info =
        r#"INFO {"server_id":"plain","version":"2.12.0","proto":1,"headers":true,"max_payload":1048576}"#;
    connection.write_all(format!("{info}\r\n").as_bytes()).await.expect("written");
    let mut first = Vec::new();
    connection.take(7).read_to_end(&mut first).await.expect("read");
    first
}

/// A relay that was given a CA published every event in plain text if the server did not demand TLS.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_byte_goes_to_a_server_without_tls_if_any_setting_asks_for_it() {
    let files = Certificates::of("127.0.0.1");
    for setting in ["none", "scheme", "scheme of another server", "ca", "certificate", "required"] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let absent = ReservedPort::new().unwrap();
        let _cluster = Cluster::start(1, |Config { nats, .. }| {
            nats.url = Some(format!("nats://{address}"));
            match setting {
                "scheme" => nats.url = Some(format!("tls://{address}")),
                "scheme of another server" => {
                    nats.url = Some(format!("nats://{address},tls://127.0.0.1:{absent}"))
                }
                "ca" => nats.tls_ca = Some(files.file("ca.pem")),
                "certificate" => {
                    nats.tls_certificate = Some(files.file("own.pem"));
                    nats.tls_key = Some(files.file("own.key"));
                }
                _ => nats.tls_required = setting == "required",
            }
        })
        .await;
        let expected = if setting == "none" { "CONNECT" } else { "" };
        for attempt in 1..=2 {
            let first = tokio::time::timeout(PATIENCE, first_bytes(&listener)).await.unwrap();
            assert_eq!(String::from_utf8_lossy(&first), expected, "{setting}, attempt {attempt}");
        }
    }
}

/// Appends until a hint arrives at `server`.
async fn wait_for_hint(server: &NatsServer, client: &Client) {
    let listening = server.client().await;
    let mut hints = listening.subscribe("tidemark.orders.changed.v1").await.expect("subscribed");
    let appending = async {
        loop {
            client
                .save(SaveRequest::new("orders").event(EventToSave::new("Placed", "{}")))
                .await
                .expect("saved");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::select! {
        hint = tokio::time::timeout(PATIENCE, hints.next()) => hint.expect("a hint comes"),
        never = appending => never,
    };
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_discovered_server_takes_over_whether_certificates_have_only_names_or_only_addresses() {
    each_server(async |program| {
        for host in ["localhost", "127.0.0.1"] {
            let files = Certificates::of(host);
            let routes = [(); 2].map(|()| ReservedPort::new().unwrap());
            let start = async |own: usize| {
                let [ca, certificate, key] = ["ca.pem", "own.pem", "own.key"].map(|name| files.file(name));
                let config = format!(
                    "server_name: s{own}\ntls {{ cert_file: {certificate:?}, key_file: {key:?}, timeout: 30 }}\n\
                     cluster {{ name: pair, listen: \"127.0.0.1:{}\", routes: [\"nats://127.0.0.1:{}\"] }}",
                    routes[own],
                    routes[1 - own]
                );
                let login = move || ConnectOptions::new().add_root_certificates(ca.clone()).tls_server_name(host);
                NatsServer::secured(program, &config, login).await
            };
            let mut first = start(0).await;
            let cluster = cluster(1, &first, RelayMode::Hint, |config| {
                config.nats.url = Some(first.url().replace("127.0.0.1", host));
                config.nats.tls_ca = Some(files.file("ca.pem"));
            })
            .await;
            let client = cluster.client(0).await;
            create(&client, boundary("orders")).await;
            wait_for_hint(&first, &client).await;

            // A hint over the route shows that the first server knows the second, and so has announced it.
            let second = start(1).await;
            wait_for_hint(&second, &client).await;
            wait_for_hint(&first, &client).await;
            first.kill();
            wait_for_hint(&second, &client).await;
        }
    })
    .await;
}

/// The node accepted such a URL, sent no login, and reported an authorization violation for ever.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_relay_logs_in_with_the_password_or_the_token_of_its_url() {
    const SECRET: &str = "s3,cr/t@";
    let as_user: fn() -> ConnectOptions =
        || ConnectOptions::with_user_and_password("relay".into(), SECRET.into());
    let by_token: fn() -> ConnectOptions = || ConnectOptions::with_token(SECRET.into());
    each_server(async |program| {
        for (demand, name, login) in [("user: relay, password", "relay:", as_user), ("token", "", by_token)] {
            let config = format!("authorization {{ {demand}: {SECRET:?}, timeout: 30 }}");
            let server = NatsServer::secured(program, &config, login).await;
            let url = server.url().replace("://", &format!("://{name}s3%2Ccr%2Ft%40@"));
            let cluster =
                cluster(1, &server, RelayMode::Event, |config| config.nats.url = Some(url.clone())).await;
            let client = cluster.client(0).await;
            create(&client, boundary("orders")).await;
            save(&client, 0..3).await;
            wait_for_events(&server, 3).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_secret_of_a_login_is_never_printed() {
    let shell = Shell::new();
    let port = ReservedPort::new().unwrap();
    let url = format!("nats://relay:s3cret@127.0.0.1:{port}");
    let in_file = |value: &str| {
        format!("printf '[nats]\\nurl = {value}\\n' > nats.toml; tidemark server --config nats.toml")
    };
    let server = "tidemark server --engine memory --listen $HOST:7400";
    for (line, expected) in [
        (format!("tidemark server --print-config --nats-url {url}"), "nats://(redacted)@127.0.0.1"),
        (format!("tidemark server --print-config --json --nats-url {url}"), "nats://(redacted)@127.0.0.1"),
        (in_file(&url), "not valid TOML in line 2"),
        (in_file(&format!("[{url:?}]")), "nats.url"),
        (format!("{server} --nats-url {url}/path"), "server 1 of nats.url"),
        (
            format!(
                "{server} --log-level info,async_nats=trace --nats-url {url} 2> log &
                until grep -q 'connection attempt failed' log; do sleep 0.05; done; kill $!; wait; cat log"
            ),
            "attempting connection",
        ),
    ] {
        let (_, printed) = shell.run(&line).await;
        assert!(printed.contains(expected) && !printed.contains("s3cret"), "{line}: {printed}");
    }
}

/// NATS announces the limit of an account only after the login. The relay overlooked it, and was disconnected at each attempt.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_event_above_the_limit_of_the_account_is_relayed_in_part() {
    each_server(async |program| {
        let config = "accounts { shop { jetstream: enabled, limits { max_payload: 64KB }, users: [{ user: relay }] } }\nno_auth_user: relay";
        let server = NatsServer::with_config(program, config).await;
        let cluster = cluster(1, &server, RelayMode::Event, |_| {}).await;
        let client = cluster.client(0).await;
        create(&client, boundary("orders")).await;
        let large = EventToSave::new("Order.Placed", format!(r#"{{"text":"{}"}}"#, "x".repeat(100_000)));
        client.save(SaveRequest::new("orders").event(large.event_id("0").metadata(r#"{"by":"test"}"#))).await.unwrap();
        save(&client, 1..3).await;
        wait_for_events(&server, 3).await;
    })
    .await;
}
