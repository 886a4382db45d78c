//! Keeps a member that is down from flooding the log: openraft warns of every heartbeat and every retry that fails.

use std::{collections::HashMap, fmt::Debug, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::{Event, Level, Metadata, Subscriber, callsite::Identifier, field::Field};
use tracing_subscriber::{Layer, layer::Context};

/// A line that openraft repeats is logged at most once in this time, for each place in its code.
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// These report each failed call to a member. The leader says the same once a minute, with the member and the cause.
const REPLACED: [(&str, Level); 4] = [
    ("openraft::replication", Level::WARN),
    ("openraft::replication::snapshot_transmitter", Level::ERROR),
    ("openraft::engine::handler::replication_handler", Level::WARN),
    ("openraft::core::heartbeat::failure_log", Level::WARN),
];

/// Whether this is an error that openraft logs for each call to consensus that fails. After a fault, every heartbeat does.
fn is_about_a_failed_call(metadata: &Metadata<'_>) -> bool {
    *metadata.level() == Level::ERROR && metadata.target().starts_with("openraft::raft::")
}

/// Whether `event` is the error that openraft logs for each call that is under way when a node stops in order.
fn is_about_a_stop_in_order(event: &Event<'_>) -> bool {
    if !is_about_a_failed_call(event.metadata()) {
        return false;
    }
    let mut message = String::new();
    event.record(&mut |_: &Field, value: &dyn Debug| message = format!("{value:?}"));
    // The second kind names no cause. It follows a line that does.
    message.ends_with(": raft stopped") || message.starts_with("failed to receive from RaftCore")
}

/// Drops the lines of openraft that are replaced, or that come too soon after one from the same place.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    logged: Mutex<HashMap<Identifier, Instant>>,
}

impl<S: Subscriber> Layer<S> for Repeats {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let metadata = event.metadata();
        if REPLACED.contains(&(metadata.target(), *metadata.level())) {
            return false;
        }
        if is_about_a_stop_in_order(event) {
            return false;
        }
        let is_warning = *metadata.level() == Level::WARN && metadata.target().starts_with("openraft");
        if !is_warning && !is_about_a_failed_call(metadata) {
            return true;
        }
        let mut logged = self.logged.lock();
        let is_due = logged.get(&metadata.callsite()).is_none_or(|at| at.elapsed() >= REPEAT_AFTER);
        if is_due {
            logged.insert(metadata.callsite(), Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    };

    use tracing_subscriber::layer::SubscriberExt;

    use super::*;

    struct Count(Arc<AtomicUsize>);

    impl<S: Subscriber> Layer<S> for Count {
        fn on_event(&self, _: &Event<'_>, _: Context<'_, S>) {
            self.0.fetch_add(1, Relaxed);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_warning_of_openraft_comes_once_and_then_now_and_then_and_all_else_always() {
        let lines = Arc::new(AtomicUsize::new(0));
        let subscriber =
            tracing_subscriber::registry().with(Repeats::default()).with(Count(Arc::clone(&lines)));
        let _default = tracing::subscriber::set_default(subscriber);
        for _ in 0..121 {
            tracing::warn!(target: "openraft::core::raft_core", "a vote was not answered");
            tracing::warn!(target: "openraft::replication", "cannot reach the member");
            tracing::error!(target: "openraft::replication::snapshot_transmitter", "no snapshot was sent");
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(lines.swap(0, Relaxed), 3);
        for _ in 0..2 {
            tracing::error!(target: "openraft::core", "it has stopped");
            tracing::warn!("the disk is nearly full");
        }
        assert_eq!(lines.load(Relaxed), 4);
    }

    #[test]
    fn a_call_that_meets_a_stop_in_order_is_no_error_and_those_that_meet_a_fault_are_one() {
        let lines = Arc::new(AtomicUsize::new(0));
        let subscriber =
            tracing_subscriber::registry().with(Repeats::default()).with(Count(Arc::clone(&lines)));
        let _default = tracing::subscriber::set_default(subscriber);
        let fail_with = |cause: &str| {
            tracing::error!(target: "openraft::raft::raft_inner", "failed to send RaftMsg to RaftCore: Vote, error: {cause}");
        };
        fail_with("raft stopped");
        assert_eq!(lines.load(Relaxed), 0);
        fail_with("panicked");
        assert_eq!(lines.load(Relaxed), 1);
        fail_with("panicked");
        assert_eq!(lines.load(Relaxed), 1);
    }
}
