//! Follows openraft's metrics and says who leads and whether this member had to stop.

use std::{sync::Arc, time::Duration};

use openraft::{AsyncRuntime, ServerState, async_runtime::watch::WatchReceiver};
use tokio::sync::watch;

use super::Raft;
use crate::{
    catch_up::CatchUps, counters::RaftCounters, environment::Environment, error::StartError,
    handle::Leadership, machine::Replica, progress::Progress, stores::Stores, types::NodeId,
};

pub(super) fn watch_leadership<RT: AsyncRuntime>(
    environment: &Environment,
    own_id: NodeId,
    raft: &Raft<RT>,
    mut progress: watch::Receiver<Progress>,
    mut fault: watch::Receiver<Option<String>>,
    mut is_withdrawn: watch::Receiver<bool>,
) -> watch::Receiver<Leadership> {
    let mut server = raft.server_metrics();
    let (sender, receiver) = watch::channel(Leadership::Unknown);
    environment.executor.spawn(Box::pin(async move {
        loop {
            let metrics = server.borrow_watched().clone();
            let leadership = if *is_withdrawn.borrow_and_update() {
                Leadership::Unknown
            } else if metrics.state == ServerState::Leader && metrics.vote.is_committed() {
                let term = metrics.vote.leader_id().term;
                let applied = progress.borrow_and_update().log_id;
                match applied {
                    Some(log_id) if log_id.committed_leader_id().term == term => Leadership::Ready { term },
                    _ => Leadership::Preparing,
                }
            } else {
                match metrics.current_leader {
                    Some(leader) if leader != own_id => Leadership::Following { leader },
                    _ => Leadership::Unknown,
                }
            };
            sender.send_if_modified(|current| {
                let changed = *current != leadership;
                *current = leadership;
                changed
            });
            let goes_on = tokio::select! {
                changed = server.changed() => changed.is_ok(),
                changed = progress.changed(), if leadership == Leadership::Preparing => changed.is_ok(),
                changed = is_withdrawn.changed() => changed.is_ok(),
                // Consensus does not say that it leads no more when it ends.
                _ = fault.wait_for(Option::is_some) => false,
            };
            if !goes_on {
                sender.send_replace(Leadership::Unknown);
                return;
            }
        }
    }));
    receiver
}

/// Whether this member has a vote, as far as it has heard.
pub(super) fn watch_vote<RT: AsyncRuntime>(
    environment: &Environment,
    own_id: NodeId,
    raft: &Raft<RT>,
) -> watch::Receiver<bool> {
    let mut server = raft.server_metrics();
    let (sender, receiver) = watch::channel(false);
    environment.executor.spawn(Box::pin(async move {
        loop {
            let has_vote = {
                let metrics = server.borrow_watched();
                metrics.membership_config.membership().voter_ids().any(|voter| voter == own_id)
            };
            sender.send_if_modified(|known| std::mem::replace(known, has_vote) != has_vote);
            if server.changed().await.is_err() {
                return;
            }
        }
    }));
    receiver
}

/// Counts by terms, because a quick candidacy may be over before it is seen here.
pub(super) fn count_elections<RT: AsyncRuntime>(
    environment: &Environment,
    own_id: NodeId,
    raft: &Raft<RT>,
    activity: Arc<RaftCounters>,
) {
    let mut server = raft.server_metrics();
    environment.executor.spawn(Box::pin(async move {
        // What a restarted member remembers happened before.
        let mut stood_in = server.borrow_watched().vote.leader_id().term;
        let mut led_in = None;
        loop {
            {
                let metrics = server.borrow_watched();
                let candidate = metrics.vote.leader_id();
                if candidate.voted_for == own_id && candidate.term > stood_in {
                    stood_in = candidate.term;
                    activity.stood_for_election();
                }
                if metrics.current_leader.is_some() && led_in != Some(candidate.term) {
                    led_in = Some(candidate.term);
                    activity.leader_changed();
                }
            }
            if server.changed().await.is_err() {
                return;
            }
        }
    }));
}

/// Time between two checks for a fault. The metrics change with every entry, and callers that wait for entries get
/// a fault of consensus anyway.
const FAULT_POLL: Duration = Duration::from_millis(20);

pub(super) fn watch_fault<RT: AsyncRuntime>(
    environment: &Environment,
    raft: &Raft<RT>,
    replica: &Arc<Replica>,
    stores: &Stores,
) -> watch::Receiver<Option<String>> {
    let (sender, receiver) = watch::channel(None);
    let mut metrics = raft.metrics();
    let mut damage = replica.databases.fault();
    let (replica, stores) = (Arc::clone(replica), stores.clone());
    environment.executor.spawn(Box::pin(async move {
        loop {
            let fault = match &metrics.borrow_watched().running_state {
                Ok(()) | Err(openraft::errors::Fatal::Stopped) => None,
                // Our own message is more precise than openraft's version of it.
                Err(fatal) => Some(replica.fault().unwrap_or_else(|| fatal.to_string())),
            };
            if fault.is_some() {
                sender.send_replace(fault);
                return;
            }
            let changed = async {
                tokio::time::sleep(FAULT_POLL).await;
                metrics.changed().await
            };
            tokio::select! {
                changed = changed => if changed.is_err() { return },
                fault = replica.log.fault() => {
                    sender.send_replace(Some(fault.to_string()));
                    return;
                }
                // A read, a check or a snapshot for another member may have found it.
                found = damage.wait_for(Option::is_some) => {
                    if let Ok(found) = found {
                        sender.send_replace(found.clone());
                    }
                    return;
                }
                why = stores.disowned() => {
                    sender.send_replace(Some(why));
                    return;
                }
            }
        }
    }));
    receiver
}

/// Takes over which store each member has, now and whenever the membership changes. Changes also tell who is a learner.
pub(super) async fn watch_members<RT: AsyncRuntime>(
    environment: &Environment,
    raft: &Raft<RT>,
    stores: &Stores,
    catch_ups: Arc<CatchUps>,
) -> Result<(), StartError> {
    let membership = raft.with_raft_state(|state| state.membership_state.effective().membership().clone());
    stores.learn(&membership.await.map_err(|fatal| StartError::Consensus(fatal.to_string()))?);
    let (mut server, stores) = (raft.server_metrics(), stores.clone());
    environment.executor.spawn(Box::pin(async move {
        while server.changed().await.is_ok() {
            let newest = Arc::clone(&server.borrow_watched().membership_config);
            stores.learn(newest.membership());
            catch_ups.learn(newest.membership(), newest.log_id().map_or(0, |log_id| log_id.index));
        }
    }));
    Ok(())
}
