//! What must hold after a failover, and how the demo reports it.

use std::{collections::HashMap, time::Duration};

use serde_json::json;

use super::securing::Secured;
use super::{departures::Contest, ledger::Record};
use crate::{
    exit::CliError,
    output::{Form, Output, Table, Tone, grouped},
};

/// Differences between what was acknowledged and what is readable. All zero: nothing was broken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Events read.
    pub readable: u64,
    /// Acknowledged events that are not readable.
    pub lost: u64,
    /// Events that are readable more often than they were acknowledged; never acknowledged ones included.
    pub surplus: u64,
    /// Events that are readable with other data.
    pub changed: u64,
    /// Places where an event is followed by one that was acknowledged before it.
    pub reordered: u64,
    /// Positions that are not larger than the one before.
    pub positions_back: u64,
}

impl Findings {
    /// Whether it is exactly what was acknowledged, in its order.
    fn is_same(&self, acknowledged: u64) -> bool {
        *self == Self { readable: acknowledged, ..Self::default() } && acknowledged > 0
    }

    fn shown(&self) -> String {
        format!(
            "{} events, {} missing, {} too many, {} out of order",
            grouped(self.readable),
            grouped(self.lost),
            grouped(self.surplus),
            grouped(self.reordered + self.positions_back)
        )
    }
}

/// Compares the events acknowledged, in the order of the input, with the events read, in the order of positions.
pub fn compare(acknowledged: &[Record], read: &[Record], positions: &[(i64, i64)]) -> Findings {
    let mut expected: HashMap<&str, Vec<usize>> = HashMap::new();
    for (index, record) in acknowledged.iter().enumerate().rev() {
        expected.entry(&record.event_id).or_default().push(index);
    }
    let mut findings = Findings { readable: read.len() as u64, ..Findings::default() };
    let mut before = None;
    for record in read {
        // Of several acknowledged events with one id, the earliest that was not yet read.
        let Some(index) = expected.get_mut(record.event_id.as_str()).and_then(Vec::pop) else {
            findings.surplus += 1;
            continue;
        };
        findings.changed += u64::from(acknowledged[index].data != record.data);
        findings.reordered += u64::from(before.is_some_and(|before| index < before));
        before = Some(index);
    }
    findings.lost = expected.values().map(|left| left.len() as u64).sum();
    findings.positions_back = positions.windows(2).filter(|pair| pair[0] >= pair[1]).count() as u64;
    findings
}

/// What the demo saw.
#[derive(Debug)]
pub struct Report {
    /// Events acknowledged.
    pub acknowledged: u64,
    /// Attempts that had to be repeated, beside those that the client repeated by itself.
    pub retries: u64,
    /// The node that was killed.
    pub killed: u64,
    /// Events acknowledged at that time.
    pub killed_at: u64,
    /// Lines of the input.
    pub total: u64,
    /// The node that led afterwards.
    pub new_leader: u64,
    /// From the kill until the others knew the new leader.
    pub election: Duration,
    /// The longest time without an acknowledged save after the kill.
    pub pause: Duration,
    /// Time from the restart of the killed node until it lagged no more than a healthy one.
    pub caught_up_in: Duration,
    /// What the comparison found.
    pub findings: Findings,
    /// What the comparison with the live subscription found.
    pub followed: Findings,
    /// How many nodes served it, one after the other.
    pub followed_at: usize,
    /// What the comparison with the relay's stream found, or why it cannot be read; nothing without NATS.
    pub relayed: Option<Result<Findings, String>>,
    /// The results of the contradicting commands.
    pub contest: Contest,
    /// What happened when the cluster was secured.
    pub secured: Secured,
    /// Replicas compared.
    pub replicas: u64,
    /// Whether all digests agree.
    pub replicas_equal: bool,
}

struct Check {
    what: &'static str,
    holds: bool,
    detail: String,
}

impl Report {
    /// Whether every promise was kept.
    pub fn holds(&self) -> bool {
        self.checks().iter().all(|check| check.holds)
    }

