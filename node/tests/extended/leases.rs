//! Duties that one node has at a time: taken over when a node stops or is cut off, and listed.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use tidemark_proto::v1;
use tidemark_server::lease_holder::AcquireError;
use tidemark_state_machine::LeaseName;

use crate::support::{Cluster, wait_until};

async fn cluster() -> Cluster {
    Cluster::start(3, |config| {
        config.leases.duration_ms = 1_000;
        config.leases.renew_ms = 200;
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_has_a_lease_until_it_gives_it_back() {
    let cluster = cluster().await;
    cluster.leader().await;
    let holders: Vec<_> = cluster.nodes.iter().flatten().map(|node| node.leases().clone()).collect();
    let name = LeaseName::duty("sweep");
    let held = holders[0].acquire(name.clone()).await.expect("nobody has it");
    let refused = holders[1].acquire(name.clone()).await.expect_err("the first one has it");
    let AcquireError::Held { lease, remaining_ms } = refused else { panic!("{refused:?}") };
    assert_eq!((lease.holder, lease.epoch), (holders[0].holder(), held.epoch()));
    assert!(remaining_ms <= 1_000);
    let listed = cluster.client(2).await.list_leases().await.expect("listed");
    let found = listed.iter().find(|lease| lease.name == "sweep");
    let lease = found.unwrap_or_else(|| panic!("{listed:?}"));
    assert_eq!((lease.kind(), lease.name.as_str(), lease.node_id), (v1::LeaseKind::Duty, "sweep", 1));
    assert_eq!(lease.epoch, held.epoch().get());

    // It is renewed for longer than it runs.
    tokio::time::sleep(std::time::Duration::from_millis(1_500)).await;
    assert!(held.is_valid());
    assert!(holders[1].acquire(name.clone()).await.is_err());

    holders[0].release(&held).await;
    assert!(!held.is_valid());
    let next = holders[1].acquire(name).await.expect("it was given back");
    assert!(next.epoch() > held.epoch());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_duty_moves_on_when_its_node_stops() {
    let mut cluster = cluster().await;
    let running = Arc::new(AtomicU64::new(0));
    for node in cluster.nodes.iter().flatten() {
        let (running, own) = (Arc::clone(&running), node.leases().holder().node_id);
        node.leases().run_duty(LeaseName::duty("sweep"), move |held| {
            let running = Arc::clone(&running);
            Box::pin(async move {
                assert!(held.is_valid());
                running.store(own, Ordering::SeqCst);
                std::future::pending::<()>().await;
            })
        });
    }
    wait_until("a node has the duty", async || running.load(Ordering::SeqCst) != 0).await;
    let first = running.load(Ordering::SeqCst);
    cluster.stop_node(first as usize - 1).await;
    wait_until("another node has the duty", async || running.load(Ordering::SeqCst) != first).await;
}
