//! The state of the archive, in words.

use super::{
    figures::{bytes, counted, duration_in_words, duration_ms},
    health::{Problem, Severity},
    times::{moment, timestamp},
};
use crate::{
    record,
    v1::{ArchiveState, ArchiveStatus, ArchiveWindow, Erasure, GetClusterInfoResponse, MemberInfo},
};

/// As in the alert.
const LAG_MS_MAX: u64 = 5 * 60_000;

impl From<record::ArchiveWindow> for ArchiveWindow {
    fn from(record::ArchiveWindow { timeline, from_ms, to_ms }: record::ArchiveWindow) -> Self {
        Self { timeline, from_ms, to_ms }
    }
}

impl From<record::ArchiveReport> for ArchiveStatus {
    fn from(report: record::ArchiveReport) -> Self {
        let record::ArchiveReport { node_id, windows, base_at_ms, needs_base, gaps, .. } = report;
        let windows = windows.into_iter().map(Into::into).collect();
        Self { writer_id: node_id, windows, base_at_ms, needs_base, gaps, ..Self::default() }
    }
}

/// The token of `restore --point`. It has all that founders must agree on, because the archive may grow between their restores.
pub fn point(timeline: u64, index: u64, highest_event_id: u64, with_credentials: bool) -> String {
    format!("{timeline}-{index}-{highest_event_id}{}", if with_credentials { "c" } else { "" })
}

/// The arguments of [`point`].
pub fn parse_point(token: &str) -> Option<(u64, u64, u64, bool)> {
    let mut numbers =
        token.strip_suffix('c').unwrap_or(token).splitn(3, '-').map(|number| number.parse().ok());
    Some((numbers.next()??, numbers.next()??, numbers.next()??, token.ends_with('c')))
}

/// `started`, `stopped`, `superseded` or `unknown`.
pub fn state(status: &ArchiveStatus) -> &'static str {
    match status.state() {
        ArchiveState::Unspecified => "unknown",
        ArchiveState::Started => "started",
        ArchiveState::Stopped => "stopped",
        ArchiveState::Superseded => "superseded",
    }
}

/// Who writes a timeline.
pub fn owner(timeline: &record::ArchiveTimeline) -> String {
    match &*timeline.cluster_identity {
        "" => format!("the site that was promoted to timeline {}", timeline.id),
        identity => format!("the cluster {identity}"),
    }
}

/// `from … to … on timeline 1`.
pub fn window(window: &ArchiveWindow) -> String {
    format!("from {} to {} on timeline {}", moment(window.from_ms), moment(window.to_ms), window.timeline)
}

/// `timeline 1, written by node 2, 0.8s behind`.
pub fn summary(status: &ArchiveStatus) -> String {
    let (timeline, writer, ms) = (status.timeline, status.writer_id, status.lag_ms);
    let lag = if ms < 10_000 { format!("{:.1}s", ms as f64 / 1e3) } else { duration_ms(ms) };
    match status.state() {
        ArchiveState::Unspecified => format!("timeline {timeline}, last written {lag} ago"),
        ArchiveState::Started if writer == 0 => format!("timeline {timeline}, not written yet"),
        ArchiveState::Started => format!("timeline {timeline}, written by node {writer}, {lag} behind"),
        ArchiveState::Stopped => {
            format!("timeline {timeline}, stopped: nothing is added, and nothing expires")
        }
        ArchiveState::Superseded => format!("timeline {timeline}, superseded by another cluster"),
    }
}

/// The summary, what can be restored, and the policy.
pub fn lines(status: &ArchiveStatus, now_ms: u64) -> Vec<String> {
    let mut lines = vec![summary(status)];
    lines.extend(status.windows.iter().map(|one| format!("restorable {}", window(one))));
    let gaps = if status.gaps == 0 { "no gaps".to_owned() } else { counted(status.gaps, "gap") };
    let base = if status.needs_base {
        "new appends cannot be restored until a base is complete".to_owned()
    } else {
        format!("the newest base is {} old", duration_ms(now_ms.saturating_sub(status.base_at_ms)))
    };
    lines.push(format!("{gaps}; {base}"));
    lines.push(policy(status.keep_ms, status.base_every_ms));
    lines.extend(status.scrubbing.then(|| "a scrub has yet to delete the older objects".to_owned()));
    lines
}

/// `keeps 7 days, with 1 day between bases`.
pub fn policy(keep_ms: u64, base_every_ms: u64) -> String {
    format!("keeps {}, with {} between bases", duration_in_words(keep_ms), duration_in_words(base_every_ms))
}

/// How much log the members keep for the archive.
pub fn held(cluster: &GetClusterInfoResponse) -> String {
    let most = cluster.members.iter().map(|member| member.archive_held_bytes).max().unwrap_or(0);
    format!("members hold up to {} of log for the archive", bytes(most))
}

/// Until when the archive has the values of an erasure; nothing if it does not have them.
pub fn erasure(erasure: &Erasure) -> Option<String> {
    let until = erasure.archived_until.as_ref().map(|at| format!("until {}", timestamp(at)));
    erasure.archived.then(|| until.unwrap_or_else(|| "indefinitely".to_owned()))
}

/// What is wrong with the archive. Appends never wait for it, so these are warnings.
pub fn problems(cluster: &GetClusterInfoResponse) -> Vec<Problem> {
    let status = cluster.archive.clone().unwrap_or_default();
    let mut found = Vec::new();
    let mut warn = |what: &str, next: &str| found.push(Problem::new(Severity::Warning, what, next));
    let mut members = cluster.members.iter().filter(|member| member.reachable);
    match status.state() {
        ArchiveState::Started => {
            if status.lag_ms > LAG_MS_MAX {
                let what = format!("the archive is {} behind", duration_ms(status.lag_ms));
                warn(&what, "Check the bucket before the log reaches `archive.max_log_bytes`.");
            }
            if status.needs_base {
                warn(
                    "new appends cannot be restored from the archive yet",
                    "Wait for its base: `tidemark archive flush`.",
                );
            }
            for member in members {
                let (id, problem) = (member.node_id, &member.archive_problem);
                if !member.archive_configured && member.voter {
                    warn(&format!("node {id} cannot write the archive"), "Set its `archive.url`.");
                } else if !problem.is_empty() {
                    warn(
                        &format!("node {id} reports: {problem}"),
                        "Check the bucket and the settings in `[archive]`.",
                    );
                }
            }
        }
        ArchiveState::Superseded => {
            warn(
                "another cluster has superseded this one",
                "It fires no deadline and removes nothing. Run `tidemark archive salvage`, then stop all nodes.",
            );
        }
        _ if members.any(|member| member.archive_configured) => {
            warn("an archive is configured, but not started", "Run `tidemark archive start`.");
        }
        _ => {}
    }
    if status.state() != ArchiveState::Superseded {
        let unfenced = |member: &&MemberInfo| member.archive_configured && member.serves_if_superseded;
        for member in cluster.members.iter().filter(unfenced) {
            warn(
                &format!("node {} would go on serving after a promotion or a take-over", member.node_id),
                "Restart it without `archive.superseded = \"serve\"`.",
            );
        }
    }
    found
}
