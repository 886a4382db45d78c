//! Keeps the compiled schemas of boundaries, and decides on which thread an append is validated.
//!
//! **Invariant**: a runtime thread compiles nothing, and validates only within a quick budget. All other work runs on blocking
//! threads, one job at a time for each boundary, so a costly schema slows down only its own boundary.

pub(crate) mod renames;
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
use tidemark_storage::{BoundaryHash, EventId};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

pub(crate) use self::rules::{Judgement, Passed, Rules, compile, compile_declared};
use crate::convert::errors;

/// Twice the largest schemas that a boundary can have.
const CACHE_BYTES: u64 = 256 << 20;

/// How often a boundary in the mode `report` is named in the log.
const WARN_EVERY: Duration = Duration::from_secs(60);

/// How long the status names a boundary that has stored an unknown name, and how many it names.
const UNKNOWN_FOR: Duration = Duration::from_secs(24 * 60 * 60);
const UNKNOWN_MAX: usize = 16;

#[derive(Clone)]
struct ByBytes;

impl Weighter<BoundaryHash, Arc<Rules>> for ByBytes {
    fn weight(&self, _: &BoundaryHash, rules: &Arc<Rules>) -> u64 {
        rules.schemas.bytes() as u64
    }
}

fn cache<T: Clone, W: Weighter<BoundaryHash, T> + Clone>(weighter: W) -> Cache<BoundaryHash, T, W> {
    let options =
        OptionsBuilder::new().shards(1).estimated_items_capacity(1_000).weight_capacity(CACHE_BYTES).build();
    Cache::with_options(
        options.expect("the capacities are set"),
        weighter,
        Default::default(),
        Default::default(),
    )
}

pub(crate) struct Validator {
    raft: Handle,
    environment: Environment,
    cache: Arc<Cache<BoundaryHash, Arc<Rules>, ByBytes>>,
    turns: Mutex<BTreeMap<BoundaryHash, Weak<tokio::sync::Mutex<()>>>>,
    warned: Mutex<BTreeMap<String, Instant>>,
    /// With the revision of the schemas that lack the name.
    with_unknown_names: Mutex<BTreeMap<String, (Instant, EventId)>>,
    pub(crate) misfits: AtomicU64,
    pub(crate) refusals: AtomicU64,
}

impl Validator {
    pub(crate) fn new(raft: Handle, environment: Environment) -> Self {
        Self {
            raft,
            environment,
            cache: Arc::new(cache(ByBytes)),
            turns: Mutex::default(),
            warned: Mutex::default(),
            with_unknown_names: Mutex::default(),
            misfits: AtomicU64::new(0),
            refusals: AtomicU64::new(0),
        }
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.cache.weight()
    }

    /// That an append may be written, if that is quick to tell.
    pub(crate) fn pass_quickly(&self, boundary: &Boundary, request: &AppendRequest) -> Option<Passed> {
        let Some(id) = boundary.schemas_id else { return Some(Passed::default()) };
        self.cache.get(&request.boundary).filter(|rules| rules.revision == id)?.pass_quickly(request)
    }

    /// True about once a minute.
    pub(crate) fn checks_indexes(&self, boundary: BoundaryHash) -> bool {
        self.cache.get(&boundary).is_some_and(|rules| rules.checks_indexes())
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

    /// `revision_of` knows the current schemas of a boundary.
    pub(crate) fn with_unknown_names(&self, revision_of: impl Fn(&str) -> Option<EventId>) -> Vec<String> {
        let mut noted = self.with_unknown_names.lock();
        noted.retain(|name, (at, revision)| {
            at.elapsed() < UNKNOWN_FOR && revision_of(name) == Some(*revision)
        });
        noted.keys().take(UNKNOWN_MAX).cloned().collect()
    }

    /// Notes stored events that fit no schema, or have unknown names. Their keys may be data, so not even the pointer is logged.
    pub(crate) fn report(&self, known: &Boundary, passed: &Passed) {
        let boundary = &*known.definition.name;
        if passed.has_unknown_names {
            self.with_unknown_names.lock().insert(boundary.to_owned(), (Instant::now(), known.revision()));
        }
        if passed.misfits == 0 {
            return;
        }
        self.misfits.fetch_add(passed.misfits, Relaxed);
        let mut warned = self.warned.lock();
        warned.retain(|_, at| at.elapsed() < WARN_EVERY);
        if !warned.contains_key(boundary) {
            warned.insert(boundary.to_owned(), Instant::now());
            tracing::warn!(boundary, "stored an event that fits no schema; `tidemark type check` finds it");
        }
    }
}
