//! Real flights on three nodes in this process, one of which stops while the deadlines run.

#[path = "../../test_cluster.rs"]
mod test_cluster;

use std::{collections::BTreeSet, path::Path, time::Duration};

use tidemark_example_deadlines::{ANSWERS, Plan, SCHEDULED, audit, open, read_log, replay, wait};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exactly_the_flights_without_departure_are_overdue_when_a_node_stops_meanwhile() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (mut nodes, client) = test_cluster::start(dir.path()).await;
    // Far longer than it takes to replay so few events.
    let plan = Plan { boundary: "flights".to_owned(), window: Duration::from_secs(20) };
    let flights = Path::new(env!("CARGO_MANIFEST_DIR")).join("../flights/flights.ndjson.gz");
    let events = read_log(&flights, 3_000).expect("the flights are part of the repository");
    open(&client, &plan).await.expect("the boundary is created");
    let deadlines = replay(&client, &plan, &events).await.expect("the flights are replayed");
    let leader = client.cluster_info().await.expect("a node answers").leader_id;
    nodes.remove(usize::try_from(leader).expect("few nodes") - 1).shutdown().await;
    wait(&client, &plan).await.expect("the other nodes go on");
    let report = audit(&client, &plan, &deadlines).await.expect("the flights are read");
    assert!(report.holds(), "{report}");
    // Compute the expected result from the file, independently of the cluster.
    let of = |types: &[&str]| -> BTreeSet<&str> {
        let events = events.iter().filter(|event| types.contains(&event.event_type.as_str()));
        events.map(|event| event.flight()).collect()
    };
    let (scheduled, answered) = (of(&[SCHEDULED]), of(&ANSWERS));
    assert_eq!(report.flights, scheduled.len());
    assert_eq!(report.overdue, scheduled.difference(&answered).count());
    assert!(report.overdue > 300, "{report}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_program_replays_and_audits() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (nodes, _) = test_cluster::start(dir.path()).await;
    // The first events only schedule flights, so the length of the window cannot change the result.
    let flags = ["--events=10", "--window=1"];
    let printed = test_cluster::run(env!("CARGO_BIN_EXE_tidemark-example-deadlines"), &nodes[0], &flags);
    assert!(printed.contains("10 flights, 10 of them overdue"), "{printed}");
}
