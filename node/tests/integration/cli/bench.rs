//! `bench` does the work that it reports.

use super::*;

async fn bench(shell: &Shell, flags: &str) -> Value {
    let arguments = format!("bench --nodes 0 --json --clients 4 --warm-up 0 {flags}");
    let report: Value =
        serde_json::from_str(&shell.ok(&arguments.split(' ').collect::<Vec<_>>(), "").await).expect("JSON");
    assert_eq!(report["errors"], 0, "{report}");
    report
}

async fn count(shell: &Shell, boundary: &str, query: &str) -> u64 {
    shell.ok(&["count", boundary, query], "").await.parse().expect("a number")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn saves_keep_to_their_rate_and_reach_all_boundaries_and_conflicts_save_nothing() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let report =
        bench(&shell, "--work contended --boundaries 3 --batch 2 --rate 40 --seconds 4 --ttl 1h").await;
    let [operations, conflicts] = ["operations", "conflicts"].map(|name| report[name].as_u64().unwrap());
    assert!(operations <= 161 && conflicts > 0, "{report}");
    let mut stored = 0;
    for boundary in ["bench_3_0", "bench_3_1", "bench_3_2"] {
        stored += count(&shell, boundary, "@type=BenchEvent").await;
        assert!(shell.ok(&["read", boundary, "--limit", "1"], "").await.contains("expires_at"));
    }
    // Each client may have had a save in flight at the end.
    assert!(
        (operations - conflicts..=operations - conflicts + 4).contains(&(stored / 2)),
        "{stored}: {report}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fill_is_written_once_and_updates_find_its_accounts() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    for work in ["update", "read"] {
        bench(&shell, &format!("--work {work} --boundaries 2 --fill 1 --seconds 1")).await;
    }
    assert_eq!(count(&shell, "bench_2_1", "@type=BenchHistory").await, 50_000);
    assert!(count(&shell, "bench_2_1", "@type=BenchEvent").await > 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_decision_saves_once() {
    let cluster = Cluster::start(1, |_| {}).await;
    let shell = Shell::new(&cluster).await;
    let decided = bench(&shell, "--work decide --seconds 2").await["operations"].as_u64().unwrap();
    assert!((decided..=decided + 4).contains(&count(&shell, "bench", "@type=BenchEvent").await));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_ends_with_its_input_if_it_is_told_to() {
    let cluster = Cluster::start(1, |_| {}).await;
    let arguments = ["bench", "--nodes=0", "--json", "--warm-up=60", "--seconds=3600", "--stop-with-stdin"];
    let ended = Shell::new(&cluster).await.run(&arguments, "").await;
    let report: Value = serde_json::from_slice(&ended.stdout).unwrap();
    assert!(report["seconds"].as_f64().unwrap() < 1.0 && report["operations"] == 0, "{report}");
    assert!(text(&ended.stderr).contains("no request was answered"));
}
