//! What is wrong right now, each with the next step.

use std::cmp::Reverse;

use maud::{Markup, html};
use tidemark_proto::{
    text::{
        figures::{bytes, counted, duration_ms, grouped},
        retention,
    },
    v1::{self, MemberInfo, RelayState},
};

use super::time;
use crate::links;

/// A healthy follower may lag by this many entries: those in flight under full load.
const LAG_ENTRIES: u64 = 64;

/// A disk with a smaller share free is filling up.
const FREE_PERCENT_MIN: u64 = 10;

/// As long before its end as the log warns of a certificate.
const CERTIFICATE_WARNING_MS: u64 = 30 * 86_400_000;

/// A conditional event is late after this time.
const UNDECIDED_MS_MAX: u64 = 10_000;

/// Problems of one kind that are shown one by one.
const LISTED_MAX: usize = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    /// Something has stopped.
    Problem,
    /// Something will stop, or needs a decision.
    Warning,
}

pub(crate) struct Problem {
    weight: Weight,
    what: String,
    next: Markup,
}

fn problem(what: String, next: Markup) -> Problem {
    Problem { weight: Weight::Problem, what, next }
}

fn warning(what: String, next: Markup) -> Problem {
    Problem { weight: Weight::Warning, what, next }
}

/// The worst first; nothing if there is none.
pub(crate) fn list(mut problems: Vec<Problem>) -> Markup {
    problems.sort_by_key(|problem| problem.weight);
    html! {
        @if !problems.is_empty() {
            ul.problems {
                @for Problem { weight, what, next } in problems {
                    li {
                        span.badge.bad[weight == Weight::Problem].warn[weight == Weight::Warning] { (format!("{weight:?}")) }
                        div { strong { (what) } p { (next) } }
                    }
                }
            }
        }
    }
}

/// Callers without the right `OBSERVE` get no figures, and so no member seems to answer.
pub(crate) fn has_figures(cluster: &v1::GetClusterInfoResponse) -> bool {
    cluster.members.iter().any(|member| member.reachable)
}

/// A node that is still joining has no figures either, because it knows no members.
pub(crate) fn lacks_permission(cluster: &v1::GetClusterInfoResponse) -> bool {
    !cluster.members.is_empty() && !has_figures(cluster)
}

pub(crate) fn free_percent(member: &MemberInfo) -> Option<u64> {
    member.free_bytes?.saturating_mul(100).checked_div(member.disk_bytes)
}

pub(crate) fn is_filling(member: &MemberInfo) -> bool {
    let is_near = member.free_bytes.is_some_and(|free| free / 2 < member.min_free_bytes);
    is_near || free_percent(member).is_some_and(|percent| percent < FREE_PERCENT_MIN)
}

pub(crate) fn of_cluster(cluster: &v1::GetClusterInfoResponse, now_ms: u64) -> Vec<Problem> {
    if !has_figures(cluster) {
        return Vec::new();
    }
    let voters = || cluster.members.iter().filter(|member| member.voter);
    let (all, answering) = (voters().count(), voters().filter(|member| member.reachable).count());
    let mut problems = Vec::from_iter((answering <= all / 2).then(|| {
        let what =
            format!("Only {answering} of {all} voters can be reached, and a leader needs {}.", all / 2 + 1);
        problem(
            what,
            html! {
                "Start the others, or repair the network. If they are lost for good, see "
                code { "tidemark cluster force-new --help" } "."
            },
        )
    }));
    for member in &cluster.members {
        problems.extend(
            [
                absence(member),
                unhealthy_disk(member),
                drained(member),
                lag(member),
                disk(member),
                clock(member, cluster),
                nats(member),
            ]
            .into_iter()
            .flatten(),
        );
        problems.extend(certificates(member, now_ms));
        problems.extend(member.costly_conditions.iter().take(LISTED_MAX).map(costly));
    }
    problems
}

pub(crate) fn of_retention(boundaries: &[v1::Boundary], now_ms: u64) -> impl Iterator<Item = Problem> {
    let problems = boundaries.iter().filter_map(move |boundary| retention::problem(boundary, None, now_ms));
    problems.take(LISTED_MAX).map(|(mut what, next)| {
        what[..1].make_ascii_uppercase();
        warning(what + ".", html! { "The boundary grows meanwhile. Next: " code { (next) } })
    })
}

pub(crate) fn of_schedule(node: &v1::GetNodeStateResponse) -> Option<Problem> {
    let what = format!("A scheduled event is late by {}.", duration_ms(node.undecided_ms));
    let next = html! {
        "It needs a leader with room on its disks, and an index for its condition. The leader's log names the cause."
    };
    (node.undecided_ms > UNDECIDED_MS_MAX).then(|| problem(what, next))
}

