//! What a new user types and reads first.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_needs_no_flag_and_a_misspelt_boundary_gets_the_nearest_name() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    shell.append(STOCK).await;
    let ok = async |line: &str| shell.ok(&line.split(' ').collect::<Vec<_>>(), "").await;
    let fails = async |line: &str| shell.fails(&line.split(' ').collect::<Vec<_>>(), STOCK).await;
    assert_eq!(labels(&ok("read shop sku=s-1").await), ["e1", "e2", "e4"]);
    assert_eq!(labels(&ok("read shop sku=s-1 --latest").await), ["e4"]);
    assert_eq!(labels(&ok("subscribe shop sku=s-1 --all --until-caught-up").await), ["e1", "e2", "e4"]);
    assert_eq!(ok("explain shop sku=s-1").await, ok("explain shop --query sku=s-1").await);
    for line in ["read shop a=1 --query a=2", "read shop --latest", "explain shop"] {
        assert_eq!(fails(line).await.0, Some(2), "{line}");
    }
    for line in
        ["read shpo", "put shops T", "append sho", "boundary show SHOP", "group list shopp", "export shops"]
    {
        let (code, message) = fails(line).await;
        assert!(code == Some(1) && message.contains("did you mean shop?"), "{line}: {message}");
    }
    let (_, message) = fails("read flights").await;
    assert!(message.ends_with("create it first; run: tidemark boundary create flights"), "{message}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_benchmark_goes_to_the_cluster_of_its_flag_and_names_a_flag_that_it_ignores() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let line =
        ["bench", "--url", &shell.url, "--secure", "--clients=1", "--rate=20", "--warm-up=0", "--seconds=1"];
    let warned = text(&shell.run(&line, "").await.stderr);
    assert!(warned.contains("--secure is ignored"), "{warned}");
    crate::support::wait_until("it has appended", async || shell.ok(&["count", "bench"], "").await != "0")
        .await;
}

/// The log had the debug output of a lease and of a member, and warned of the lease that the node itself gave back.
#[tokio::test]
async fn the_log_of_a_first_start_and_a_clean_stop_has_words_and_no_warning_of_a_lease() {
    let shell = crate::support::shell::Shell::new();
    let mut server = shell.server("");
    shell.logs("taking over a duty lease=boundary-provisioning").await;
    shell.ok(&format!("kill {}", server.id().unwrap())).await;
    assert!(server.wait().await.unwrap().success());
    let log = shell.read("log");
    assert!(!log.contains(" { ") && !log.contains("\\x"), "{log}");
    assert!(!log.lines().any(|line| line.contains("WARN") && line.contains("lease")), "{log}");
}
