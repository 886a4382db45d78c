//! Scenarios in which clients wait for a lost leader: one that is cut off from its followers, and one whose disk is
//! full.

pub mod failover;

use std::time::Duration;

use futures::future::{join_all, try_join_all};
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{ApiError, v1};
use tokio::time::Instant;

use super::{
    cluster::{Cluster, NODES},
    run::{BOUNDARY, Failure, converge, create_boundary, in_simulated_time, profile},
    trace::{Trace, What},
};

/// What clients got while the leader was cut off from all others, and when after that.
#[derive(Debug)]
pub struct Alone {
    /// Clients of the other nodes, which forwarded their saves to that leader.
    pub sent_on: Vec<(Result<v1::WriteResult, ApiError>, Duration)>,
    /// The client that asked before the leader noticed.
    pub first: (Result<v1::WriteResult, ApiError>, Duration),
    /// The client that asked afterwards.
    pub second: (Result<v1::WriteResult, ApiError>, Duration),
    /// The client that kept asking after the network was repaired, and when it got an answer other than "no quorum".
    pub last: (Result<v1::WriteResult, ApiError>, Duration),
}

/// Much longer than a client should have to wait.
const PATIENCE: Duration = Duration::from_secs(30);

/// More than fit into the entries that may be on their way together, so that some always wait.
const SAVERS: usize = 256;

/// Between two requests of a client that was sent away.
const ASKS_AGAIN: Duration = Duration::from_millis(50);

/// Cuts the leader off, and lets clients save at it and at the others.
///
/// # Errors
///
/// [`Failure`].
pub fn leader_alone(seed: u64) -> Result<Alone, Failure> {
    in_simulated_time(seed, cut_off(seed))
}

/// Fills the disk of the leader while clients save there, and says how long it took after its log had failed until another node
/// took a save.
///
/// # Errors
///
/// [`Failure`].
pub fn leader_full(seed: u64) -> Result<Duration, Failure> {
    in_simulated_time(seed, fill(seed))
}

/// Kills the leader, opens a consumer at each other node at once, and gives their first responses.
///
/// # Errors
///
/// [`Failure`].
pub fn consumers_after_kill(
    seed: u64,
) -> Result<Vec<Option<Result<v1::ConsumeResponse, ApiError>>>, Failure> {
    in_simulated_time(seed, async {
        let (cluster, leader) = begin(seed).await?;
        cluster.nodes[&leader].crash(super::node::Crash::Kill);
        let open = v1::ConsumeOpen {
            boundary: BOUNDARY.to_owned(),
            group: "billing".to_owned(),
            create: Some(v1::GroupDefinition { name: "billing".to_owned(), ..Default::default() }),
            ..Default::default()
        };
        let first = async |node| {
            crate::workloads::Nodes::consume(&cluster, node, open.clone())?.responses.recv().await
        };
        Ok(join_all((1..=NODES).filter(|node| *node != leader).map(first)).await)
    })
}

/// A cluster in which nothing is wrong, and its leader.
pub(super) async fn begin(seed: u64) -> Result<(Cluster, u64), Failure> {
    begin_with(NODES, seed).await
}

pub(super) async fn begin_with(nodes: u64, seed: u64) -> Result<(Cluster, u64), Failure> {
    let mut random = SmallRng::seed_from_u64(seed);
    let cluster = Cluster::new(nodes, random.random(), &profile(&mut random), &Trace::begin());
    cluster.start_all();
    create_boundary(&cluster, BOUNDARY, 1).await?;
    converge(&cluster).await?;
    let leader = cluster.leader().ok_or_else(|| Failure::NotConverged("there is no leader".to_owned()))?;
    Ok((cluster, leader))
}

async fn cut_off(seed: u64) -> Result<Alone, Failure> {
    let (cluster, leader) = begin(seed).await?;
    cluster.trace.note(What::Fault(format!("leader {leader} is cut off")));
    let others = || (1..=NODES).filter(|node| *node != leader);
    // Each has a stream to the leader by then.
    try_join_all(others().map(|other| save(&cluster, other, format!("before, at {other}")))).await?;
    cluster.network.cut(others().flat_map(|other| [(leader, other), (other, leader)]));
    let (first, sent_on) = tokio::try_join!(
        save(&cluster, leader, "first"),
        try_join_all(others().map(|other| save(&cluster, other, format!("sent on by {other}"))))
    )?;
    let second = save(&cluster, leader, "second").await?;
    cluster.network.heal();
    let healed = Instant::now();
    let last = loop {
        match save(&cluster, leader, "last").await?.0 {
            Err(ApiError::NoQuorum) if healed.elapsed() < PATIENCE => tokio::time::sleep(ASKS_AGAIN).await,
            answer => break answer,
        }
    };
    Ok(Alone { sent_on, first, second, last: (last, healed.elapsed()) })
}

async fn fill(seed: u64) -> Result<Duration, Failure> {
    let (cluster, leader) = begin(seed).await?;
    cluster.trace.note(What::Fault(format!("the disk of leader {leader} is full")));
    cluster.nodes[&leader].fill_disk();
    // Each goes on until the node does not answer any more, or sends it away.
    join_all((0..SAVERS).map(async |saver| {
        let mut number = 0;
        while let Ok((Ok(_), _)) = save(&cluster, leader, format!("{saver}-{number}")).await {
            number += 1;
        }
    }))
    .await;
    let failed = Instant::now();
    while save(&cluster, leader % NODES + 1, "elsewhere").await?.0.is_err() {
        tokio::time::sleep(ASKS_AGAIN).await;
    }
    Ok(failed.elapsed())
}

/// Saves an event, and gives the answer with how long it took.
pub(super) async fn save(
    cluster: &Cluster,
    node: u64,
    event_id: impl Into<String>,
) -> Result<(Result<v1::WriteResult, ApiError>, Duration), Failure> {
    let event = v1::EventToSave {
        event_id: event_id.into(),
        event_type: "Asked".to_owned(),
        data: "{}".into(),
        ..v1::EventToSave::default()
    };
    let request = v1::SaveEventsRequest {
        boundary: BOUNDARY.to_owned(),
        events: vec![event],
        ..v1::SaveEventsRequest::default()
    };
    let (asked, deadline) = (Instant::now(), Instant::now() + PATIENCE);
    let answer =
        cluster.call(node, deadline, move |api| async move { api.save_events(request, deadline).await });
    let answer = answer.await.map_err(|_| Failure::NotConverged(format!("node {node} does not answer")))?;
    Ok((answer, asked.elapsed()))
}