fn absence(member: &MemberInfo) -> Option<Problem> {
    let next = html! {
        "Start it, or check the network to " (member.peer_address) ". " span.muted { "(" (member.problem) ")" }
    };
    (!member.reachable).then(|| problem(format!("Node {} does not answer.", member.node_id), next))
}

fn unhealthy_disk(member: &MemberInfo) -> Option<Problem> {
    let what = format!("The disk of node {} is unhealthy: {}.", member.node_id, member.disk_problem);
    let next = html! { "Check its volume. The node catches up by itself once the disk recovers." };
    (!member.disk_problem.is_empty()).then(|| problem(what, next))
}

fn drained(member: &MemberInfo) -> Option<Problem> {
    let next =
        html! { "Restart it, or run " code { "tidemark cluster drain " (member.node_id) " --undo" } "." };
    member.draining.then(|| problem(format!("Node {} is drained.", member.node_id), next))
}

fn lag(member: &MemberInfo) -> Option<Problem> {
    let what = format!("Node {} lags by {} entries.", member.node_id, grouped(member.lag_entries));
    let next = html! {
        "It catches up by itself. If the number grows, compare its sync time with that of the others, and check its network."
    };
    (member.reachable && member.lag_entries > LAG_ENTRIES).then(|| warning(what, next))
}

fn disk(member: &MemberInfo) -> Option<Problem> {
    let (id, free, needed) = (member.node_id, member.free_bytes?, bytes(member.min_free_bytes));
    let next = html! { "Enlarge the disk, or delete a boundary. Saves stop unless most voters have " (needed) " free." };
    if free < member.min_free_bytes {
        return Some(problem(format!("The disk of node {id} is full: {} are free.", bytes(free)), next));
    }
    is_filling(member)
        .then(|| warning(format!("The disk of node {id} is filling up: {} are free.", bytes(free)), next))
}

fn clock(member: &MemberInfo, cluster: &v1::GetClusterInfoResponse) -> Option<Problem> {
    let offset_ms = member.clock_offset_ms?.unsigned_abs();
    let what = format!("The clock of node {} is off by {} ms.", member.node_id, grouped(offset_ms));
    (offset_ms > cluster.max_clock_offset_ms).then(|| warning(what, html! { "Check NTP on its machine." }))
}

fn nats(member: &MemberInfo) -> Option<Problem> {
    let next = html! {
        "Check NATS and the node's " code { "nats" } " settings. " span.muted { "(" (member.nats_problem) ")" }
    };
    (!member.nats_problem.is_empty())
        .then(|| warning(format!("Node {} cannot reach NATS.", member.node_id), next))
}

fn certificates(member: &MemberInfo, now_ms: u64) -> impl Iterator<Item = Problem> {
    let both = [
        ("server", "tls", member.certificate_expires_at_ms),
        ("peer", "peer_tls", member.peer_certificate_expires_at_ms),
    ];
    both.into_iter().filter_map(move |(kind, section, ends_ms)| {
        let ends_ms = ends_ms.filter(|ends_ms| *ends_ms < now_ms.saturating_add(CERTIFICATE_WARNING_MS))?;
        let subject = format!("Node {}'s {kind} certificate", member.node_id);
        let next = html! {
            "Its expiry date is " (time::of_ms(ends_ms)) ". Replace the files that "
            code { (section) } " names; the node reloads them. "
            code { "tidemark cert" } " makes new ones."
        };
        Some(match ends_ms.checked_sub(now_ms) {
            Some(left_ms) => warning(format!("{subject} expires in {}.", duration_ms(left_ms)), next),
            None => problem(format!("{subject} has expired."), next),
        })
    })
}

fn costly(condition: &v1::CostlyCondition) -> Problem {
    let what = format!(
        "A condition in {} uses {} % of the scan budget.",
        condition.boundary, condition.budget_percent
    );
    let next = html! {
        "It will be refused as the boundary grows. "
        @if condition.fields.is_empty() { "Compare a field with = in its query." } @else {
            a href=(links::new_index(&condition.boundary, &condition.fields)) { "Create an index on " (condition.fields.join(", ")) }
        }
    };
    warning(what, next)
}

pub(crate) fn of_groups(groups: &[v1::Group]) -> Vec<Problem> {
    let mut parking: Vec<_> = groups.iter().filter(|group| group.parked > 0).collect();
    parking.sort_by_key(|group| Reverse(group.parked));
    let one = |group: &v1::Group| {
        let name = group.definition.as_ref().map_or("", |definition| &definition.name);
        let next = html! {
            a href=(links::group(&group.boundary, name)) { "See why they failed" } ", then deliver them again or skip them."
        };
        warning(
            format!("The group {name} of {} has parked {}.", group.boundary, counted(group.parked, "event")),
            next,
        )
    };
    some_of(parking.into_iter().map(one), "groups have parked events", links::GROUPS)
}

