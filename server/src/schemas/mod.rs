//! Keeps the compiled schemas of boundaries, and decides on which thread an append is validated.
//!
//! **Invariant**: a runtime thread compiles nothing, and validates only within a quick budget. All other work runs on blocking
//! threads, one job at a time for each boundary, so a costly schema slows down only its own boundary.

mod rules;
pub(crate) mod wording;

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use quick_cache::{OptionsBuilder, Weighter, sync::Cache};
use tidemark_proto::ApiError;
use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::{Boundary, Fault, catalog::schemas, command::AppendRequest, read};
use tidemark_storage::BoundaryHash;
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

pub(crate) use self::rules::{Judgement, Rules, compile};
use crate::convert::errors;

/// Twice the largest schemas that a boundary can have.
const CACHE_BYTES: u64 = 256 << 20;

/// How often a boundary in the mode `report` is named in the log.
const WARN_EVERY: Duration = Duration::from_secs(60);

#[derive(Clone)]
struct ByBytes;

impl Weighter<BoundaryHash, Arc<Rules>> for ByBytes {
    fn weight(&self, _: &BoundaryHash, rules: &Arc<Rules>) -> u64 {
        rules.schemas.bytes() as u64
    }
}

pub(crate) struct Validator {
    raft: Handle,
    environment: Environment,
    cache: Arc<Cache<BoundaryHash, Arc<Rules>, ByBytes>>,
    turns: Mutex<BTreeMap<BoundaryHash, Weak<tokio::sync::Mutex<()>>>>,
    warned: Mutex<BTreeMap<String, Instant>>,
    pub(crate) misfits: AtomicU64,
    pub(crate) refusals: AtomicU64,
}

impl Validator {
    pub(crate) fn new(raft: Handle, environment: Environment) -> Self {
        let options = OptionsBuilder::new()
            .shards(1)
            .estimated_items_capacity(1_000)
            .weight_capacity(CACHE_BYTES)
            .build();
        let options = options.expect("the capacities are set");
        Self {
            raft,
            environment,
            cache: Arc::new(Cache::with_options(options, ByBytes, Default::default(), Default::default())),
            turns: Mutex::default(),
            warned: Mutex::default(),
            misfits: AtomicU64::new(0),
            refusals: AtomicU64::new(0),
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.cache.weight()
    }

    /// The misfits of an append that may be written, if that is quick to tell.
    pub(crate) fn pass_quickly(&self, boundary: &Boundary, request: &AppendRequest) -> Option<u64> {
        let Some(id) = boundary.schemas_id else { return Some(0) };
        self.cache.get(&request.boundary).filter(|rules| rules.revision == id)?.pass_quickly(request)
    }

    /// Runs `job` on the rules of `boundary`, or on later ones.
    pub(crate) async fn with_rules<T: Send + 'static>(
        &self,
        boundary: &Boundary,
        deadline: Instant,
        job: impl FnOnce(&Rules, &CancellationToken) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let (cache, database, known) = (Arc::clone(&self.cache), self.raft.database(), boundary.clone());
        self.in_turn(boundary.hash(), deadline, move |cancelled| {
            let hash = known.hash();
            if let Some(rules) = cache.get(&hash).filter(|rules| rules.revision == known.revision()) {
                return job(&rules, cancelled);
            }
            let load = || -> Result<_, Fault> {
                let snapshot = database.snapshot()?;
                Ok((read::boundary(&*snapshot, hash)?.unwrap_or(known), schemas::read(&*snapshot, hash)?))
            };
            let (current, row) = load().map_err(|fault| errors::fault(&fault))?;
            let rules = match cache.get(&hash).filter(|rules| rules.revision == current.revision()) {
                Some(rules) => rules,
                None => Arc::new(Rules::new(&current, &row)?),
            };
            cache.insert(hash, Arc::clone(&rules));
            job(&rules, cancelled)
        })
        .await
    }

    /// Runs `job` after the earlier jobs of the boundary. Its token says that the caller has gone.
    pub(crate) async fn in_turn<T: Send + 'static>(
        &self,
        boundary: BoundaryHash,
        deadline: Instant,
        job: impl FnOnce(&CancellationToken) -> Result<T, ApiError> + Send + 'static,
    ) -> Result<T, ApiError> {
        let queue = {
            let mut turns = self.turns.lock();
            turns.retain(|_, queue| queue.strong_count() > 0);
            let queue = turns.get(&boundary).and_then(Weak::upgrade).unwrap_or_default();
            turns.insert(boundary, Arc::downgrade(&queue));
            queue
        };
        let cancelled = CancellationToken::new();
        let _guard = cancelled.clone().drop_guard();
        let run = async {
            let turn = queue.lock_owned().await;
            self.environment.blocking(move || (job(&cancelled), turn).0).await
        };
        timeout_at(deadline, run).await.map_err(|_| ApiError::DeadlineExceeded)?
    }

    /// Counts events that were stored although they fit no schema. Their keys may be data, so not even the pointer is logged.
    pub(crate) fn report(&self, boundary: &str, misfits: u64) {
        self.misfits.fetch_add(misfits, Relaxed);
        let mut warned = self.warned.lock();
        warned.retain(|_, at| at.elapsed() < WARN_EVERY);
        if !warned.contains_key(boundary) {
            warned.insert(boundary.to_owned(), Instant::now());
            tracing::warn!(boundary, "stored an event that fits no schema; `tidemark type check` finds it");
        }
    }
}
