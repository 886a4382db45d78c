//! Builds the page of metrics for Prometheus.
//!
//! Each part counts its own work, in atomics and histograms. Everything else is read at each scrape.
//!
//! **Invariant**: labels have a fixed set of values, or one for each member. Only backlogs have names that clients choose,
//! and their number is capped, so the page does not grow with what is stored.

pub(crate) mod archive;
mod backlogs;
mod erasures;
mod page;
mod readings;
mod replication;
mod retention;

pub use readings::Sources;

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use prometheus_client::{encoding::prometheus_text, registry::Registry};
use tidemark_raft::{Handle, environment::Environment};
use tokio::{sync::Mutex, time::Instant};

use self::readings::Readings;

/// What HTTP calls the form of [`Metrics::text`].
pub const CONTENT_TYPE: &str = prometheus_text::CONTENT_TYPE;

/// A quorum that does not answer within this time is missing. Prometheus waits for ten seconds.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(1);

/// The metrics of one node.
pub struct Metrics {
    registry: Arc<Registry>,
    raft: Handle,
    in_quorum: Arc<AtomicBool>,
    environment: Environment,
    /// One page at a time, to limit the load on the database.
    turn: Mutex<()>,
}

impl Metrics {
    /// The metrics of the node that consists of `sources`.
    pub fn new(sources: Sources, environment: Environment) -> Self {
        let (raft, in_quorum) = (sources.raft.clone(), Arc::<AtomicBool>::default());
        let readings = Readings::new(sources, Arc::clone(&in_quorum), Arc::clone(&environment.clock));
        let mut registry = Registry::default();
        registry.register_collector(Box::new(readings));
        Self { registry: Arc::new(registry), raft, in_quorum, environment, turn: Mutex::default() }
    }

    /// Everything as of now, in the text format of Prometheus. Takes a second if no quorum can be reached.
    ///
    /// # Errors
    ///
    /// When the database cannot be read; the log says why.
    pub async fn text(&self) -> Result<String, fmt::Error> {
        let _turn = self.turn.lock().await;
        // A member that is cut off goes on to believe in the leader that it knew, and a leader in itself: only asking helps.
        let in_quorum = self.raft.read_barrier(Instant::now() + QUORUM_TIMEOUT).await.is_ok();
        self.in_quorum.store(in_quorum, Ordering::Relaxed);
        let registry = Arc::clone(&self.registry);
        let encoded = self.environment.blocking(move || {
            let mut text = String::new();
            prometheus_text::encode(&mut text, &registry).map(|()| text)
        });
        encoded.await
    }
}