pub(crate) fn of_relays(leases: &[v1::Lease]) -> Vec<Problem> {
    let one = |lease: &v1::Lease| {
        let relay = lease.relay.as_ref()?;
        let (subject, cause) =
            (format!("The relay of {}", lease.boundary), html! { span.muted { "(" (relay.last_error) ")" } });
        match relay.state() {
            RelayState::Stopped => Some(problem(
                format!("{subject} has stopped."),
                html! { "It publishes nothing until you remove the cause. " (cause) },
            )),
            RelayState::Retrying => {
                Some(warning(format!("{subject} fails and tries again."), html! { "Check NATS. " (cause) }))
            }
            RelayState::Connecting | RelayState::Running | RelayState::Unspecified => None,
        }
    };
    let mut problems: Vec<_> = leases.iter().filter_map(one).collect();
    problems.sort_by_key(|problem| problem.weight);
    some_of(problems.into_iter(), "relays do not publish", links::LEASES)
}

/// The first problems, and one for the others.
fn some_of(mut problems: impl ExactSizeIterator<Item = Problem>, plural: &str, link: &str) -> Vec<Problem> {
    let all = problems.len();
    let rest = (all > LISTED_MAX)
        .then(|| warning(format!("In all, {all} {plural}."), html! { a href=(link) { "See the list" } }));
    problems.by_ref().take(LISTED_MAX).chain(rest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: u64 = 1_000_000_000_000;

    fn said(problems: Vec<Problem>) -> Vec<String> {
        problems.into_iter().map(|problem| format!("{:?}: {}", problem.weight, problem.what)).collect()
    }

    fn cluster(change: fn(&mut MemberInfo)) -> Vec<String> {
        let member = |node_id| MemberInfo {
            node_id,
            voter: true,
            reachable: true,
            disk_bytes: 100 << 30,
            free_bytes: Some(10 << 30),
            min_free_bytes: 1 << 30,
            lag_entries: LAG_ENTRIES,
            certificate_expires_at_ms: Some(NOW_MS + CERTIFICATE_WARNING_MS),
            ..Default::default()
        };
        let mut members = vec![member(1), member(2), member(3)];
        change(&mut members[1]);
        said(of_cluster(
            &v1::GetClusterInfoResponse {
                members,
                leader_id: 2,
                max_clock_offset_ms: 500,
                ..Default::default()
            },
            NOW_MS,
        ))
    }

    #[test]
    fn each_trouble_of_a_member_is_named_and_a_healthy_cluster_has_none() {
        assert_eq!(cluster(|_| {}), [""; 0]);
        assert_eq!(cluster(|node| node.reachable = false), ["Problem: Node 2 does not answer."]);
        assert_eq!(cluster(|node| node.lag_entries = 1_200), ["Warning: Node 2 lags by 1,200 entries."]);
        assert_eq!(
            cluster(|node| node.free_bytes = Some(8 << 30)),
            ["Warning: The disk of node 2 is filling up: 8.0 GiB are free."]
        );
        assert_eq!(
            cluster(|node| node.free_bytes = Some(1 << 20)),
            ["Problem: The disk of node 2 is full: 1.0 MiB are free."]
        );
        assert_eq!(
            cluster(|node| node.clock_offset_ms = Some(-501)),
            ["Warning: The clock of node 2 is off by 501 ms."]
        );
        assert_eq!(
            cluster(|node| node.certificate_expires_at_ms = Some(NOW_MS + 86_400_000)),
            ["Warning: Node 2's server certificate expires in 1d 0h."]
        );
        assert_eq!(
            cluster(|node| node.peer_certificate_expires_at_ms = Some(NOW_MS - 1)),
            ["Problem: Node 2's peer certificate has expired."]
        );
    }

    #[test]
    fn a_schedule_is_late_after_ten_seconds() {
        let late =
            |undecided_ms| of_schedule(&v1::GetNodeStateResponse { undecided_ms, ..Default::default() });
        assert_eq!(
            said([10_000, 61_000].into_iter().filter_map(late).collect()),
            ["Problem: A scheduled event is late by 1m 1s."]
        );
    }

    #[test]
    fn stopped_relays_come_first_and_many_are_summed_up() {
        let lease = |(index, state): (usize, RelayState)| v1::Lease {
            boundary: format!("b{index}"),
            relay: Some(v1::RelayStatus { state: state.into(), ..Default::default() }),
            ..Default::default()
        };
        let states = [RelayState::Retrying; 6].into_iter().chain([RelayState::Running, RelayState::Stopped]);
        let said = said(of_relays(&Vec::from_iter(states.enumerate().map(lease))));
        assert_eq!(
            [&said[0], &said[5]],
            ["Problem: The relay of b7 has stopped.", "Warning: In all, 7 relays do not publish."]
        );
    }
}
