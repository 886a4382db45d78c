//! What is wrong right now, each with the next step.

use std::cmp::Reverse;

use maud::{Markup, html};
use tidemark_proto::{
    text::{
        figures::{counted, duration_ms},
        groups,
        health::{self, Severity},
        retention,
    },
    v1::{self, RelayState},
};

use crate::links;

/// A conditional event is late after this time.
const UNDECIDED_MS_MAX: u64 = 10_000;

/// Problems of one kind that are shown one by one.
const LISTED_MAX: usize = 5;

pub(crate) struct Problem {
    severity: Severity,
    what: String,
    next: Markup,
}

fn problem(what: String, next: Markup) -> Problem {
    Problem { severity: Severity::Problem, what, next }
}

fn warning(what: String, next: Markup) -> Problem {
    Problem { severity: Severity::Warning, what, next }
}

/// The worst first; nothing if there is none.
pub(crate) fn list(mut problems: Vec<Problem>) -> Markup {
    problems.sort_by_key(|problem| problem.severity);
    html! {
        @if !problems.is_empty() {
            ul.problems {
                @for Problem { severity, what, next } in problems {
                    li {
                        span.badge.bad[severity != Severity::Warning].warn[severity == Severity::Warning] { (format!("{severity:?}")) }
                        div { strong { (what) } p { (next) } }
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
        Self { severity, what: what + ".", next }
    }
}

pub(crate) fn of_cluster(cluster: &v1::GetClusterInfoResponse, now_ms: u64) -> Vec<Problem> {
    health::problems(cluster, now_ms).into_iter().map(Problem::from).collect()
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
            a href=(links::group(&group.boundary, name)) { "See why they failed" } ", then deliver them again or skip them."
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

pub(crate) fn of_subscribers(subscriptions: &[v1::Subscription]) -> Vec<Problem> {
    let failures =
        Vec::from_iter(subscriptions.iter().filter_map(health::subscriber_failure).map(Problem::from));
    some_of(failures.into_iter(), "subscribers have failed", links::LEASES)
}

pub(crate) fn of_consumers(boundary: &str, group: &v1::Group) -> Vec<Problem> {
    let differs = |text| {
        health::Problem::new(
            Severity::Warning,
            "a consumer expects another definition",
            format!("It is told: {text}."),
        )
    };
    let differences = groups::differences(group).take(LISTED_MAX).map(differs);
    health::blocked_group(boundary, group).into_iter().chain(differences).map(Problem::from).collect()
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
