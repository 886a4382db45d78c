//! Judges the health of a cluster, for `tidemark cluster status` and the console alike.

pub mod replication;
#[cfg(test)]
mod tests;

use super::figures::{bytes, counted, duration_ms, grouped};
use crate::{
    FEATURE_LEVEL_BASELINE,
    peer::DiskSpace,
    query_text::observed_text,
    v1::{CostlyCondition, GetClusterInfoResponse, Group, GroupDefinition, MemberInfo, Role, Subscription},
};

/// A healthy follower may lag by this many entries: those in flight under full load. Where the leader dates the lag, its age counts.
pub const LAG_ENTRIES: u64 = 64;

/// The end of a certificate is announced this long before.
pub const CERTIFICATE_NOTICE_MS: u64 = 30 * 86_400_000;

/// A disk with a smaller share free is filling up.
const FREE_PERCENT_MIN: u64 = 10;

/// A restarted member is not up to date while it lacks many entries that are this old.
const RESTART_WAIT_MS: u64 = 1_000;

/// A sign of a wrong MTU is shown for this long, because the next one comes only with the next large request.
const MTU_NOTICE_MS: u64 = 600_000;

/// How bad a problem is. The worst sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Severity {
    /// The cluster has no leader with a quorum, or commits nothing.
    Outage,
    /// Something has stopped, or does not keep up.
    Problem,
    /// Something will stop, or needs a decision.
    Warning,
}

/// Something that is wrong right now.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Problem {
    /// How bad it is.
    pub severity: Severity,
    /// A clause without a capital or a full stop.
    pub what: String,
    /// The next step, in sentences. Commands and settings stand in backticks.
    pub next: String,
    /// The condition for which an index should be created. The reader gets a command or a link for that after `next`.
    pub needs_index: Option<CostlyCondition>,
}

impl Problem {
    /// A problem that no index solves.
    pub fn new(severity: Severity, what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { severity, what: what.into(), next: next.into(), needs_index: None }
    }
}

/// Whether the caller lacked the permission `OBSERVE`, and so got neither figures nor peer addresses.
pub fn lacks_permission(cluster: &GetClusterInfoResponse) -> bool {
    // Each member has an address for the others, or is the one that responds.
    let is_blank = |member: &MemberInfo| !member.reachable && member.peer_address.is_empty();
    !cluster.members.is_empty() && cluster.members.iter().all(is_blank)
}

/// What is wrong with the members at `now_ms`, the worst first. Nothing if the caller [lacks the permission](lacks_permission).
pub fn problems(cluster: &GetClusterInfoResponse, now_ms: u64) -> Vec<Problem> {
    if lacks_permission(cluster) {
        return Vec::new();
    }
    let mut problems = Vec::from_iter(outage(cluster));
    for member in &cluster.members {
        if let Some(loss) = lost_entries(member, cluster) {
            problems.push(loss);
        } else if member.reachable {
            let found = [replica(member, cluster), disk(member), clock(member, cluster)];
            problems.extend(found.into_iter().flatten());
            problems.extend(abstention(member).into_iter().chain(stalled_forwarding(member)));
            problems.extend(nats(member).into_iter().chain(certificates(member, now_ms)));
            problems.extend(member.costly_conditions.iter().map(costly));
        } else {
            problems.push(absence(member, cluster));
        }
    }
    problems.extend(
        [replicated_clock(cluster), held_removal(cluster), unfinished_upgrade(cluster)].into_iter().flatten(),
    );
    let boundaries = cluster.members.iter().flat_map(|member| &member.boundaries_with_unknown_names);
    problems.extend(std::collections::BTreeSet::from_iter(boundaries).into_iter().map(|boundary| {
        Problem::new(
            Severity::Warning,
            format!("the strict boundary {boundary} has stored a field or an attribute that no schema has"),
            format!(
                "If it is misspelt, conditions miss those events. `tidemark type check {boundary}` names it."
            ),
        )
    }));
    problems
        .extend(leader(cluster).iter().flat_map(|leader| &leader.filling_quotas).map(super::quota::problem));
    problems.extend(super::archive::problems(cluster));
    problems.sort_by_key(|problem| problem.severity);
    problems
}

