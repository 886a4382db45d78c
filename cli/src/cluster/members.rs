//! `tidemark cluster add`, `promote`, `remove`, `replace` and `transfer`: change the members and the leader.

use std::time::Duration;

use clap::Args;
use indicatif::ProgressBar;
use serde_json::json;
use tidemark_client::Error;
use tidemark_proto::{
    ApiError,
    v1::{
        AddMember, GetClusterInfoResponse, MemberInfo, PromoteMember, RemoveMember, ReplaceMember,
        TransferLeadership, change_members_request::Change,
    },
};
use tokio::time::{Instant, sleep};

use super::verdict::LAG_ENTRIES;
use crate::{
    api::Api,
    exit::CliError,
    output::{Form, Output, grouped, waiting},
};

/// How often to ask for a member's progress.
const POLL: Duration = Duration::from_millis(200);

/// A node that has just joined hears of the members within this time, unless it gets a large snapshot first.
const HEARD_WITHIN: Duration = Duration::from_secs(30);

/// The node to add.
#[derive(Args, Debug)]
pub struct AddArgs {
    /// The address at which other nodes will reach the new node: its `peer_listen`.
    #[arg(value_name = "HOST:PORT")]
    peer_address: String,
    /// Keeps the node a learner, without a vote, until it is promoted.
    #[arg(long)]
    learner: bool,
}

/// The learner to promote.
#[derive(Args, Debug)]
pub struct PromoteArgs {
    /// Id of the learner.
    node_id: u64,
    /// How long to wait for the learner to catch up; 0 does not wait.
    #[arg(long, default_value_t = 600, value_name = "SECONDS")]
    wait: u64,
}

/// The member to remove.
#[derive(Args, Debug)]
pub struct RemoveArgs {
    /// Id of the member.
    node_id: u64,
}

/// A member that takes the place of another one.
#[derive(Args, Debug)]
pub struct ReplaceArgs {
    /// Id of the member to remove permanently.
    node_id: u64,
    /// Id of the node that votes in its place; it must have joined already.
    successor_id: u64,
    /// How long the successor may take to catch up.
    #[arg(long, default_value_t = 600, value_name = "SECONDS")]
    wait: u64,
}

/// The next leader.
#[derive(Args, Debug)]
pub struct TransferArgs {
    /// Id of the next leader [default: the voter with the most recent log].
    node_id: Option<u64>,
}

pub(super) async fn add(api: &dyn Api, args: AddArgs, output: Output) -> Result<(), CliError> {
    let AddArgs { peer_address, learner } = args;
    let add =
        AddMember { peer_address: peer_address.clone(), stays_learner: learner, ..AddMember::default() };
    let node_id = api.change_members(Change::Add(add)).await?.node_id;
    match output.form() {
        Form::Json => output.json(&json!({ "node_id": node_id, "peer_address": peer_address })),
        Form::Human => output.line(format!(
            "node {node_id} is expected at {peer_address}; start it there with an empty data directory:\n\
             tidemark server --peer-listen {peer_address} --join ADDRESS-OF-ANY-MEMBER"
        )),
    }
}

pub(super) async fn promote(api: &dyn Api, args: PromoteArgs, output: Output) -> Result<(), CliError> {
    let node_id = args.node_id;
    api.change_members(Change::Promote(PromoteMember { node_id })).await?;
    let mut votes = false;
    if args.wait > 0 {
        until(api, node_id, args.wait, |member| member.voter).await?;
        votes = true;
    }
    match output.form() {
        Form::Json => output.json(&json!({ "node_id": node_id, "voter": votes })),
        Form::Human if votes => output.line(format!("node {node_id} votes")),
        Form::Human => output.line(format!("node {node_id} votes as soon as it has caught up")),
    }
}

pub(super) async fn remove(api: &dyn Api, args: &RemoveArgs, output: Output) -> Result<(), CliError> {
    let node_id = args.node_id;
    let advice = disposal(api, node_id).await?;
    api.change_members(Change::Remove(RemoveMember { node_id })).await?;
    gone(node_id, None, &advice, output)
}

pub(super) async fn replace(api: &dyn Api, args: &ReplaceArgs, output: Output) -> Result<(), CliError> {
    let ReplaceArgs { node_id, successor_id, wait } = *args;
    let advice = disposal(api, node_id).await?;
    let has_caught_up = |member: &MemberInfo| {
        member.reachable && member.lag_entries <= LAG_ENTRIES && member.indexed_percent.is_none()
    };
    until(api, successor_id, wait, has_caught_up).await?;
    api.change_members(Change::Replace(ReplaceMember { node_id, successor_id })).await?;
    gone(node_id, Some(successor_id), &advice, output)
}

