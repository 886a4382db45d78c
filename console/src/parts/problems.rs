//! What is wrong right now, each with the next step.

use std::cmp::Reverse;

use maud::{Html, html};
use tidemark_proto::{
    text::{
        figures::{counted, duration_ms},
        groups,
        health::{self, Severity},
        retention, scrub,
    },
    v1::{self, RelayState},
};

use super::quote;
use crate::{links, visit::Visit};

/// A conditional event is late after this time.
const UNDECIDED_MS_MAX: u64 = 10_000;

/// A group is behind if its oldest event has waited this long, as in the alert `TidemarkGroupStalled`.
const BACKLOG_MS_MAX: u64 = 900_000;

/// Without a consumer, it is also behind with this many events.
const UNATTENDED_EVENTS_MAX: u64 = 1_000;

/// Problems of one kind that are shown one by one.
const LISTED_MAX: usize = 5;

pub(crate) struct Problem {
    severity: Severity,
    what: String,
    /// What a user or a program has said about it.
    quoted: String,
    next: Html,
}

impl Problem {
    fn quoting(self, text: &str) -> Self {
        Self { quoted: text.to_owned(), ..self }
    }
}

fn problem(what: String, next: Html) -> Problem {
    Problem { severity: Severity::Problem, what, quoted: String::new(), next }
}

fn warning(what: String, next: Html) -> Problem {
    Problem { severity: Severity::Warning, what, quoted: String::new(), next }
}

/// The worst first; nothing if there is none.
pub(crate) fn list(mut problems: Vec<Problem>) -> Html {
    problems.sort_by_key(|problem| problem.severity);
    html! {
        @if !problems.is_empty() {
            ul.problems {
                @for Problem { severity, what, quoted, next } in problems {
                    li {
                        span.badge.bad[severity != Severity::Warning].warn[severity == Severity::Warning] { (format!("{severity:?}")) }
                        div { strong { (what) } (quote::of(&quoted)) p { (next) } }
                    }
                }
            }
        }
    }
}

impl From<health::Problem> for Problem {
    fn from(health::Problem { severity, mut what, next, needs_index, .. }: health::Problem) -> Self {
        if let Some(first) = what.get_mut(..1) {
            first.make_ascii_uppercase();
        }
        let next = html! {
            @for (index, part) in next.split('`').enumerate() {
                @if index % 2 == 1 { code { (part) } } @else { (part) }
            }
            @if let Some(costly) = needs_index {
                " " a href=(links::new_index(&costly.boundary, &costly.fields)) { "Create an index on " (costly.fields.join(", ")) }
            }
        };
        Self { severity, what: what + ".", quoted: String::new(), next }
    }
}

pub(crate) fn of_cluster(cluster: &v1::GetClusterInfoResponse, now_ms: u64) -> Vec<Problem> {
    health::problems(cluster, now_ms).into_iter().map(Problem::from).collect()
}

pub(crate) fn of_scrub(cluster: &v1::GetClusterInfoResponse) -> Option<Problem> {
    let obstacle = scrub::obstacle(cluster)?;
    let next = html! {
        "Until it ends, removed and erased data stays in the members' files. " a href=(links::CLUSTER) { "See what each member does" }
    };
    Some(warning(format!("The scrub is blocked: {obstacle}."), next))
}

pub(crate) fn of_retention(boundaries: &[v1::Boundary], now_ms: u64) -> impl Iterator<Item = Problem> {
    let problems = boundaries.iter().filter_map(move |boundary| retention::problem(boundary, None, now_ms));
    problems.take(LISTED_MAX).map(|(what, next)| {
        health::Problem::new(Severity::Warning, what, format!("The boundary grows meanwhile. Next: `{next}`"))
            .into()
    })
}

pub(crate) fn of_schedule(node: &v1::GetNodeStateResponse) -> Option<Problem> {
    let what = format!("A scheduled event is late by {}.", duration_ms(node.undecided_ms));
    let next = html! {
        "It needs a leader with room on its disks, and an index for its condition. The leader's log names the cause."
    };
    (node.undecided_ms > UNDECIDED_MS_MAX).then(|| problem(what, next))
}

pub(crate) fn of_groups(groups: &[v1::Group]) -> Vec<Problem> {
    let mut parking: Vec<_> = groups.iter().filter(|group| group.parked > 0).collect();
    parking.sort_by_key(|group| Reverse(group.parked));
    let one = |group: &v1::Group| {
        let name = group.definition.as_ref().map_or("", |definition| &definition.name);
        let next = html! {
            a href=(links::group(&group.boundary, name)) { "See why they failed" } ", then deliver them again or purge them."
        };
        warning(
            format!("The group {name} of {} has parked {}.", group.boundary, counted(group.parked, "event")),
            next,
        )
    };
    let blocked = Vec::from_iter(
        groups.iter().filter_map(|group| health::blocked_group(&group.boundary, group)).map(Problem::from),
    );
    let mut problems = some_of(blocked.into_iter(), "groups deliver no new events", links::GROUPS);
    problems.extend(some_of(parking.into_iter().map(one), "groups have parked events", links::GROUPS));
    problems
}

