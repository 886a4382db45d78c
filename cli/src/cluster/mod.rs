//! `tidemark cluster`: shows, verifies and changes the members of a cluster.

mod drain;
pub mod force_new;
mod members;
mod patience;
mod scrub;
mod verdict;

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::text::{
    health::{self, Problem, Severity},
    operations,
    scrub::progress,
};
use tidemark_proto::v1::{
    CompareReplicasResponse, CostlyCondition, GetClusterInfoResponse, MemberInfo, Role,
};

use crate::{
    archive,
    exit::{CliError, advice::create_command},
    output::{Form, Output, Table, Tone, bytes, duration_ms, grouped, show_operations, waiting},
    retention,
};

pub(crate) use patience::patiently;
pub use verdict::{Health, LAG_ENTRIES, Verdict, verdict};

/// The status must not wait for a cluster that is losing its quorum.
const LISTS_TIMEOUT: Duration = Duration::from_secs(2);

const COMPARING: &str = "comparing the replicas";

/// Shows and changes the members of the cluster.
#[derive(Subcommand, Debug)]
pub enum ClusterCommand {
    /// Shows all members, and explains which of them lag and why.
    Status,
    /// Compares the digests of all replicas at one entry of the log. To check a backup file, use `tidemark verify`.
    Verify(VerifyArgs),
    /// Replaces the files of all members, so that deleted, expired and removed events leave their disks.
    Scrub(scrub::ScrubArgs),
    /// Reserves an id for a node that will start with `--join`.
    Add(members::AddArgs),
    /// Makes a learner a voter as soon as it has caught up.
    Promote(members::PromoteArgs),
    /// Removes a member permanently; a leader transfers leadership first.
    Remove(members::RemoveArgs),
    /// Replaces a member with a node that has joined.
    Replace(members::ReplaceArgs),
    /// Transfers leadership to another voter.
    Transfer(members::TransferArgs),
    /// Moves leadership, duties and clients off a member, and waits until it can be stopped.
    Drain(drain::DrainArgs),
    /// Makes a new cluster from one stopped node, when the majority is permanently lost.
    ForceNew(force_new::ForceNewArgs),
}

/// How replicas are compared.
#[derive(Args, Debug)]
pub struct VerifyArgs {
    /// How long all members may take to compute their digests [default: as long as they respond].
    #[arg(long, value_name = "SECONDS")]
    patience: Option<u32>,
}

/// Runs the command.
pub async fn run(api: &Client, command: ClusterCommand, output: Output) -> Result<(), CliError> {
    match command {
        ClusterCommand::Status => status(api, output).await,
        ClusterCommand::Verify(args) => {
            let bar = waiting(COMPARING);
            let cluster =
                || async { api.cluster_info().await.inspect(|info| show_operations(&bar, info, COMPARING)) };
            let compared = patiently(args.patience, cluster, |limit| api.compare_replicas(limit)).await;
            bar.finish_and_clear();
            verify(&compared?, output)
        }
        ClusterCommand::Scrub(args) => scrub::run(api, &args, output).await,
        ClusterCommand::Add(args) => members::add(api, args, output).await,
        ClusterCommand::Promote(args) => members::promote(api, args, output).await,
        ClusterCommand::Remove(args) => members::remove(api, &args, output).await,
        ClusterCommand::Replace(args) => members::replace(api, &args, output).await,
        ClusterCommand::Transfer(args) => members::transfer(api, &args, output).await,
        ClusterCommand::Drain(args) => drain::run(api, &args, output).await,
        ClusterCommand::ForceNew(args) => force_new::run(args, output).await,
    }
}

