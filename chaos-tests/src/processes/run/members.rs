//! Members that come and go while clients work: a node joins and another one leaves, in either order, with time in between.

use std::{collections::VecDeque, time::Duration};

use tidemark_client::{Client, v1};
use tidemark_local_cluster::{Cluster, Host};
use tidemark_proto::v1::change_members_request::Change;
use tokio::time::{Instant, sleep, timeout_at};

use super::hosts::Hosts;
use crate::processes::{Error, nodes::Processes};

/// Between two requests of the same change.
const ASK_AGAIN: Duration = Duration::from_millis(100);

/// How long clients still send requests to a removed node.
const LINGERS: Duration = Duration::from_millis(500);

/// What is still to be done until there are as many voters as before.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Replacement(VecDeque<Step>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// A new node is started.
    Join,
    /// It gets its vote.
    Vote(u64),
    /// This node is removed.
    Leave(u64),
}

impl Replacement {
    /// A new node joins, then `old` leaves.
    pub(super) fn join_first(old: u64) -> Self {
        Self([Step::Join, Step::Leave(old)].into())
    }

    /// `old` leaves, then a new node joins.
    pub(super) fn leave_first(old: u64) -> Self {
        Self([Step::Leave(old), Step::Join].into())
    }

    pub(super) fn is_done(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes the next step, and says what it was. Nothing: other faults stood in its way all the time until `give_up`.
    pub(super) async fn step(
        &mut self,
        client: &Client,
        cluster: &mut Cluster,
        processes: &Processes,
        hosts: Option<&mut Hosts>,
        give_up: Instant,
    ) -> Result<Option<String>, Error> {
        let Some(step) = self.0.front().copied() else { return Ok(None) };
        let (next, what) = match step {
            Step::Join => {
                let id = join(cluster, hosts)?;
                processes.join(id, cluster.client_address(id));
                (Some(Step::Vote(id)), format!("node {id} joins"))
            }
            Step::Vote(id) => match voter_at(client, cluster, id, give_up).await? {
                None => return Ok(None),
                Some(member_id) if member_id == id => (None, format!("node {id} votes")),
                // A leader had given the id away and was killed before it could say so. Here nodes are known by their ids, so
                // another one takes this one's place.
                Some(member_id) => {
                    let remove = Change::Remove(v1::RemoveMember { node_id: member_id });
                    if !change(client, remove, give_up).await {
                        return Ok(None);
                    }
                    processes.leave(id);
                    cluster.remove(id).await?;
                    cluster.skip_ids_to(member_id);
                    (Some(Step::Join), format!("node {id} has become member {member_id} and is removed"))
                }
            },
            Step::Leave(id) => {
                let remove = Change::Remove(v1::RemoveMember { node_id: id });
                if !change(client, remove, give_up).await {
                    return Ok(None);
                }
                sleep(LINGERS).await;
                processes.leave(id);
                cluster.remove(id).await?;
                (None, format!("node {id} is removed"))
            }
        };
        self.0.pop_front();
        next.into_iter().for_each(|next| self.0.push_front(next));
        Ok(Some(what))
    }
}

/// Makes a change, whatever else is broken, unless the time is over first. A repeated change does no harm.
pub(super) async fn change(client: &Client, change: Change, give_up: Instant) -> bool {
    while Instant::now() < give_up {
        if let Ok(Ok(_)) = timeout_at(give_up, client.change_members(change.clone())).await {
            return true;
        }
        sleep(ASK_AGAIN).await;
    }
    false
}

fn join(cluster: &mut Cluster, hosts: Option<&mut Hosts>) -> Result<u64, Error> {
    let id = cluster.add(Host::default())?;
    if let Some(hosts) = hosts {
        hosts.add(id)?;
        cluster.set_host(id, hosts.host(id));
    }
    cluster.start(id)?;
    Ok(id)
}

/// Waits until a node has its vote, and gives the id that it has as a member.
async fn voter_at(
    client: &Client,
    cluster: &mut Cluster,
    id: u64,
    give_up: Instant,
) -> Result<Option<u64>, Error> {
    let address = cluster.client_address(id);
    while Instant::now() < give_up {
        if cluster.ended(id)?.is_some() {
            // Which says why.
            cluster.wait_ready(id, Duration::ZERO).await?;
        }
        if let Ok(Ok(info)) = timeout_at(give_up, client.cluster_info()).await
            && let Some(member) = info
                .members
                .iter()
                .find(|member| member.voter && (member.node_id == id || member.client_address == address))
        {
            return Ok(Some(member.node_id));
        }
        sleep(ASK_AGAIN).await;
    }
    Ok(None)
}
