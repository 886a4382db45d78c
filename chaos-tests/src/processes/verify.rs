//! Checks that every node holds every acknowledged event exactly once.

use std::time::Duration;

use futures::TryStreamExt;
use tidemark_client::{Client, Error, v1};
use tokio::time::{Instant, sleep};

use super::measure::probe;
use crate::{
    history::{self, FinalState, History},
    invariants,
};

/// Events of one page.
const PAGE_EVENTS: u32 = 5_000;

/// How long the replicas get to digest their state.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(60);

/// Between two comparisons.
const COMPARE_PAUSE: Duration = Duration::from_millis(100);

/// Compares all replicas. One that received a snapshot meanwhile has no digest of the entry that was asked for, but has one of a
/// later entry.
///
/// # Errors
///
/// When no node answers.
pub(super) async fn compare(
    client: &Client,
    timeout: Duration,
) -> Result<v1::CompareReplicasResponse, Error> {
    let give_up = Instant::now() + timeout;
    loop {
        let compared = client.compare_replicas(timeout).await?;
        let is_complete = compared.replicas.iter().all(|replica| replica.problem.is_empty());
        if is_complete || Instant::now() >= give_up {
            return Ok(compared);
        }
        sleep(COMPARE_PAUSE).await;
    }
}

/// Reads everything back from each node into `history` and judges it. Nothing may be under way meanwhile.
///
/// # Errors
///
/// When a node does not answer.
pub(super) async fn verify(
    client: &Client,
    nodes: &[(u64, String)],
    boundary: &str,
    history: &mut History,
) -> Result<Vec<String>, Error> {
    let compared = compare(client, COMPARE_TIMEOUT).await?;
    let mut problems = Vec::new();
    let mut finals = Vec::new();
    for (node, address) in nodes {
        let replica = compared.replicas.iter().find(|replica| replica.node_id == *node);
        let problem = replica.map_or("it was not compared", |replica| &replica.problem);
        if !problem.is_empty() {
            problems.push(format!("replicas_equal: node {node}: {problem}"));
        }
        let digest = replica.map(|replica| replica.digest.to_vec()).unwrap_or_default();
        finals.push(FinalState { node: *node, events: read_all(address, boundary).await?, digest });
    }
    if !compared.equal {
        problems.push("replicas_equal: the digests are not equal".to_owned());
    }
    history.finals = finals;
    problems.extend(invariants::violations(history).iter().map(ToString::to_string));
    Ok(problems)
}

async fn read_all(address: &str, boundary: &str) -> Result<Vec<history::SeenEvent>, Error> {
    let request = v1::GetEventsRequest {
        boundary: boundary.to_owned(),
        count: PAGE_EVENTS,
        ..v1::GetEventsRequest::default()
    };
    let events: Vec<v1::Event> = probe::client_of(address)?.read_all(request).try_collect().await?;
    Ok(history::seen(events))
}