/// The failure that a subscriber has reported, if it has not recovered.
pub fn subscriber_failure(subscription: &Subscription) -> Option<Problem> {
    let Subscription { boundary, subscriber_name, failure, node_id, .. } = subscription;
    let failure = failure.as_ref()?;
    let at = failure.position.map(|position| format!(" at {}", observed_text(Some(&position))));
    let message = Vec::from_iter(failure.message.split_whitespace()).join(" ");
    let cause = if message.is_empty() { message } else { format!(": {}", message.trim_end_matches('.')) };
    let next = match (node_id, failure.position) {
        (0, Some(_)) => {
            "Correct the application and start it again, or let the projection `skip` that position."
        }
        (0, None) => {
            "Remove the cause and start it again. If it is retired, run `tidemark subscription delete`."
        }
        _ => "An instance is connected. This warning ends when it reports progress.",
    };
    let what =
        format!("the subscriber {subscriber_name} of {boundary} has failed{}{cause}", at.unwrap_or_default());
    Some(Problem::new(Severity::Warning, what, next))
}

/// A group of `boundary` that delivers no new event, because retries take all of its room.
pub fn blocked_group(boundary: &str, group: &Group) -> Option<Problem> {
    let GroupDefinition { name, max_in_flight, .. } = group.definition.as_ref()?;
    (group.retrying >= u64::from(*max_in_flight) && group.backlog > group.retrying).then(|| {
        let retrying = counted(group.retrying, "retrying event");
        let what = format!("the group {name} of {boundary} delivers no new events: its in-flight limit is used up by {retrying}");
        let next = "Each frees its place when it succeeds, is parked or expires. Correct what makes them fail, \
                    or raise the limit with `tidemark group change --max-in-flight`.";
        Problem::new(Severity::Warning, what, next)
    })
}

/// What the [`problems`] mean for writes, in one clause.
pub fn summary(cluster: &GetClusterInfoResponse, problems: &[Problem]) -> String {
    let (voters, responding) = voters(cluster);
    let disks = Vec::from_iter(responding.iter().map(|member| space(member)));
    let is_stalled = |member: &&&MemberInfo| member.replication.as_ref().is_some_and(replication::is_stalled);
    let has_room = |member: &&&MemberInfo| !space(member).is_some_and(DiskSpace::is_low);
    let stalled = responding.iter().filter(has_room).filter(is_stalled).count();
    let full = disks.iter().flatten().filter(|disk| disk.is_low()).count();
    let (leader, term) = (cluster.leader_id, cluster.term);
    match problems.iter().map(|problem| problem.severity).min() {
        Some(Severity::Outage) => "no writes".to_owned(),
        Some(Severity::Problem) if DiskSpace::deciding(&disks, voters).is_some_and(DiskSpace::is_low) => {
            "appends are refused until you free space or delete a boundary".to_owned()
        }
        Some(Severity::Problem) if responding.len() == voters / 2 + 1 + full + stalled && voters > 1 => {
            "writes go on, but no further node may fail".to_owned()
        }
        Some(Severity::Problem) => "writes go on".to_owned(),
        Some(Severity::Warning) | None => {
            match cluster.members.iter().filter(|member| member.reachable).count() {
                1 => format!("the only node is up to date and leads in term {term}"),
                count => format!("all {count} nodes are up to date; node {leader} leads in term {term}"),
            }
        }
    }
}

/// The share of a member's disk that is free, if it is known.
pub fn free_percent(member: &MemberInfo) -> Option<u64> {
    member.free_bytes?.saturating_mul(100).checked_div(member.disk_bytes)
}

/// Whether a member's disk is full, or soon will be.
pub fn is_filling(member: &MemberInfo) -> bool {
    let is_near = member.free_bytes.is_some_and(|free| free / 2 < member.min_free_bytes);
    is_near || free_percent(member).is_some_and(|percent| percent < FREE_PERCENT_MIN)
}

/// The number of voters, and those that respond.
fn voters(cluster: &GetClusterInfoResponse) -> (usize, Vec<&MemberInfo>) {
    let voters = cluster.members.iter().filter(|member| member.voter);
    (voters.clone().count(), voters.filter(|member| member.reachable).collect())
}

