//! The ledger on three nodes in this process, one of which stops in the middle.

#[path = "../../test_cluster.rs"]
mod test_cluster;

use tidemark_example_ledger::{Plan, audit, open, transfer_all};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_audit_holds_when_a_node_stops_in_the_middle() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (mut nodes, client) = test_cluster::start(dir.path()).await;
    let plan = Plan { boundary: "ledger".to_owned(), accounts: 6, workers: 8, transfers: 150 };
    open(&client, &plan).await.expect("the accounts are opened");
    let first = transfer_all(&client, &plan).await.expect("transfers are made");
    let stopping = nodes.remove(0);
    let (second, ()) = tokio::join!(transfer_all(&client, &plan), stopping.shutdown());
    let second = second.expect("transfers go on without the node");
    let report = audit(&client, &plan).await.expect("the ledger is read");
    assert!(report.holds(), "{report}");
    assert_eq!(report.transfers, first.made + second.made);
    assert!(first.repeats + second.repeats > 0, "workers ran into each other");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_program_transfers_and_audits() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let (nodes, _) = test_cluster::start(dir.path()).await;
    let flags = ["--accounts=20", "--workers=16", "--transfers=40"];
    let printed = test_cluster::run(env!("CARGO_BIN_EXE_tidemark-example-ledger"), &nodes[0], &flags);
    assert!(printed.contains("transfers made") && printed.contains("money conserved"), "{printed}");
}
