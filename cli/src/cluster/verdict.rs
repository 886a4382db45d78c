//! The health of a cluster in one word and one sentence.

use std::time::{SystemTime, UNIX_EPOCH};

pub use tidemark_proto::text::health::LAG_ENTRIES;
use tidemark_proto::{
    text::health::{self, Problem, Severity},
    v1::GetClusterInfoResponse,
};

/// The health of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// All members are up to date.
    Good,
    /// It has a quorum, but a member is missing, lags or has a full disk.
    Degraded,
    /// It takes no writes.
    Down,
}

impl Health {
    /// The name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Good => "good",
            Self::Degraded => "degraded",
            Self::Down => "down",
        }
    }
}

/// The health of the cluster and its explanation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    /// The health of the cluster.
    pub health: Health,
    /// In words.
    pub text: String,
}

/// Judges what one node knows of all members.
pub fn verdict(info: &GetClusterInfoResponse) -> Verdict {
    let problems = problems(info);
    let health = match problems.first().map(|worst| worst.severity) {
        _ if health::lacks_permission(info) => {
            let text = "the state of the members needs the permission OBSERVE".to_owned();
            return Verdict { health: Health::Down, text };
        }
        Some(Severity::Outage) => Health::Down,
        Some(Severity::Problem) => Health::Degraded,
        _ => Health::Good,
    };
    let serious = problems.iter().filter(|problem| problem.severity != Severity::Warning);
    let clauses = serious.map(|problem| problem.what.clone()).chain([health::summary(info, &problems)]);
    Verdict { health, text: Vec::from_iter(clauses).join("; ") }
}

pub(super) fn problems(info: &GetClusterInfoResponse) -> Vec<Problem> {
    health::problems(
        info,
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64,
    )
}

#[cfg(test)]
mod tests {
    use tidemark_proto::v1::MemberInfo;

    use super::*;

    #[test]
    fn the_worst_problem_decides_and_a_warning_does_not_count() {
        let with_silent = |silent: u64| {
            let member = |node_id| MemberInfo {
                node_id,
                peer_address: format!("db{node_id}:7401"),
                voter: true,
                feature_level: tidemark_proto::FEATURE_LEVEL_BASELINE,
                reachable: node_id > silent,
                nats_problem: "refused".to_owned(),
                ..MemberInfo::default()
            };
            verdict(&GetClusterInfoResponse {
                leader_id: 3,
                members: (1..=3).map(member).collect(),
                ..Default::default()
            })
        };
        assert_eq!(
            [0, 1, 2].map(|silent| with_silent(silent).health),
            [Health::Good, Health::Degraded, Health::Down]
        );
        assert_eq!(with_silent(1).text, "node 1 is unreachable; writes go on, but no further node may fail");
    }
}
