//! Evaluates the alerting rules of `deploy/` that are about replication, on one scrape of one node.
//!
//! Only a rule that compares a gauge with a number can respond within seconds, so only those are read. Their `for` is
//! ignored: an alert counts as raised as soon as Prometheus would show it as pending.

const RULES: &str = include_str!("../../../../deploy/grafana/alerts.yaml");

/// The names of the metrics about replication begin with one of these.
const SUBJECTS: [&str; 2] = ["tidemark_in_quorum", "tidemark_raft_"];

/// An alert whose expression is `METRIC OPERATOR NUMBER`, perhaps with `max … (METRIC)` or `min … (METRIC)` on the left.
struct Rule<'a> {
    name: &'a str,
    metric: &'a str,
    holds: fn(&f64, &f64) -> bool,
    threshold: f64,
}

impl<'a> Rule<'a> {
    /// Nothing if the expression has another form.
    fn parse(name: &'a str, expression: &'a str) -> Option<Self> {
        let (rest, threshold) = expression.rsplit_once(' ')?;
        let (left, operator) = rest.rsplit_once(' ')?;
        // A maximum exceeds a threshold if one of its series does. For a minimum, see `needs_all_nodes`.
        let metric = if left.starts_with("max") || left.starts_with("min") {
            left.rsplit_once('(')?.1.strip_suffix(')')?
        } else {
            left
        };
        let holds = match operator {
            "==" => f64::eq,
            ">" => f64::gt,
            ">=" => f64::ge,
            _ => return None,
        };
        Some(Self { name, metric, holds, threshold: threshold.parse().ok()? })
    }

    fn is_raised_by(&self, metrics: &str) -> bool {
        let value_in = |line: &str| {
            let rest = line.strip_prefix(self.metric).filter(|rest| rest.starts_with([' ', '{']))?;
            rest.rsplit_once(' ')?.1.parse::<f64>().ok()
        };
        metrics.lines().filter_map(value_in).any(|value| (self.holds)(&value, &self.threshold))
    }
}

/// The names of the alerts about replication that a node raises with this page of `/metrics`.
pub fn raised_alerts(metrics: &str) -> Vec<String> {
    raised_by_rules(RULES, metrics)
}

/// Whether the alert `name` takes the minimum over all nodes, and so fires only if each of them raises it.
pub(super) fn needs_all_nodes(name: &str) -> bool {
    let rule = RULES.split("- alert: ").find(|text| text.lines().next() == Some(name));
    rule.is_some_and(|text| text.contains("expr: min"))
}

pub(super) fn raised_by_rules(rules: &str, metrics: &str) -> Vec<String> {
    let parsed = rules.split("- alert: ").skip(1).filter_map(|text| {
        let name = text.lines().next()?;
        let expression = text.lines().find_map(|line| line.trim().strip_prefix("expr: "))?;
        Rule::parse(name, expression)
    });
    parsed
        .filter(|rule| SUBJECTS.iter().any(|subject| rule.metric.starts_with(subject)))
        .filter(|rule| rule.is_raised_by(metrics))
        .map(|rule| rule.name.to_owned())
        .collect()
}