async fn status(client: &Client, output: Output) -> Result<(), CliError> {
    let info = &client.cluster_info().await?;
    if health::lacks_permission(info) {
        let what = "seeing the state of the members without the permission OBSERVE".to_owned();
        return Err(CliError::Client(tidemark_proto::ApiError::PermissionDenied { what }.into()));
    }
    let verdict = verdict(info);
    let (mut problems, mut failures, mut blocked) = (Vec::new(), Vec::new(), Vec::new());
    if verdict.health != Health::Down {
        let (of_retention, subscribers, groups) = tokio::join!(
            tokio::time::timeout(LISTS_TIMEOUT, retention::problems(client)),
            tokio::time::timeout(LISTS_TIMEOUT, client.list_subscriptions("")),
            tokio::time::timeout(LISTS_TIMEOUT, client.list_groups(""))
        );
        blocked = match groups {
            Ok(Ok(groups)) => {
                groups.iter().filter_map(|group| health::blocked_group(&group.boundary, group)).collect()
            }
            Ok(Err(_)) | Err(_) => {
                vec![Problem::new(Severity::Warning, "groups were not checked", "Run `tidemark group list`.")]
            }
        };
        failures = match subscribers {
            Ok(Ok(found)) => found.subscriptions.iter().filter_map(health::subscriber_failure).collect(),
            Ok(Err(_)) | Err(_) => {
                vec![Problem::new(
                    Severity::Warning,
                    "subscribers were not checked",
                    "Run `tidemark subscription list`.",
                )]
            }
        };
        problems = match of_retention {
            Ok(Ok(problems)) => problems,
            Ok(Err(_)) | Err(_) => {
                vec!["retention was not checked, because the boundaries could not be listed".to_owned()]
            }
        };
    }
    match output.form() {
        Form::Json => {
            let mut json = status_json(info, &verdict);
            json["retention_problems"] = problems.into();
            json["subscriber_problems"] = failures.into_iter().map(|failure| failure.what).collect();
            json["group_problems"] = blocked.into_iter().map(|problem| problem.what).collect();
            json["archive"] = archive::status::json(info);
            json["scrub"] = json!({"wanted": info.scrub_wanted, "finished": info.scrub_finished, "progress": progress(info)});
            output.json(&json)?;
        }
        Form::Human => {
            status_table(info).print(&output)?;
            output.line(format!("cluster identity: {}", identity(info)))?;
            archive::status::lines(info)
                .iter()
                .try_for_each(|line| output.line(format!("archive: {line}")))?;
            let found = verdict::problems(info);
            for problem in found.iter().chain(&failures).chain(&blocked) {
                let tone = if problem.severity == Severity::Outage { Tone::Bad } else { Tone::Warning };
                output.line_in(tone, &problem.what)?;
                output.line(format!("  {}", next_step(problem)))?;
            }
            for text in progress(info).into_iter().chain(problems) {
                output.line_in(Tone::Warning, &text)?;
            }
            operations::of_cluster(info).iter().try_for_each(|text| output.line(text))?;
            let tone = match verdict.health {
                Health::Good => Tone::Good,
                Health::Degraded => Tone::Warning,
                Health::Down => Tone::Bad,
            };
            output.line_in(tone, &health::summary(info, &found))?;
        }
    }
    match verdict.health {
        Health::Good | Health::Degraded => Ok(()),
        Health::Down => Err(CliError::CheckFailed("the cluster cannot take writes")),
    }
}

fn identity(info: &GetClusterInfoResponse) -> String {
    tidemark_proto::ClusterIdentity::reported(&info.cluster_identity, &info.cluster_id).to_string()
}

fn next_step(problem: &Problem) -> String {
    match &problem.needs_index {
        Some(costly) => format!("{} Run: {}", problem.next, create_command(&costly.boundary, &costly.fields)),
        None => problem.next.clone(),
    }
}

fn status_table(info: &GetClusterInfoResponse) -> Table {
    let headings = [
        "id",
        "role",
        "address",
        "reachable",
        "term",
        "last",
        "committed",
        "applied",
        "durable",
        "lag",
        "log",
        "db",
        "version",
        "engine",
        "fsync p50",
        "clock",
        "uptime",
        "free",
    ];
    let mut table = Table::new(headings).numeric([0, 4, 5, 6, 7, 8, 9, 10, 11, 14, 15, 16, 17]);
    for member in &info.members {
        let mut cells = [
            member.node_id.to_string(),
            role_name(member).to_owned(),
            if member.client_address.is_empty() { &member.peer_address } else { &member.client_address }
                .clone(),
            if member.reachable { "yes" } else { "no" }.to_owned(),
            member.term.to_string(),
            grouped(member.last_log_index),
            grouped(member.committed_index),
            grouped(member.applied_index),
            grouped(member.durable_applied_index),
            grouped(member.lag_entries),
            bytes(member.log_bytes),
            bytes(member.database_bytes),
            member.version.clone(),
            member.engine.clone(),
            format!("{:.1} ms", member.fsync_p50_us as f64 / 1000.0),
            member.clock_offset_ms.map_or_else(|| "?".to_owned(), |ahead_ms| format!("{ahead_ms:+} ms")),
            duration_ms(member.uptime_ms),
            member.free_bytes.map_or_else(|| "?".to_owned(), bytes),
        ];
        if !member.reachable {
            cells[4..].fill("?".to_owned());
        }
        table.row(cells);
    }
    table
}

fn role_name(member: &MemberInfo) -> &'static str {
    match member.role() {
        _ if !member.reachable => "?",
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Candidate => "candidate",
        Role::Learner => "learner",
        Role::Unspecified => "?",
    }
}