fn leader(cluster: &GetClusterInfoResponse) -> Option<&MemberInfo> {
    cluster.members.iter().find(|member| member.node_id == cluster.leader_id)
}

fn space(member: &MemberInfo) -> Option<DiskSpace> {
    Some(DiskSpace {
        free_bytes: member.free_bytes?,
        min_free_bytes: member.min_free_bytes,
        reclaimable_bytes: 0,
    })
}

fn outage(cluster: &GetClusterInfoResponse) -> Option<Problem> {
    let (voters, responding) = voters(cluster);
    let (what, next) = if cluster.members.is_empty() {
        (
            format!("node {} knows no members yet", cluster.node_id),
            "It waits for a leader to call. If this lasts, check that the others reach its peer address.",
        )
    } else if responding.len() <= voters / 2 {
        (
            format!(
                "only {} of {voters} voters can be reached, and a leader needs {}",
                responding.len(),
                voters / 2 + 1
            ),
            "Start the others, or repair the network. If they are lost for good, see `tidemark cluster force-new --help`.",
        )
    } else if leader(cluster).is_none_or(|leader| has_no_successor(leader, cluster)) {
        (
            format!("no leader: an election is under way in term {}", cluster.term),
            "It takes a few seconds. If it lasts, check the network between the voters.",
        )
    } else {
        let wait_ms = outage_ms(cluster)?;
        (
            format!(
                "the leader, node {}, has waited {} for a majority",
                cluster.leader_id,
                duration_ms(wait_ms)
            ),
            "Appends wait until most voters have its entries. See what is said about each of them.",
        )
    };
    Some(Problem::new(Severity::Outage, what, next))
}

/// Whether the member that the answering node takes for the leader says that it is none, and no other one says that it is.
fn has_no_successor(leader: &MemberInfo, cluster: &GetClusterInfoResponse) -> bool {
    let has_stepped_down = matches!(leader.role(), Role::Follower | Role::Candidate);
    has_stepped_down && cluster.members.iter().all(|member| member.role() != Role::Leader)
}

/// How long the cluster has been unable to commit, if that is an outage. A follower may merely be cut off, so without a leader's word
/// all voters have to say so. One that has seen no commit since its start has no reason to say otherwise.
fn outage_ms(cluster: &GetClusterInfoResponse) -> Option<u64> {
    let outage_at = |member: &MemberInfo| {
        member.commit_wait_ms.filter(|wait_ms| *wait_ms >= member.uptime_ms.clamp(1, replication::WAIT_MS))
    };
    let leaders = cluster.members.iter().filter(|member| member.role() == Role::Leader);
    match leaders.max_by_key(|leader| leader.term) {
        Some(leader) => outage_at(leader),
        None => voters(cluster).1.into_iter().map(outage_at).min()?,
    }
}

/// A member that has lost acknowledged entries, until another one runs at its address.
fn lost_entries(member: &MemberInfo, cluster: &GetClusterInfoResponse) -> Option<Problem> {
    let is_successor =
        |other: &MemberInfo| other.node_id > member.node_id && other.peer_address == member.peer_address;
    let has_lost = member.replication.as_ref().is_some_and(|progress| progress.has_lost_entries);
    let what =
        format!("node {} has lost entries that it had acknowledged, and has to be replaced", member.node_id);
    (has_lost && !cluster.members.iter().any(is_successor))
        .then(|| Problem::new(Severity::Problem, what, replication::REPLACE))
}

fn abstention(member: &MemberInfo) -> Option<Problem> {
    let ago = duration_ms(member.abstained_ms_ago.filter(|ago_ms| *ago_ms < MTU_NOTICE_MS)?);
    let what = format!(
        "node {} gave up leadership {ago} ago, because its heartbeats reached a majority and its entries did not",
        member.node_id
    );
    Some(Problem::new(Severity::Warning, what, replication::CHECK_MTU))
}

fn stalled_forwarding(member: &MemberInfo) -> Option<Problem> {
    let id = member.node_id;
    let ago_ms = member.forwarding_stalled_ms_ago.filter(|ago_ms| *ago_ms < MTU_NOTICE_MS)?;
    let (severity, what) = if ago_ms < replication::WAIT_MS {
        let what = format!(
            "node {id} cannot forward requests: the leader's heartbeats arrive, but its requests do not"
        );
        (Severity::Problem, what)
    } else {
        let ago = duration_ms(ago_ms);
        let what = format!(
            "node {id} could not forward requests {ago} ago, although the leader's heartbeats arrived"
        );
        (Severity::Warning, what)
    };
    let next =
        format!("{} A firewall must let it connect to the leader's peer port.", replication::CHECK_MTU);
    Some(Problem::new(severity, what, next))
}

