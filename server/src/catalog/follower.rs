//! Follows the catalog and caches each boundary's state for requests.
//!
//! **Invariant**: what is remembered was read from one view of the state, together with the place in the catalog up to
//! which it reaches. A wake-up carries nothing, so one that is lost, or a snapshot that replaces the state, costs a read and
//! never an answer.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    ops::ControlFlow,
    sync::Arc,
    time::Duration,
};

use parking_lot::RwLock;
use prost::Message;
use tidemark_proto::record::{StoredEvent, attribute};
use tidemark_raft::{Handle, environment::Environment};
use tidemark_state_machine::{
    Boundary, BoundaryState, Fault,
    access::Subject,
    catalog::{ADMIN_BOUNDARY, NAME_ATTRIBUTE, admin_hash},
    first_format, read,
};
use tidemark_storage::{Direction, EventKey, KeyRange, Position, Snapshot, contract::Db, key, tables};
use tokio::sync::{Mutex, watch};

/// Events of the catalog that are read at a time.
const PAGE: usize = 1_024;

/// A read that failed is tried again after this long.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// What this node knows of all boundaries.
pub struct Catalog {
    raft: Handle,
    environment: Environment,
    known: RwLock<KnownBoundaries>,
    /// Allows one read of the catalog at a time.
    reading: Mutex<()>,
    changes: watch::Sender<u64>,
}

#[derive(Default)]
struct KnownBoundaries {
    boundaries: HashMap<String, Arc<Boundary>>,
    /// Those that wait for provisioning or for their data to be removed, by their latest event.
    unfinished: BTreeMap<Position, Arc<Boundary>>,
    /// Everything up to this event of the catalog is known.
    upto: Option<Position>,
    /// No idempotency keys are remembered from before there was a catalog.
    has_no_first_keys: bool,
}

impl KnownBoundaries {
    /// `boundary` is what is known of `name` now; nothing: it is deleted.
    fn learn(&mut self, name: String, boundary: Option<Boundary>) {
        if let Some(before) = self.boundaries.remove(&name) {
            self.unfinished.remove(&before.changed_at);
        }
        let Some(boundary) = boundary.map(Arc::new) else { return };
        if matches!(boundary.state, BoundaryState::Provisioning | BoundaryState::Inactive) {
            self.unfinished.insert(boundary.changed_at, Arc::clone(&boundary));
        }
        self.boundaries.insert(name, boundary);
    }
}

impl Catalog {
    pub(super) fn follow(raft: Handle, environment: Environment) -> Arc<Self> {
        let catalog = Arc::new(Self {
            raft,
            environment,
            known: RwLock::default(),
            reading: Mutex::default(),
            changes: watch::Sender::new(0),
        });
        let following = Arc::clone(&catalog);
        catalog.environment.executor.spawn(Box::pin(async move {
            let mut changes = following.raft.catalog_changes();
            loop {
                changes.mark_unchanged();
                if let Err(fault) = following.refresh().await {
                    tracing::error!(%fault, "cannot read the catalog");
                    tokio::time::sleep(RETRY_PAUSE).await;
                    changes.mark_changed();
                }
                if changes.changed().await.is_err() {
                    return;
                }
            }
        }));
        catalog
    }

    /// The boundary of this name, whatever its state, as this node knows it; nothing once it is deleted.
    pub fn get(&self, name: &str) -> Option<Arc<Boundary>> {
        self.known.read().boundaries.get(name).cloned()
    }

    /// All that take requests.
    pub fn active(&self) -> Vec<Arc<Boundary>> {
        let known = self.known.read();
        let is_active = |boundary: &&Arc<Boundary>| boundary.state == BoundaryState::Active;
        known.boundaries.values().filter(is_active).cloned().collect()
    }

    /// The next `count` boundaries that wait for provisioning or for their data to be removed and are not in `names`; those
    /// that came first.
    pub fn unfinished(&self, count: usize, names: &BTreeSet<String>) -> Vec<Arc<Boundary>> {
        let known = self.known.read();
        let others = known.unfinished.values().filter(|boundary| !names.contains(&boundary.definition.name));
        others.take(count).cloned().collect()
    }