/// The status as `--json` prints it.
pub fn status_json(info: &GetClusterInfoResponse, verdict: &Verdict) -> serde_json::Value {
    let costly = |costly: &CostlyCondition| json!({"boundary": costly.boundary, "fields": costly.fields, "budget_percent": costly.budget_percent});
    let members = info.members.iter().map(|member| {
        json!({
            "node_id": member.node_id, "role": role_name(member), "voter": member.voter,
            "client_address": member.client_address, "peer_address": member.peer_address,
            "reachable": member.reachable, "problem": member.problem, "term": member.term,
            "last_log_index": member.last_log_index, "committed_index": member.committed_index,
            "applied_index": member.applied_index, "durable_applied_index": member.durable_applied_index,
            "first_log_index": member.first_log_index, "lag_entries": member.lag_entries,
            "log_bytes": member.log_bytes, "database_bytes": member.database_bytes,
            "last_event_id": member.last_event_id, "clock_ms": member.clock_ms, "version": member.version,
            "engine": member.engine, "fsync_p50_us": member.fsync_p50_us, "fsync_p99_us": member.fsync_p99_us,
            "uptime_ms": member.uptime_ms, "nats_problem": member.nats_problem,
            "becomes_voter": member.becomes_voter, "store_id": hex::encode(&member.store_id),
            "clock_offset_ms": member.clock_offset_ms, "stamp_offset_ms": member.stamp_offset_ms,
            "feature_level": member.feature_level, "free_bytes": member.free_bytes,
            "min_free_bytes": member.min_free_bytes, "disk_problem": member.disk_problem, "draining": member.draining,
            "removal_waits_for_clock": member.removal_waits_for_clock, "indexed_percent": member.indexed_percent,
            "snapshot_needs_bytes": member.snapshot_needs_bytes,
            "operations": Vec::from_iter(member.operations.iter().map(|running| json!({"what": running.what, "percent": running.percent, "left_ms": running.left_ms}))),
            "boundaries_with_unknown_names": member.boundaries_with_unknown_names,
            "costly_conditions": member.costly_conditions.iter().map(costly).collect::<Vec<_>>(),
        })
    });
    let problems = verdict::problems(info).into_iter().map(|problem| {
        let severity = format!("{:?}", problem.severity).to_lowercase();
        json!({"severity": severity, "what": problem.what, "next": next_step(&problem)})
    });
    json!({
        "cluster_id": hex::encode(&info.cluster_id), "cluster_identity": identity(info),
        "answered_by": info.node_id, "leader_id": info.leader_id,
        "max_clock_offset_ms": info.max_clock_offset_ms, "term": info.term, "feature_level": info.feature_level,
        "health": verdict.health.name(), "verdict": verdict.text, "problems": problems.collect::<Vec<_>>(),
        "members": members.collect::<Vec<_>>(),
    })
}

fn verify(compared: &CompareReplicasResponse, output: Output) -> Result<(), CliError> {
    match output.form() {
        Form::Json => {
            let replicas = compared.replicas.iter().map(|replica| {
                json!({
                    "node_id": replica.node_id, "digest": hex::encode(&replica.digest),
                    "applied_index": replica.applied_index, "row_count": replica.row_count,
                    "problem": replica.problem,
                })
            });
            output.json(&json!({ "equal": compared.equal, "replicas": replicas.collect::<Vec<_>>() }))?;
        }
        Form::Human => {
            let mut table = Table::new(["id", "applied", "rows", "digest", "problem"]).numeric([0, 1, 2]);
            for replica in &compared.replicas {
                table.row([
                    replica.node_id.to_string(),
                    grouped(replica.applied_index),
                    grouped(replica.row_count),
                    hex::encode(&replica.digest).chars().take(16).collect(),
                    replica.problem.clone(),
                ]);
            }
            table.print(&output)?;
            if compared.equal {
                output.line_in(Tone::Good, "all replicas are equal")?;
            }
        }
    }
    if compared.equal { Ok(()) } else { Err(CliError::CheckFailed(difference(compared))) }
}

/// A member that did not answer and a replica that differs call for different measures.
fn difference(compared: &CompareReplicasResponse) -> &'static str {
    let mut digests =
        compared.replicas.iter().filter(|replica| !replica.digest.is_empty()).map(|r| &r.digest);
    let first = digests.next();
    if digests.all(|digest| Some(digest) == first) {
        "not every replica could be compared; those that responded are equal"
    } else {
        "replicas differ"
    }
}

#[cfg(test)]
mod tests {
    use tidemark_proto::v1::ReplicaDigest;

    use super::*;

    #[test]
    fn a_silent_member_is_told_from_a_different_replica() {
        let replica =
            |digest: &'static [u8]| ReplicaDigest { digest: digest.into(), ..ReplicaDigest::default() };
        let silent = CompareReplicasResponse {
            equal: false,
            replicas: vec![replica(b"a"), replica(b""), replica(b"a")],
        };
        assert!(difference(&silent).starts_with("not every replica"));
        let different =
            CompareReplicasResponse { equal: false, replicas: vec![replica(b"a"), replica(b"b")] };
        assert_eq!(difference(&different), "replicas differ");
    }

    #[test]
    fn the_table_has_one_row_per_member() {
        let info = GetClusterInfoResponse {
            members: vec![MemberInfo { node_id: 1, ..MemberInfo::default() }; 3],
            ..GetClusterInfoResponse::default()
        };
        assert_eq!(status_table(&info).lines(None).len(), 4);
    }
}