    fn checks(&self) -> Vec<Check> {
        let (found, secured) = (&self.findings, &self.secured);
        let check = |what, holds, detail| Check { what, holds, detail };
        let mut checks = vec![
            check(
                "a live subscription had it all",
                self.followed.is_same(self.acknowledged),
                format!("{}; {} nodes served it", self.followed.shown(), self.followed_at),
            ),
            check(
                "acknowledged = readable",
                found.lost == 0
                    && found.surplus == 0
                    && self.acknowledged == found.readable
                    && found.readable > 0,
                format!(
                    "{} acknowledged, {} readable, {} lost, {} too many",
                    grouped(self.acknowledged),
                    grouped(found.readable),
                    grouped(found.lost),
                    grouped(found.surplus)
                ),
            ),
            check(
                "order of the input kept",
                found.reordered == 0,
                format!("{} out of order", grouped(found.reordered)),
            ),
            check("data unchanged", found.changed == 0, format!("{} changed", grouped(found.changed))),
            check(
                "positions strictly increase",
                found.positions_back == 0,
                format!("{} not larger than the one before", grouped(found.positions_back)),
            ),
            check(
                "one of each pair won",
                self.contest.holds(),
                format!(
                    "{} contradicting pairs, {} with one winner, {} conflicts, {} impossible movements",
                    grouped(self.contest.pairs),
                    grouped(self.contest.one_winner),
                    grouped(self.contest.conflicts),
                    grouped(self.contest.impossible)
                ),
            ),
            check(
                "replicas equal",
                self.replicas_equal && self.replicas == super::NODES,
                format!("digests of {} replicas compared", self.replicas),
            ),
            check(
                "leader killed in the middle",
                self.killed_at < self.total && self.new_leader != self.killed,
                format!(
                    "node {} at event {}; node {} led after {:.2} s",
                    self.killed,
                    grouped(self.killed_at),
                    self.new_leader,
                    self.election.as_secs_f64()
                ),
            ),
            check(
                "secured while programs wrote",
                secured.wrong == 0
                    && secured.failed_early == 0
                    && secured.refused_stranger
                    && secured.acknowledged > 0,
                format!(
                    "{} appends, {} lost or too many, {} failed with the permission; the stranger was {}refused",
                    grouped(secured.acknowledged),
                    secured.wrong,
                    secured.failed_early,
                    if secured.refused_stranger { "" } else { "not " }
                ),
            ),
            check(
                "a revoked token stopped",
                secured.revoked_after.is_some_and(|after| after < Duration::from_secs(1)),
                secured.revoked_after.map_or_else(
                    || "it went on".to_owned(),
                    |after| format!("after {} ms", after.as_millis()),
                ),
            ),
        ];
        checks.extend(self.relayed.as_ref().map(|relayed| match relayed {
            Ok(relayed) => {
                check("the relay published it all", relayed.is_same(self.acknowledged), relayed.shown())
            }
            Err(error) => check("the relay published it all", false, error.clone()),
        }));
        checks
    }