    /// Whether idempotency keys may be remembered from before there was a catalog.
    pub(crate) fn may_have_first_keys(&self) -> bool {
        !self.known.read().has_no_first_keys
    }

    /// Announces that something became known.
    pub fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Takes over everything that is applied on this node by now.
    ///
    /// # Errors
    ///
    /// When the database cannot be read.
    pub async fn refresh(&self) -> Result<(), Fault> {
        let _reading = self.reading.lock().await;
        // One page after another: a node with very many boundaries need not have all of them twice when it starts.
        while self.take_over_some().await? {}
        Ok(())
    }

    /// Takes over the next page of the catalog; whether there was something new.
    async fn take_over_some(&self) -> Result<bool, Fault> {
        let upto = self.known.read().upto;
        let db = self.raft.database();
        let news = self.environment.blocking(move || read_changes(&*db, upto)).await?;
        if news.upto == upto {
            return Ok(false);
        }
        {
            let mut known = self.known.write();
            for (name, boundary) in news.boundaries {
                known.learn(name, boundary);
            }
            known.upto = news.upto;
            known.has_no_first_keys |= news.has_no_first_keys;
        }
        self.changes.send_modify(|count| *count += 1);
        Ok(true)
    }
}

/// What changed after a place in the catalog.
struct CatalogChanges {
    boundaries: BTreeMap<String, Option<Boundary>>,
    upto: Option<Position>,
    has_no_first_keys: bool,
}

fn read_changes(db: &dyn Db, after: Option<Position>) -> Result<CatalogChanges, Fault> {
    let snapshot = db.snapshot()?;
    let mut news = CatalogChanges { boundaries: BTreeMap::new(), upto: after, has_no_first_keys: false };
    if after.is_none() {
        let Some(admin) = read::boundary(&*snapshot, admin_hash())? else { return Ok(news) };
        news.boundaries.insert(ADMIN_BOUNDARY.to_owned(), Some(admin));
        news.upto = Some(Position::START);
    }
    news.has_no_first_keys = !first_format::remembers_keys(&*snapshot)?;
    read_page(&*snapshot, &mut news)?;
    for (name, boundary) in &mut news.boundaries {
        let found = read::boundary_by_name(&*snapshot, name)?;
        *boundary = found.filter(|found| found.state != BoundaryState::Deleted);
    }
    Ok(news)
}

/// Notes the names in the next events.
fn read_page(snapshot: &dyn Snapshot, news: &mut CatalogChanges) -> Result<(), Fault> {
    let hash = admin_hash();
    let lower = news.upto.map_or_else(|| key::boundary_lower(hash), |upto| key::position_upper(hash, upto));
    let range = KeyRange::new(lower, key::boundary_upper(hash));
    if range.is_empty() {
        return Ok(());
    }
    let (mut count, mut fault) = (0, None);
    snapshot.scan(&range, Direction::Ascending, &mut |physical, value| {
        match name_in(physical, value) {
            Ok((key, name)) => {
                news.boundaries.extend(name.map(|name| (name, None)));
                news.upto = Some(key.position());
            }
            Err(error) => {
                fault = Some(error);
                return ControlFlow::Break(());
            }
        }
        count += 1;
        if count < PAGE { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    fault.map_or(Ok(()), Err)
}

/// No name for an event about access.
fn name_in(physical: &[u8], value: &[u8]) -> Result<(EventKey, Option<String>), Fault> {
    let key = tables::parse_event_key(physical)?;
    let corrupt = |source| Fault::CorruptRow { table: "events", key: physical.to_vec(), source };
    let stored = StoredEvent::decode(value).map_err(|source| corrupt(Some(source)))?;
    if Subject::of(&stored).is_some() {
        return Ok((key, None));
    }
    let attribute = stored.attributes.into_iter().find(|attribute| attribute.key == NAME_ATTRIBUTE);
    match attribute.and_then(|attribute| attribute.value) {
        Some(attribute::Value::Text(name)) => Ok((key, Some(name))),
        Some(attribute::Value::Integer(_)) | None => Err(corrupt(None)),
    }
}
