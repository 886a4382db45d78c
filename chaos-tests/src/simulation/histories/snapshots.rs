//! Makes a member need a snapshot. While that arrives, an index may be on its way out, jobs may be slow, and the leader may change.

use std::time::Duration;

use rand::{RngExt, rngs::SmallRng};
use serde_json::json;
use tidemark_proto::v1;
use tidemark_state_machine::index::orphans::Orphans;
use tidemark_storage::{Direction, tables};
use tokio::time::{Instant, sleep};

use super::site::SEGMENT_BYTES;
use crate::{
    invariants::Violation,
    simulation::{
        Failure,
        cluster::Cluster,
        executor::JobDelays,
        node::{Crash, Running},
        run::{self, BOUNDARY},
    },
    workloads::{ATTEMPT, Nodes},
};

/// The two nodes that have checkpoints, so one sends files to the other.
const WITH_FILES: [u64; 2] = [1, 2];

const INDEX: &str = "leaving";

/// Together they have enough entries for a removal of many steps.
const EVENTS: u32 = 40;
const VALUES_PER_EVENT: u32 = 60;

/// The longest waits of a step of a removal that goes on, and of one that is stalled.
const STEP_MAX: Duration = Duration::from_millis(20);
const STALL_MAX: Duration = Duration::from_secs(10);

const PATIENCE: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// What happens beside the snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Beside {
    Nothing,
    IndexIsDropped,
    BoundaryIsDeleted,
    LeaderChanges,
}

/// Returns whether a member has installed a snapshot. The cluster must be calm.
pub(super) async fn send(cluster: &Cluster, random: &mut SmallRng) -> Result<bool, Failure> {
    let all = [Beside::Nothing, Beside::IndexIsDropped, Beside::BoundaryIsDeleted, Beside::LeaderChanges];
    let beside = all[random.random_range(0..all.len())];
    run::create_boundary(cluster, BOUNDARY, 1).await?;
    if beside != Beside::Nothing {
        lead(cluster, WITH_FILES[0]).await;
    }
    let Some(leader) = cluster.leader() else { return Ok(false) };
    let follower = leader % cluster.count() + 1;
    let removes = matches!(beside, Beside::IndexIsDropped | Beside::BoundaryIsDeleted);
    if removes {
        let boundary = format!("leaving_{}", random.random::<u32>());
        fill_index(cluster, leader, &boundary).await?;
        remove_in_part(cluster, (leader, follower), boundary, beside).await;
    }

    let installed =
        || cluster.nodes[&follower].running().map_or(0, |node| node.raft.activity().snapshots_received());
    let installed_before = if removes { installed() } else { 0 };
    let reached = cluster.nodes[&follower].running().map_or(0, |node| node.raft.status().last_log_index);
    if removes {
        // It keeps running, and so remembers how far its removal has come.
        let others = cluster.nodes.keys().copied().filter(|other| *other != follower);
        cluster.network.cut(Vec::from_iter(others.flat_map(|other| [(follower, other), (other, follower)])));
    } else {
        cluster.nodes[&follower].crash(Crash::PowerLoss);
    }
    purge_logs(cluster, (leader, follower), reached + 1).await;
    cluster.network.heal();
    cluster.start_all();
    wait_until(|| cluster.nodes[&follower].running().is_some()).await;
    if beside == Beside::LeaderChanges {
        change_leader_in_transfer(cluster, follower).await;
    }
    if removes {
        sleep(STALL_MAX).await;
    }
    cluster.repair_disks();
    run::converge(cluster).await?;
    check_no_orphans(cluster)?;
    Ok(installed() > installed_before)
}

/// No member has entries of an index that it has finished removing.
pub(super) fn check_no_orphans(cluster: &Cluster) -> Result<(), Failure> {
    for (node, running) in cluster.running() {
        let view = running.raft.database().snapshot().expect("the disks are repaired");
        let count = Orphans::find(&*view).expect("its rows are intact").count();
        if count > 0 {
            let evidence = format!("node {node} has entries of {count} indexes that no longer exist");
            return Err(Failure::Violated(vec![Violation { invariant: "no_orphans", evidence }]));
        }
    }
    Ok(())
}

/// The stream of the first leader ends while a job of it waits. The second one has rows, and the first one then sends files again.
async fn change_leader_in_transfer(cluster: &Cluster, follower: u64) {
    delay(cluster, follower, Duration::ZERO, Duration::from_secs(4));
    let receives = || {
        cluster.nodes[&follower].running().is_some_and(|node| !node.raft.operations().running().is_empty())
    };
    wait_until(receives).await;
    sleep(Duration::from_millis(50)).await;
    lead(cluster, cluster.count()).await;
    lead(cluster, WITH_FILES[0]).await;
    delay(cluster, follower, Duration::ZERO, Duration::from_millis(20));
    sleep(Duration::from_secs(4)).await;
}