fn absence(member: &MemberInfo, cluster: &GetClusterInfoResponse) -> Problem {
    let (id, address) = (member.node_id, &member.peer_address);
    // An id that is only reserved has no store, and has lost nothing.
    let had_store = member.voter || !member.store_id.is_empty();
    let is_successor = |other: &&MemberInfo| had_store && other.reachable && other.peer_address == *address;
    let Some(successor) = cluster.members.iter().find(is_successor) else {
        let why = if member.problem.is_empty() { String::new() } else { format!(" ({})", member.problem) };
        let next = format!("Start it, or check the network to {address}.");
        return Problem::new(Severity::Problem, format!("node {id} is unreachable{why}"), next);
    };
    let (new, state) =
        (successor.node_id, if member.voter { "still counts as a voter" } else { "has no vote" });
    let what = format!("node {id} {state}, and node {new} runs at its address");
    if !member.voter {
        let next = format!(
            "If its data directory is gone for good, run `tidemark cluster remove {id}`. Scrubs and new feature levels wait for that."
        );
        Problem::new(Severity::Warning, what, next)
    } else if successor.becomes_voter {
        Problem::new(
            Severity::Problem,
            what,
            format!("Node {new} takes over the vote once it has caught up."),
        )
    } else {
        Problem::new(Severity::Problem, what, format!("Run `tidemark cluster replace {id} {new}`."))
    }
}

/// The first reason for which a member that responds does not do its part.
fn replica(member: &MemberInfo, cluster: &GetClusterInfoResponse) -> Option<Problem> {
    let id = member.node_id;
    let problem = |what: String, next: &str| Some(Problem::new(Severity::Problem, what, next));
    if !member.disk_problem.is_empty() {
        let what = format!("the disk of node {id} is unhealthy: {}", member.disk_problem);
        return problem(what, "Check its volume. The node catches up by itself once the disk recovers.");
    }
    if member.snapshot_needs_bytes > 0 {
        let needed = super::figures::bytes(member.snapshot_needs_bytes);
        let what =
            format!("node {id} has no room for a snapshot: it needs {needed} beyond limits.min_free_bytes");
        return problem(what, "Enlarge its disk, or replace the node with an empty one.");
    }
    if let Some(percent) = member.indexed_percent {
        if member.lag_entries <= LAG_ENTRIES {
            let what = format!("node {id} builds its indexes ({percent}%), and takes no clients yet");
            return problem(what, "It finishes by itself, unless its disk is full.");
        }
    } else if member.draining {
        let next = format!("Restart it, or run `tidemark cluster drain {id} --undo`.");
        return problem(format!("node {id} is drained"), &next);
    }
    let leader = leader(cluster)?;
    if leader.first_log_index > member.last_log_index + 1 {
        let what =
            format!("node {id} is behind the leader's log and needs a snapshot{}", snapshot_news(member));
        problem(what, "The leader sends one by itself.")
    } else if let Some(lag) = lag(member, leader) {
        Some(lag)
    } else if let Some(lacking) = lacking_entries(member, cluster) {
        let why = if leader.reachable { "" } else { ", and the leader cannot be asked why" };
        let what = format!("node {id} lacks committed entries ({}){why}", grouped(lacking));
        problem(what, "If this lasts, check the network between it and the leader.")
    } else if member.role() == Role::Candidate {
        let next = format!("Check the network from node {} to {}.", leader.node_id, member.peer_address);
        problem(format!("node {id} stands for election: it does not hear the leader"), &next)
    } else {
        None
    }
}

/// How a member's snapshot fares, as the end of a sentence. No bytes need move while one is prepared or installed.
fn snapshot_news(member: &MemberInfo) -> String {
    let Some(progress) = &member.replication else { return String::new() };
    match progress.bytes_per_second {
        Some(rate) if replication::is_moving(progress) => format!(": it receives {}/s", bytes(rate)),
        _ if !progress.error.is_empty() => format!(" (the last attempt: {})", progress.error),
        _ => String::new(),
    }
}