    /// The summary.
    pub fn print(&self, output: Output) -> Result<(), CliError> {
        let checks = self.checks();
        if output.form() == Form::Json {
            let checks = checks.iter().map(|check| json!({"check": check.what, "holds": check.holds}));
            return output.json(&json!({
                "holds": self.holds(), "checks": checks.collect::<Vec<_>>(),
                "acknowledged": self.acknowledged, "readable": self.findings.readable, "lost": self.findings.lost,
                "surplus": self.findings.surplus, "changed": self.findings.changed,
                "reordered": self.findings.reordered, "positions_back": self.findings.positions_back,
                "contradicting_pairs": self.contest.pairs, "pairs_with_one_winner": self.contest.one_winner,
                "conflicts": self.contest.conflicts, "impossible_movements": self.contest.impossible,
                "followed": self.followed.readable, "followed_at_nodes": self.followed_at,
                "relayed": self.relayed.as_ref().and_then(|relayed| relayed.as_ref().ok()).map(|found| found.readable),
                "killed_node": self.killed, "new_leader": self.new_leader, "retries": self.retries,
                "election_ms": self.election.as_millis() as u64,
                "without_leader_ms": self.pause.as_millis() as u64,
                "catch_up_ms": self.caught_up_in.as_millis() as u64,
            }));
        }
        let mut table = Table::new(["check", "result", "detail"]);
        for check in &checks {
            let result = if check.holds { "ok" } else { "BROKEN" };
            table.row([check.what.to_owned(), result.to_owned(), check.detail.clone()]);
        }
        table.print(&output)?;
        output.line(format!(
            "appends paused for {} ms after the kill; the killed node had caught up {:.2} s after its restart",
            self.pause.as_millis(),
            self.caught_up_in.as_secs_f64()
        ))?;
        let (tone, text) = if self.holds() {
            (Tone::Good, "every promise was kept")
        } else {
            (Tone::Bad, "a promise was broken")
        };
        output.line_in(tone, text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(ids: &[&str]) -> Vec<Record> {
        ids.iter().map(|id| Record::new(id, id.as_bytes())).collect()
    }

    fn found(read: &[&str]) -> Findings {
        let positions: Vec<(i64, i64)> = (0..read.len() as i64).map(|index| (1, index)).collect();
        compare(&records(&["a", "b", "c", "c"]), &records(read), &positions)
    }

    #[test]
    fn the_same_events_in_the_same_order_break_nothing() {
        assert_eq!(found(&["a", "b", "c", "c"]), Findings { readable: 4, ..Findings::default() });
    }

    #[test]
    fn each_broken_promise_is_told_apart() {
        assert_eq!(found(&["a", "c", "c"]).lost, 1);
        assert_eq!(found(&["a", "b", "c", "c", "c"]).surplus, 1);
        assert_eq!(found(&["a", "b", "x", "c", "c"]).surplus, 1);
        assert_eq!(found(&["b", "a", "c", "c"]).reordered, 1);
        let mut changed = records(&["a", "b", "c", "c"]);
        changed[1].data = [0; 32];
        assert_eq!(compare(&records(&["a", "b", "c", "c"]), &changed, &[]).changed, 1);
        assert_eq!(compare(&[], &[], &[(1, 1), (1, 1), (0, 5), (2, 0)]).positions_back, 2);
    }

    fn kept() -> Report {
        Report {
            acknowledged: 4,
            retries: 0,
            killed: 1,
            killed_at: 2,
            total: 4,
            new_leader: 2,
            election: Duration::ZERO,
            pause: Duration::ZERO,
            caught_up_in: Duration::ZERO,
            findings: found(&["a", "b", "c", "c"]),
            followed: found(&["a", "b", "c", "c"]),
            followed_at: 2,
            relayed: Some(Ok(found(&["a", "b", "c", "c"]))),
            contest: Contest { pairs: 2, one_winner: 2, conflicts: 1, impossible: 0 },
            replicas: 3,
            replicas_equal: true,
            secured: Secured {
                acknowledged: 1,
                refused_stranger: true,
                revoked_after: Some(Duration::ZERO),
                ..Secured::default()
            },
        }
    }

    #[test]
    fn one_broken_promise_breaks_the_demo() {
        assert!(kept().holds());
        let broken = |change: fn(&mut Report)| {
            let mut report = kept();
            change(&mut report);
            report
        };
        for report in [
            broken(|report| report.findings.lost = 1),
            broken(|report| report.findings.surplus = 1),
            broken(|report| report.findings.changed = 1),
            broken(|report| report.findings.reordered = 1),
            broken(|report| report.findings.positions_back = 1),
            broken(|report| report.followed.lost = 1),
            broken(|report| report.followed.positions_back = 1),
            broken(|report| report.followed.readable = 3),
            broken(|report| report.relayed = Some(Err("no stream".to_owned()))),
            broken(|report| {
                report.relayed = Some(Ok(Findings { readable: 4, surplus: 1, ..Findings::default() }))
            }),
            broken(|report| report.contest.one_winner = 1),
            broken(|report| report.contest.impossible = 1),
            broken(|report| report.acknowledged = 5),
            broken(|report| report.replicas_equal = false),
            broken(|report| report.replicas = 2),
            broken(|report| report.killed_at = 4),
            broken(|report| report.findings.readable = 0),
        ] {
            assert!(!report.holds(), "{report:?}");
        }
    }
}