fn delay(cluster: &Cluster, node: u64, blocking: Duration, background: Duration) {
    let delays = JobDelays { blocking, background, until: Instant::now() + PATIENCE };
    cluster.nodes[&node].running().inspect(|running| running.executor.delay_jobs(Some(delays)));
}

/// The leader stays if the hand-over fails.
async fn lead(cluster: &Cluster, node: u64) {
    let Some(leader) = cluster.leader().filter(|leader| *leader != node) else { return };
    let Some(Running { raft, .. }) = cluster.nodes[&leader].running() else { return };
    let deadline = Instant::now() + ATTEMPT;
    _ = cluster.call(leader, deadline, move |_| async move { raft.hand_over(node, deadline).await }).await;
}

async fn fill_index(cluster: &Cluster, node: u64, boundary: &str) -> Result<(), Failure> {
    run::create_boundary(cluster, boundary, 1).await?;
    let fields = vec![v1::IndexField { json_key: "values".to_owned(), ..Default::default() }];
    let definition = Some(v1::IndexDefinition { name: INDEX.to_owned(), fields, ..Default::default() });
    let create = v1::CreateIndexRequest { boundary: boundary.to_owned(), definition };
    let deadline = Instant::now() + ATTEMPT;
    _ = cluster
        .call(node, deadline, move |api| async move { api.create_index(create, deadline).await })
        .await;
    for first in (0..EVENTS).map(|event| event * VALUES_PER_EVENT) {
        let data = json!({"values": Vec::from_iter(first..first + VALUES_PER_EVENT)}).to_string();
        save(cluster, node, boundary, data, None).await;
    }
    run::converge(cluster).await
}

/// Begins a removal, and stalls it at an early place on the leader and at a later one on the follower. Each step of a removal is a
/// job, and few other jobs begin in the short time in which they are stalled.
async fn remove_in_part(cluster: &Cluster, (leader, follower): (u64, u64), boundary: String, how: Beside) {
    let entries = |node: u64| cluster.nodes[&node].running().map_or(0, |running| index_entries(&running));
    let all = entries(leader);
    let stall_after = async |node: u64, removed: usize| {
        delay(cluster, node, STEP_MAX, Duration::ZERO);
        wait_until(|| entries(node) + removed <= all).await;
        let delays = JobDelays {
            blocking: STALL_MAX,
            background: Duration::ZERO,
            until: Instant::now() + 2 * STEP_MAX,
        };
        cluster.nodes[&node].running().inspect(|running| running.executor.delay_jobs(Some(delays)));
    };
    let half = (EVENTS * VALUES_PER_EVENT / 2) as usize;
    tokio::join!(biased; stall_after(leader, 1), stall_after(follower, half), remove(cluster, leader, boundary, how));
}

fn index_entries(running: &Running) -> usize {
    let view = running.raft.database().snapshot().expect("its disk is sound");
    view.rows(&tables::table_range(tables::INDEX_ENTRIES), Direction::Ascending)
        .expect("its disk is sound")
        .count()
}

async fn remove(cluster: &Cluster, node: u64, boundary: String, how: Beside) {
    let deadline = Instant::now() + PATIENCE;
    let removal = cluster.call(node, deadline, move |api| async move {
        if how == Beside::IndexIsDropped {
            api.drop_index(v1::DropIndexRequest { boundary, name: INDEX.to_owned() }, deadline)
                .await
                .map(drop)
        } else {
            let request = v1::DeleteBoundaryRequest { name: boundary };
            api.delete_boundary(request, deadline).await.map(drop)
        }
    });
    _ = removal.await;
}

/// Appends to another boundary until no running node but the follower has the entry `index` in its log.
async fn purge_logs(cluster: &Cluster, (leader, follower): (u64, u64), index: u64) {
    let data = json!({"filler": "x".repeat(SEGMENT_BYTES as usize / 2)}).to_string();
    let has_it =
        |(id, node): &(u64, Running)| *id != follower && node.raft.log().purged_index() < Some(index);
    while cluster.running().iter().any(has_it) {
        save(cluster, leader, BOUNDARY, data.clone(), Some(1)).await;
        sleep(Duration::from_millis(150)).await;
    }
}

async fn save(cluster: &Cluster, node: u64, boundary: &str, data: String, ttl_ms: Option<u64>) {
    let events = vec![v1::EventToSave {
        event_type: "Filled".to_owned(),
        data: data.into(),
        ttl_ms,
        ..Default::default()
    }];
    let request = v1::SaveEventsRequest { boundary: boundary.to_owned(), events, ..Default::default() };
    _ = cluster.ask(node, request, Instant::now() + ATTEMPT).await;
}

async fn wait_until(holds: impl Fn() -> bool) {
    let give_up = Instant::now() + PATIENCE;
    while !holds() && Instant::now() < give_up {
        sleep(POLL_INTERVAL).await;
    }
}
