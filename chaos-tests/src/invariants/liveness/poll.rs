//! What the nodes say when an operator asks them all.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use tidemark_proto::{
    text::health::{self, Problem, Severity},
    v1::GetClusterInfoResponse,
};

/// One round of questions to all nodes.
#[derive(Clone, Debug, Default)]
pub struct Poll {
    /// From the first question until the last response or timeout.
    pub during: Range<Duration>,
    /// Every node that was asked, by its id.
    pub nodes: BTreeMap<u64, Account>,
}

/// The responses of one node. What it has not answered, or was not asked, is absent and is not judged.
#[derive(Clone, Debug, Default)]
pub struct Account {
    /// `cluster status`, asked at this node.
    pub status: Option<Status>,
    /// Whether `/readyz?quorum` passes.
    pub is_ready: Option<bool>,
    /// The [alerts](super::raised_alerts) that its metrics raise.
    pub alerts: Option<Vec<String>>,
}

/// What one node says in `cluster status`. The indexes are its own.
#[derive(Clone, Debug, Default)]
pub struct Status {
    /// The term that it knows.
    pub term: u64,
    /// Its last entry.
    pub log_index: u64,
    /// The last entry that it knows to be committed.
    pub committed_index: u64,
    /// The last entry that it has applied.
    pub applied_index: u64,
    /// The members that it knows as voters.
    pub voters: Vec<u64>,
    /// All but the warnings.
    pub problems: Vec<Problem>,
}

impl Status {
    /// Judges a response as `cluster status` does at the wall time `now_ms`.
    pub fn of(info: &GetClusterInfoResponse, now_ms: u64) -> Self {
        let own = info.members.iter().find(|member| member.node_id == info.node_id);
        let voters = info.members.iter().filter(|member| member.voter);
        let mut problems = health::problems(info, now_ms);
        problems.retain(|problem| problem.severity != Severity::Warning);
        Self {
            term: info.term,
            log_index: own.map_or(0, |own| own.last_log_index),
            committed_index: own.map_or(0, |own| own.committed_index),
            applied_index: own.map_or(0, |own| own.applied_index),
            voters: voters.map(|member| member.node_id).collect(),
            problems,
        }
    }

    pub(super) fn reports_outage(&self) -> bool {
        self.problems.iter().any(|problem| problem.severity == Severity::Outage)
    }

    /// Whether the text of a problem has the words "node" and `id` in a row.
    pub(super) fn names(&self, id: u64) -> bool {
        let id = id.to_string();
        self.problems.iter().any(|problem| {
            let words = Vec::from_iter(problem.what.split(|letter: char| !letter.is_alphanumeric()));
            words.windows(2).any(|pair| pair == ["node", id.as_str()])
        })
    }

    /// The problems in one quotation.
    pub(super) fn quoted(&self) -> String {
        if self.problems.is_empty() {
            return "that all is well".to_owned();
        }
        let clauses = Vec::from_iter(self.problems.iter().map(|problem| problem.what.as_str()));
        format!("\"{}\"", clauses.join("; "))
    }
}

impl Poll {
    /// The status of one node, if it has responded.
    pub fn status(&self, id: u64) -> Option<&Status> {
        self.nodes.get(&id)?.status.as_ref()
    }

    /// The nodes that have responded, with their status.
    pub fn statuses(&self) -> impl Iterator<Item = (u64, &Status)> {
        self.nodes.iter().filter_map(|(id, account)| Some((*id, account.status.as_ref()?)))
    }

    /// The last entry that any node knows to be committed.
    pub fn committed_index(&self) -> u64 {
        self.statuses().map(|(_, status)| status.committed_index).max().unwrap_or(0)
    }

    /// The latest term that any node knows.
    pub fn term(&self) -> u64 {
        self.statuses().map(|(_, status)| status.term).max().unwrap_or(0)
    }

    /// Whether every node that runs has passed `/readyz?quorum`.
    pub(super) fn all_are_ready(&self) -> bool {
        self.all_running(|account| account.is_ready == Some(true))
    }

    /// Whether every node that runs was scraped, and no alert fires.
    pub(super) fn alerts_are_quiet(&self) -> bool {
        let scraped = self.nodes.values().filter_map(|account| account.alerts.as_ref());
        let fires = |name: &String| {
            !super::alerts::needs_all_nodes(name) || scraped.clone().all(|alerts| alerts.contains(name))
        };
        self.all_running(|account| account.alerts.as_ref().is_some_and(|alerts| !alerts.iter().any(fires)))
    }

    /// Whether some node has responded in any way, and `holds` for all that have.
    fn all_running(&self, holds: impl Fn(&Account) -> bool) -> bool {
        let has_responded = |account: &&Account| {
            account.status.is_some() || account.is_ready.is_some() || account.alerts.is_some()
        };
        let mut running = self.nodes.values().filter(has_responded).peekable();
        running.peek().is_some() && running.all(holds)
    }
}
