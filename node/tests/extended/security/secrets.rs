//! No secret and no hash of one leaves a node, except in a backup that asks for them.

use std::{fs, path::Path};

use tidemark_local_cluster::{Cluster as Processes, ClusterOptions};
use tidemark_raft::backup::Reader;

use super::{commands::Shell, credentials::password, *};

/// The keys and values of a backup, one after the other.
fn rows(path: &Path) -> Vec<u8> {
    let (mut backup, mut all) =
        (Reader::open(fs::File::open(path).expect("a file")).expect("a backup"), Vec::new());
    while let Some(rows) = backup.next_rows().expect("it is intact") {
        all.extend(rows.into_iter().flat_map(|(key, value)| key.into_iter().chain(value)));
    }
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn logs_at_trace_metrics_errors_backups_and_the_catalog_have_no_secret() {
    let shell = Shell::new();
    let mut arguments: Vec<_> =
        ["--engine=sqlite", "--log-level=trace", "--metrics-listen=127.0.0.1:0"].map(str::to_owned).into();
    // Each heartbeat logs hundreds of lines at this level, which a debug build on a busy machine cannot keep up with.
    arguments.extend(
        ["--raft-heartbeat-ms=1000", "--raft-election-min-ms=6000", "--raft-election-max-ms=8000"]
            .map(str::to_owned),
    );
    arguments.extend(seeded_faults::wanted().map(|fault| format!("--fault={fault}")));
    let options = ClusterOptions {
        program: env!("CARGO_BIN_EXE_tidemark").into(),
        directory: shell.0.path().join("nodes"),
        nodes: 3,
        arguments,
    };
    let mut nodes = Processes::new(options).unwrap();
    let follower = 1 + nodes.start_all(PATIENCE).await.unwrap() % 3;
    let (address, root) = (nodes.client_address(follower), nodes.admin_token_file(follower));
    let admin = client(&address, Credentials::token_file(&root));
    create(&admin, boundary("orders")).await;
    admin.set_access(AccessMode::Enforced, AuditLevel::Use).await.unwrap();
    admin.put_user(user("anna", &["READ,APPEND:orders"])).await.unwrap();
    admin.set_password(password("anna", PASSWORD, "")).await.unwrap();
    let (token, session) = (
        admin.issue_token(token_of("anna")).await.unwrap().secret,
        admin.log_in("anna", PASSWORD).await.unwrap().secret,
    );
    let mut shown = vec![refusal(admin.log_in(PASSWORD, PASSWORD).await)];
    for secret in [&token, &session] {
        client(&address, Credentials::token(secret)).save(order()).await.unwrap();
        shown.push(refusal(client(&address, Credentials::token(secret)).list_users().await));
        shown.push(refusal(client(&address, Credentials::token(format!("{secret}0"))).ping("").await));
    }
    support::wait_until("the audit", async || {
        admin.get_events(support::everything("tidemark_audit")).await.unwrap().events.len() >= 3
    })
    .await;
    let reach = format!("--url {address} --token-file {}", root.display());
    for line in [
        "backup --to plain",
        "backup --to full --with-credentials",
        "export -b orders",
        "export -b tidemark_audit",
        "read tidemark_admin",
        "audit",
        "access status",
        "user list --json",
        "token list anna --json",
    ] {
        shown.push(shell.ok(&format!("{line} {reach}")));
    }
    let log = fs::read_to_string(nodes.log_path(follower)).unwrap();
    let metrics = log.split("serving metrics address=").nth(1).unwrap().split_whitespace().next().unwrap();
    let mut stream = tokio::net::TcpStream::connect(metrics).await.unwrap();
    tokio::io::AsyncWriteExt::write_all(&mut stream, b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();
    shown.push(String::new());
    tokio::io::AsyncReadExt::read_to_string(&mut stream, shown.last_mut().unwrap()).await.unwrap();
    assert!(shown.last().unwrap().contains("tidemark_logins_total{result=\"failed\"} 1"));

    let mut secrets: Vec<Vec<u8>> = vec![PASSWORD.into(), "$argon2id$".into()];
    for secret in [&token, &session, &fs::read_to_string(&root).unwrap()] {
        let secret = secret.trim().rsplit('_').next().unwrap();
        let hash = blake3::hash(secret.as_bytes());
        let debugged = format!("{:?}", bytes::Bytes::copy_from_slice(hash.as_bytes()));
        secrets.extend([
            secret.into(),
            hash.as_bytes().into(),
            hash.to_hex().as_str().into(),
            debugged[2..debugged.len() - 1].into(),
        ]);
    }
    nodes.kill_all().await.unwrap();
    let found =
        |bytes: &[u8]| secrets.iter().filter(|secret| memchr::memmem::find(bytes, secret).is_some()).count();
    for id in nodes.ids() {
        assert_eq!(found(&fs::read(nodes.log_path(id)).unwrap()), 0, "in the log of node {id}");
    }
    assert_eq!(found(shown.concat().as_bytes()), 0);
    assert_eq!(found(&rows(&shell.0.path().join("plain"))), 0, "in a plain backup");
    assert_eq!(found(&rows(&shell.0.path().join("full"))), 3, "the hashes of the password and of two tokens");

    for (backup, has_credentials) in [("plain", false), ("full", true)] {
        assert_eq!(shell.ok(&format!("verify {backup}")).contains("it has the hashes"), has_credentials);
        shell.ok(&format!("restore {backup} --data-dir {backup}-data --engine sqlite"));
        let restored =
            Cluster::start(1, |config| config.data_dir = shell.0.path().join(format!("{backup}-data"))).await;
        let admin = client(&restored.address(0), Credentials::token_file(admin_token(&restored, 0)));
        assert_eq!(admin.user("anna").await.unwrap().unwrap().has_password, has_credentials);
        assert_eq!(
            client(&restored.address(0), Credentials::token(&token)).save(order()).await.is_ok(),
            has_credentials
        );
        refusal(restored.client(0).await.save(order()).await);
    }
}