/// Whether a member lags in applying or in receiving. Members answer at different moments, so under load a count of entries proves
/// little. It decides only if the leader has not dated the lag.
fn lag(member: &MemberInfo, leader: &MemberInfo) -> Option<Problem> {
    let id = member.node_id;
    let progress = member.replication.as_ref();
    let unapplied = member.committed_index.saturating_sub(member.applied_index);
    let apply_wait_ms = progress.map_or(u64::MAX, |progress| progress.apply_wait_ms);
    let is_restarted = member.uptime_ms < leader.uptime_ms / 2;
    let is_overdue = apply_wait_ms >= if is_restarted { RESTART_WAIT_MS } else { replication::WAIT_MS };
    let tolerated_entries = if is_unknown_to_leader(member, leader) { 0 } else { LAG_ENTRIES };
    let catches_up =
        "It catches up by itself. If the lag grows, check its disk, its processor and its network.";

    let (what, next) = if let Some(progress) = progress.filter(|progress| replication::is_stalled(progress)) {
        let cause = replication::cause(progress);
        (
            format!(
                "node {id} has not acknowledged the entries of the last {}: {}",
                duration_ms(progress.wait_ms),
                cause.what
            ),
            cause.next,
        )
    } else if is_overdue && unapplied > LAG_ENTRIES {
        (format!("node {id} applies slowly: {} entries are not applied", grouped(unapplied)), catches_up)
    } else if is_overdue && member.lag_entries > tolerated_entries {
        let why = if is_restarted { " because it was restarted" } else { "" };
        (format!("node {id} lags by {} entries{why}", grouped(member.lag_entries)), catches_up)
    } else {
        return None;
    };
    Some(Problem::new(Severity::Problem, what, next))
}

/// How many committed entries a member lacks that another one has had for a while, if any. Members answer at different moments, so newer
/// entries prove nothing.
fn lacking_entries(member: &MemberInfo, cluster: &GetClusterInfoResponse) -> Option<u64> {
    let committed = cluster.members.iter().map(|other| other.old_committed_index).max()?;
    committed.checked_sub(member.last_log_index).filter(|lacking| *lacking > 0)
}

/// Whether a new leader has yet to find out which entries the member has.
fn is_unknown_to_leader(member: &MemberInfo, leader: &MemberInfo) -> bool {
    member.replication.is_none() && leader.replication.is_some()
}

/// Whether the cluster can count on a member for its next commit, as far as the leader has measured that.
pub fn is_in_step(member: &MemberInfo, cluster: &GetClusterInfoResponse) -> bool {
    let is_unknown = leader(cluster).is_some_and(|leader| is_unknown_to_leader(member, leader));
    let is_stalled = member.replication.as_ref().is_some_and(replication::is_stalled);
    !(is_stalled || is_unknown && member.lag_entries > 0)
}

fn disk(member: &MemberInfo) -> Option<Problem> {
    let space = space(member).filter(|_| is_filling(member))?;
    let (severity, state) =
        if space.is_low() { (Severity::Problem, "full") } else { (Severity::Warning, "filling up") };
    let (free, needed) = (bytes(space.free_bytes), bytes(space.min_free_bytes));
    Some(Problem::new(
        severity,
        format!("the disk of node {} is {state}: {free} are free", member.node_id),
        format!(
            "Enlarge the disk, or delete a boundary. Appends stop unless most voters have {needed} free."
        ),
    ))
}

/// Such as `3.0s behind`, if that is more than the cluster was told to expect.
fn offset(ahead_ms: Option<i64>, cluster: &GetClusterInfoResponse) -> Option<String> {
    let ahead_ms = ahead_ms.filter(|ahead_ms| ahead_ms.unsigned_abs() > cluster.max_clock_offset_ms)?;
    let far = match ahead_ms.unsigned_abs() {
        far_ms @ 0..60_000 => format!("{:.1}s", far_ms as f64 / 1000.0),
        far_ms => duration_ms(far_ms),
    };
    Some(format!("{far} {}", if ahead_ms < 0 { "behind" } else { "ahead of" }))
}