pub(super) async fn transfer(api: &dyn Api, args: &TransferArgs, output: Output) -> Result<(), CliError> {
    let transfer = TransferLeadership { node_id: args.node_id.unwrap_or(0) };
    let leader_id = api.change_members(Change::Transfer(transfer)).await?.node_id;
    match output.form() {
        Form::Json => output.json(&json!({ "leader_id": leader_id })),
        Form::Human => output.line(format!("node {leader_id} leads")),
    }
}

fn gone(node_id: u64, successor_id: Option<u64>, advice: &str, output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        return output.json(&json!({ "removed": node_id, "successor_id": successor_id }));
    }
    let instead = successor_id.map(|successor| format!(", and node {successor} has its place"));
    output.line(format!("node {node_id} is no longer a member{}; {advice}", instead.unwrap_or_default()))
}

/// What to do with the machine of a member that leaves. After a rejoin, its data directory belongs to another member.
async fn disposal(api: &dyn Api, node_id: u64) -> Result<String, CliError> {
    let members = members_known_to(async || api.cluster_info().await).await?;
    let address = &find(&members, node_id)?.peer_address;
    Ok(match members.iter().find(|other| other.node_id != node_id && other.peer_address == *address) {
        Some(other) => {
            format!("node {} has the same address, so keep the data directory there", other.node_id)
        }
        None => "stop it and delete its data directory".to_owned(),
    })
}

async fn member(api: &dyn Api, node_id: u64) -> Result<MemberInfo, CliError> {
    find(&members_known_to(async || api.cluster_info().await).await?, node_id).cloned()
}

fn find(members: &[MemberInfo], node_id: u64) -> Result<&MemberInfo, CliError> {
    let found = members.iter().find(|member| member.node_id == node_id);
    found.ok_or_else(|| CliError::Client(ApiError::NotFound { what: format!("node {node_id}") }.into()))
}

/// Returns all members once the node that answers lists itself; before that it does not know the others either.
async fn members_known_to(
    node: impl AsyncFn() -> Result<GetClusterInfoResponse, Error>,
) -> Result<Vec<MemberInfo>, Error> {
    let give_up = Instant::now() + HEARD_WITHIN;
    loop {
        let info = node().await?;
        if info.members.iter().any(|member| member.node_id == info.node_id) || Instant::now() >= give_up {
            return Ok(info.members);
        }
        sleep(POLL).await;
    }
}

/// Waits for a member, and shows how far it is.
async fn until(
    api: &dyn Api,
    node_id: u64,
    seconds: u64,
    is_there: impl Fn(&MemberInfo) -> bool,
) -> Result<(), CliError> {
    let give_up = Instant::now() + Duration::from_secs(seconds);
    let progress = waiting("asking the cluster");
    let waited = async {
        loop {
            let member = member(api, node_id).await?;
            if is_there(&member) {
                return Ok(());
            }
            if Instant::now() >= give_up {
                return Err(CliError::TimedOut { what: "the node's catch-up", seconds });
            }
            tell(&progress, &member);
            sleep(POLL).await;
        }
    };
    let waited = waited.await;
    progress.finish_and_clear();
    waited
}

fn tell(progress: &ProgressBar, member: &MemberInfo) {
    let node_id = member.node_id;
    progress.set_message(if let Some(running) = tidemark_proto::text::operations::of_member(member).last() {
        running
    } else if let Some(percent) = member.indexed_percent.filter(|_| member.lag_entries <= LAG_ENTRIES) {
        format!("node {node_id} builds its indexes ({percent}%)")
    } else if member.reachable {
        format!("node {node_id} lags by {} entries", grouped(member.lag_entries))
    } else {
        format!("node {node_id} does not respond yet: {}", member.problem)
    });
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    fn heard_of(node_ids: &[u64]) -> GetClusterInfoResponse {
        let members = node_ids.iter().map(|&node_id| MemberInfo { node_id, ..MemberInfo::default() });
        GetClusterInfoResponse { node_id: 4, members: members.collect(), ..GetClusterInfoResponse::default() }
    }

    async fn known(answers: &[&[u64]]) -> Vec<u64> {
        let answers = RefCell::new(answers.iter());
        let last = answers.borrow().clone().next_back().map(|answer| heard_of(answer));
        let node =
            async || Ok(answers.borrow_mut().next().map(|answer| heard_of(answer)).or(last.clone()).unwrap());
        members_known_to(node).await.unwrap().into_iter().map(|member| member.node_id).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_has_just_joined_is_asked_until_it_has_heard_of_the_members() {
        assert_eq!(known(&[&[], &[1], &[1, 2, 3, 4]]).await, [1, 2, 3, 4]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_never_becomes_a_member_is_not_asked_for_ever() {
        let start = Instant::now();
        assert_eq!(known(&[&[1, 2, 3]]).await, [1, 2, 3]);
        assert!(start.elapsed() < 2 * HEARD_WITHIN);
    }
}
