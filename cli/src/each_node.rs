//! Makes one call for each member, of which some may be down.

use std::collections::BTreeSet;

use futures::future::join_all;
use serde_json::{Value, json};
use tidemark_client::Error;
use tidemark_proto::v1::GetClusterInfoResponse;

use crate::output::warn;

/// The ids of all members. A node that has just joined may know only its own.
pub fn node_ids(info: &GetClusterInfoResponse) -> BTreeSet<u64> {
    info.members.iter().map(|member| member.node_id).chain([info.node_id]).collect()
}

/// The responses of nodes, and the errors of the others.
pub type Responses<T> = (Vec<(u64, T)>, Vec<(u64, Error)>);

/// Asks the nodes at the same time, and warns of those that fail. Fails only if all of them do.
pub async fn ask_each<T>(
    node_ids: &BTreeSet<u64>,
    ask: impl AsyncFn(u64) -> Result<T, Error>,
) -> Result<Responses<T>, Error> {
    let (mut answered, mut failed) = (Vec::new(), Vec::new());
    for (&node_id, response) in
        node_ids.iter().zip(join_all(node_ids.iter().map(|node_id| ask(*node_id))).await)
    {
        match response {
            Ok(response) => answered.push((node_id, response)),
            Err(error) => failed.push((node_id, error)),
        }
    }
    if answered.is_empty()
        && let Some((_, error)) = failed.pop()
    {
        return Err(error);
    }
    failed.iter().for_each(|(node_id, error)| warn(format!("node {node_id} is left out: {error}")));
    Ok((answered, failed))
}

/// The nodes that have failed, for programs.
pub fn unanswered_json(failed: &[(u64, Error)]) -> Value {
    failed.iter().map(|(node_id, error)| json!({"node_id": node_id, "problem": error.to_string()})).collect()
}