fn clock(member: &MemberInfo, cluster: &GetClusterInfoResponse) -> Option<Problem> {
    let what = format!(
        "the clock of node {} is {} the others",
        member.node_id,
        offset(member.clock_offset_ms, cluster)?
    );
    Some(Problem::new(Severity::Problem, what, "Check NTP on its machine."))
}

fn replicated_clock(cluster: &GetClusterInfoResponse) -> Option<Problem> {
    let what = format!(
        "the replicated clock is {} the voters' clocks",
        offset(leader(cluster)?.stamp_offset_ms, cluster)?
    );
    Some(Problem::new(Severity::Problem, what, "The leader corrects it by itself."))
}

fn held_removal(cluster: &GetClusterInfoResponse) -> Option<Problem> {
    let id = leader(cluster).filter(|leader| leader.removal_waits_for_clock)?.node_id;
    Some(if voters(cluster).0 == 1 {
        let what = "the node started more than seven days after its last entry, so expiry waits, and with it limits in events \
                    or bytes and scrubs";
        Problem::new(Severity::Warning, what, "If its clock is right, restart it.")
    } else {
        let what = format!(
            "node {id} leads with a time that no majority has confirmed, so expiry, retention and scrubs wait"
        );
        Problem::new(Severity::Warning, what, "Check the clocks of the members.")
    })
}

fn nats(member: &MemberInfo) -> Option<Problem> {
    let what = format!("node {} cannot reach NATS for its relays: {}", member.node_id, member.nats_problem);
    (!member.nats_problem.is_empty())
        .then(|| Problem::new(Severity::Warning, what, "Check NATS and the node's `nats` settings."))
}

fn certificates(member: &MemberInfo, now_ms: u64) -> impl Iterator<Item = Problem> {
    let both = [
        ("server", "tls", member.certificate_expires_at_ms),
        ("peer", "peer_tls", member.peer_certificate_expires_at_ms),
    ];
    both.into_iter().filter_map(move |(kind, section, ends_ms)| {
        let ends_ms = ends_ms.filter(|ends_ms| *ends_ms < now_ms.saturating_add(CERTIFICATE_NOTICE_MS))?;
        let (severity, state) = match ends_ms.checked_sub(now_ms) {
            Some(left_ms) => (Severity::Warning, format!("expires in {}", duration_ms(left_ms))),
            None => (Severity::Problem, format!("expired {} ago", duration_ms(now_ms - ends_ms))),
        };
        Some(Problem::new(
            severity,
            format!("node {}'s {kind} certificate {state}", member.node_id),
            format!("Replace the files that `{section}` names; the node reloads them. `tidemark cert` makes new ones."),
        ))
    })
}

fn costly(condition: &CostlyCondition) -> Problem {
    let what = format!(
        "a condition in {} uses {} % of the scan budget",
        condition.boundary, condition.budget_percent
    );
    let needs_index = (!condition.fields.is_empty()).then(|| condition.clone());
    let advice = if needs_index.is_some() { "" } else { " Compare a field with = in its query." };
    let next = format!("It will be refused as the boundary grows.{advice}");
    Problem { needs_index, ..Problem::new(Severity::Warning, what, next) }
}

fn unfinished_upgrade(cluster: &GetClusterInfoResponse) -> Option<Problem> {
    let below = |level: u32| {
        let members =
            cluster.members.iter().filter(|member| member.reachable && member.feature_level < level);
        Vec::from_iter(members.map(|member| member.node_id.to_string())).join(", ")
    };
    let too_old = below(FEATURE_LEVEL_BASELINE);
    if !too_old.is_empty() {
        return Some(Problem::new(
            Severity::Problem,
            format!(
                "node {too_old} cannot run beside this release, which needs feature level {FEATURE_LEVEL_BASELINE}"
            ),
            "Take a backup, stop all members, remove `cluster.feature_level`, and start them with this release.",
        ));
    }
    let newest = cluster.members.iter().map(|member| member.feature_level).max()?;
    let outdated = below(newest);
    let what = format!("what is new in feature level {newest} waits for the upgrade of node {outdated}");
    (!outdated.is_empty()).then(|| Problem::new(Severity::Warning, what, "Upgrade one node at a time."))
}
