//! Logs a request that took long, with the stage that took the most time and nothing of its content.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A stall makes thousands of requests slow at once.
const LINE_EVERY: Duration = Duration::from_secs(1);

/// The name of a stage, and when the request reached it, if it did.
pub(crate) type Stage = (&'static str, Option<Instant>);

/// The stages that a request has reached, each from its start to that of the next one.
pub(crate) fn periods(
    stages: &[Stage],
    end: Instant,
) -> impl Iterator<Item = (&'static str, Instant, Instant)> {
    let reached = || stages.iter().filter_map(|(name, start)| Some((*name, (*start)?)));
    let ends = reached().skip(1).map(|(_, start)| start).chain([end]);
    reached().zip(ends).map(|((name, start), end)| (name, start, end))
}

/// The log of one kind of request.
#[derive(Default)]
pub(crate) struct SlowRequests {
    kind: &'static str,
    /// Zero: off.
    threshold: Duration,
    /// When the next line may follow, and the slow requests since the last one.
    pause: Mutex<(Option<Instant>, u64)>,
}

impl SlowRequests {
    pub(crate) fn new(kind: &'static str, threshold: Duration) -> Self {
        Self { kind, threshold, pause: Mutex::default() }
    }

    pub(crate) fn is_slow(&self, took: Duration) -> bool {
        !self.threshold.is_zero() && took >= self.threshold
    }

    /// Logs a request that [is slow](Self::is_slow), unless another one has just been.
    pub(crate) fn log(&self, boundary: Option<&str>, result: &str, stages: &[Stage], end: Instant) {
        let mut pause = self.pause.lock();
        if pause.0.is_some_and(|until| end < until) {
            pause.1 += 1;
            return;
        }
        let (_, unlogged) = std::mem::replace(&mut *pause, (Some(end + LINE_EVERY), 0));
        drop(pause);
        let times = || periods(stages, end).map(|(name, start, end)| (end - start, name));
        let (longest, stage) = times().max().unwrap_or_default();
        let (took_ms, stage_ms) =
            (times().map(|(time, _)| time).sum::<Duration>().as_millis() as u64, longest.as_millis() as u64);
        tracing::warn!(boundary, result, took_ms, stage, stage_ms, unlogged, "slow {}", self.kind);
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, sync::Arc};

    use super::*;

    #[test]
    fn a_line_names_the_longest_stage_and_counts_the_requests_since_the_last_one() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let lines = tracing_subscriber::fmt().with_ansi(false).with_writer(Arc::new(file.reopen().unwrap()));
        let _default = tracing::subscriber::set_default(lines.finish());
        let (slow, began) = (SlowRequests::new("save", Duration::from_millis(500)), Instant::now());
        let at = |ms| began + Duration::from_millis(ms);
        let stages =
            [("wait", Some(began)), ("check", None), ("queue", Some(at(100))), ("apply", Some(at(500)))];
        for end_ms in [600, 700, 800, 1_600] {
            slow.log(Some("b"), "written", &stages, at(end_ms));
        }
        let log = fs::read_to_string(file.path()).unwrap();
        let ends = Vec::from_iter(log.lines().map(|line| line.split_once("took_ms=").unwrap().1));
        assert_eq!(
            ends,
            [
                r#"600 stage="queue" stage_ms=400 unlogged=0"#,
                r#"1600 stage="apply" stage_ms=1100 unlogged=2"#
            ]
        );
        assert!(slow.is_slow(Duration::from_millis(500)) && !slow.is_slow(Duration::from_millis(499)));
        assert!(!SlowRequests::default().is_slow(Duration::MAX));
    }
}