/// Whether the group is behind, if it has no consumer. Only the leader knows that.
pub(crate) fn may_be_behind(visit: &Visit, group: &v1::Group) -> bool {
    // Without READ, the backlog may be the size of the whole boundary.
    let is_counted = group.backlog_is_exact || visit.may(v1::Right::Read, &group.boundary);
    let is_long = is_counted && group.oldest_unsettled_ms > 0 && group.backlog >= UNATTENDED_EVENTS_MAX;
    is_long || group.oldest_unsettled_ms >= BACKLOG_MS_MAX
}

/// `groups` have their consumers.
pub(crate) fn of_backlogs(visit: &Visit, groups: &[v1::Group]) -> Vec<Problem> {
    let one = |group: &v1::Group| {
        let name = &group.definition.as_ref()?.name;
        let at_most = if group.backlog_is_exact { "" } else { "up to " };
        let behind = format!(
            "The group {name} of {} is {at_most}{} behind",
            group.boundary,
            counted(group.backlog, "event")
        );
        let age = format!("The oldest has waited for {}. ", duration_ms(group.oldest_unsettled_ms));
        let link = html! { a href=(links::group(&group.boundary, name)) { "See the group" } };
        if group.consumers.is_empty() && may_be_behind(visit, group) {
            let next =
                html! { (age) "Start its workers, or delete the group if it is no longer needed. " (link) };
            Some(warning(format!("{behind}, and has no consumer."), next))
        } else {
            let next = html! { (age) "Check its workers, or add some. " (link) };
            (group.oldest_unsettled_ms >= BACKLOG_MS_MAX).then(|| warning(format!("{behind}."), next))
        }
    };
    some_of(Vec::from_iter(groups.iter().filter_map(one)).into_iter(), "groups are behind", links::GROUPS)
}

pub(crate) fn of_subscribers(subscriptions: &[v1::Subscription]) -> Vec<Problem> {
    let one = |subscription: &v1::Subscription| {
        let mut without_message = subscription.clone();
        let message = std::mem::take(&mut without_message.failure.as_mut()?.message);
        Some(Problem::from(health::subscriber_failure(&without_message)?).quoting(&message))
    };
    let failures = Vec::from_iter(subscriptions.iter().filter_map(one));
    some_of(failures.into_iter(), "subscribers have failed", links::SUBSCRIBERS)
}

pub(crate) fn of_consumers(boundary: &str, group: &v1::Group) -> Vec<Problem> {
    let differs = |text: &str| {
        let next = html! { "It gets this warning each time it connects." };
        warning("A consumer expects another definition.".to_owned(), next).quoting(text)
    };
    let differences = groups::differences(group).take(LISTED_MAX).map(differs);
    health::blocked_group(boundary, group).into_iter().map(Problem::from).chain(differences).collect()
}

pub(crate) fn of_relays(leases: &[v1::Lease]) -> Vec<Problem> {
    let one = |lease: &v1::Lease| {
        let relay = lease.relay.as_ref()?;
        let subject = format!("The relay of {}", lease.boundary);
        match relay.state() {
            RelayState::Stopped => {
                let next = html! { "It publishes nothing until you remove the cause." };
                Some(problem(format!("{subject} has stopped."), next).quoting(&relay.last_error))
            }
            RelayState::Retrying => Some(
                warning(format!("{subject} fails and tries again."), html! { "Check NATS." })
                    .quoting(&relay.last_error),
            ),
            RelayState::Connecting | RelayState::Running | RelayState::Unspecified => None,
        }
    };
    let mut problems: Vec<_> = leases.iter().filter_map(one).collect();
    problems.sort_by_key(|problem| problem.severity);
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

    fn said(problems: Vec<Problem>) -> Vec<String> {
        problems.into_iter().map(|problem| format!("{:?}: {}", problem.severity, problem.what)).collect()
    }

    #[test]
    fn a_judged_problem_becomes_a_sentence_and_its_commands_code() {
        let shown = Problem::from(health::Problem::new(Severity::Outage, "node 2 is <gone>", "Run `a <b>`."));
        assert_eq!(shown.what, "Node 2 is <gone>.");
        assert_eq!(shown.next.into_string(), "Run <code>a &lt;b&gt;</code>.");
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
