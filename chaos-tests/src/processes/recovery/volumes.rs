//! One node of three loses its volume again and again while clients save. Nobody helps, and afterwards another node may fail.

use std::time::Duration;

use tidemark_client::{
    Client,
    v1::{MemberInfo, RemoveMember, change_members_request::Change},
};
use tidemark_local_cluster::Cluster;
use tokio::time::{Instant, sleep};

use super::{Args, Error, SMALL_LOG, STEADY, STORED, has_caught_up, store, until};
use crate::{
    history::History,
    processes::{
        servers::{PATIENCE, client_of_all, say},
        verify::verify,
        writers::load::{Load, longest_silence},
    },
};

const LOSSES: u32 = 5;
const WRITERS: u64 = 16;

/// Saves never pause for longer.
const SILENCE_MAX: Duration = Duration::from_secs(4);

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let arguments = [&SMALL_LOG[..], &["--rejoin"]].concat();
    let (mut cluster, _scratch) = args.servers.start(3, &arguments, &[STORED, STEADY]).await?;
    let client = client_of_all(&cluster).await?;
    store(&client, args.events).await?;
    let began = Instant::now();
    let load = Load::start(&client, STEADY, WRITERS, began);
    load.acknowledged(PATIENCE).await;

    // The first loss hits the leader, and shows how long a recovery takes. The others fall before or after the end of one.
    let unlucky = cluster.wait_leader(PATIENCE).await?;
    lose_volume(&mut cluster, unlucky).await?;
    until_all_vote(&client).await?;
    let recovery = began.elapsed();
    say(&format!("volumes: node {unlucky} votes again after {:.1} s", recovery.as_secs_f64()));
    for _ in 1..LOSSES {
        let pause = recovery.mul_f64(rand::random_range(0.0..1.5));
        sleep(pause).await;
        let voters =
            Vec::from_iter(members(&client).await?.iter().filter(|one| one.voter).map(|one| one.node_id));
        say(&format!("volumes: lost again after {:.1} s, with the voters {voters:?}", pause.as_secs_f64()));
        lose_volume(&mut cluster, unlucky).await?;
    }
    until_all_vote(&client).await?;

    let leader = client.cluster_info().await?.leader_id;
    let other = if leader != unlucky && cluster.ids().contains(&leader) { leader } else { unlucky % 3 + 1 };
    cluster.kill(other).await?;
    // A save that was under way proves nothing.
    drop(load.pause().await);
    let killed = began.elapsed();
    load.acknowledged(PATIENCE).await;
    let _paused = load.pause().await;
    let mut history = History { appends: load.appends(), ..History::default() };
    let silence = longest_silence(&history.appends, Duration::ZERO..began.elapsed());
    let acknowledged = history.appends.iter().filter(|append| append.is_acknowledged());
    say(&format!(
        "volumes: {} saves acknowledged; none for {:.2} s at most",
        acknowledged.clone().count(),
        silence.unwrap_or_default().as_secs_f64()
    ));
    let refused = load.refused_for_good();
    let mut problems =
        Vec::from_iter(refused.iter().map(|error| format!("volumes: a save was refused for good: {error}")));
    if args.time_limits.too_late(silence, SILENCE_MAX) {
        problems.push(format!("volumes: no save for {silence:?}"));
    }
    if acknowledged.clone().all(|append| append.began < killed) {
        problems.push(format!("volumes: no save succeeds without node {other}"));
    }

    cluster.start(other)?;
    until_all_vote(&client).await?;
    let (voters, lost): (Vec<_>, Vec<_>) =
        members(&client).await?.into_iter().partition(|member| member.voter);
    // Replicas are compared only if all members respond.
    for MemberInfo { node_id, .. } in lost {
        client.change_members(Change::Remove(RemoveMember { node_id })).await?;
    }
    let nodes = Vec::from_iter(voters.into_iter().map(|voter| (voter.node_id, voter.client_address)));
    problems.extend(verify(&client, &nodes, STEADY, &mut history).await?);
    cluster.kill_all().await?;
    Ok(problems)
}

async fn lose_volume(cluster: &mut Cluster, node: u64) -> Result<(), Error> {
    cluster.kill(node).await?;
    let dir = cluster.data_dir(node);
    // A node that is killed at once has not created it yet.
    if dir.exists() {
        let failed = |error: std::io::Error| Error::Command {
            command: format!("remove {}", dir.display()),
            said: error.to_string(),
        };
        std::fs::remove_dir_all(&dir).map_err(failed)?;
    }
    Ok(cluster.start(node)?)
}

async fn members(client: &Client) -> Result<Vec<MemberInfo>, Error> {
    Ok(client.cluster_info().await?.members)
}

async fn until_all_vote(client: &Client) -> Result<(), Error> {
    until("three voters that are up to date, and no other", async || {
        let voters = Vec::from_iter(members(client).await?.into_iter().filter(|member| member.voter));
        Ok(voters.len() == 3 && voters.iter().all(has_caught_up))
    })
    .await
}
