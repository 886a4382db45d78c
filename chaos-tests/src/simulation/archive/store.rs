//! The object store of a simulation: requests are delayed, fail, lose their responses, or land long after their sender has gone.

use std::{collections::BTreeSet, io, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use parking_lot::{Mutex, MutexGuard};
use prost::bytes::Bytes;
use rand::{RngExt, SeedableRng, rngs::SmallRng, seq::SliceRandom};
use tidemark_raft::{
    Handle, Progress,
    archive::{Archive, Keys, Store},
};
use tidemark_server::api::Api;
use tokio::{sync::watch, time::sleep};

use super::bucket::{Bucket, KEY, decrypt};
use crate::{
    history::{Archived, Shipment},
    simulation::environment::{SimulatedClock, SimulatedRandom},
};

/// Long enough for the lease to move, and for the next writer to retire the number of a record.
const LATE_MAX: Duration = Duration::from_secs(12);

/// Clones are the same store.
#[derive(Clone)]
pub(in crate::simulation) struct SimulatedStore(Arc<Mutex<State>>);

pub(super) struct State {
    pub(super) bucket: Bucket,
    pub(super) quality: Quality,
    pub(super) seen: Archived,
    /// `archive.max_log_bytes` of all nodes.
    pub(super) held_bytes_max: Option<u64>,
    stragglers: Vec<Straggler>,
    random: SmallRng,
}

/// A record whose writer has given up. It lands at one of the two worst moments, which random delays rarely hit.
struct Straggler {
    name: String,
    content: Bytes,
    clock_ms: u64,
    lands: Moment,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Moment {
    /// Just before another writer's request for that name.
    BeforeRival,
    AfterDeletion,
}

impl State {
    fn land_stragglers(&mut self, name: &str, now: Moment) {
        for late in self.stragglers.extract_if(.., |late| late.name == name && late.lands == now) {
            self.bucket.create(name, &late.content, late.clock_ms, &mut self.seen);
        }
    }
}

/// By default requests succeed at once.
#[derive(Debug, Default)]
pub(super) struct Quality {
    /// Of a request, and of its response.
    pub(super) delay_max: Duration,
    /// The share of requests that go wrong.
    pub(super) faulty: f64,
    /// The nodes that cannot reach the store.
    pub(super) cut_off: BTreeSet<u64>,
}

impl SimulatedStore {
    pub(super) fn new(seed: u64, bucket: Bucket) -> Self {
        let (quality, seen, held_bytes_max, stragglers) = Default::default();
        Self(Arc::new(Mutex::new(State {
            bucket,
            quality,
            seen,
            held_bytes_max,
            stragglers,
            random: SmallRng::seed_from_u64(seed),
        })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Configures a node that is starting.
    pub(in crate::simulation) fn attach(&self, raft: &Handle, api: &Api) {
        raft.limit_held_bytes(self.lock().held_bytes_max.unwrap_or(u64::MAX));
        api.use_archive(self.archive(Some(raft)));
    }

    /// The archive of a node, or of a program outside the cluster.
    pub(super) fn archive(&self, node: Option<&Handle>) -> Archive {
        let connection = Connection {
            store: self.clone(),
            node: node.map(|raft| (raft.identity().node_id, raft.progress())),
        };
        let keys = Keys::parse(&blake3::Hash::from(KEY).to_hex()).expect("64 digits");
        let random = SimulatedRandom::new(self.lock().random.random());
        Archive::new(
            Arc::new(connection),
            Arc::new(keys),
            Arc::new(SimulatedClock::new(0, 0)),
            Arc::new(random),
        )
        .with_part_bytes(super::PART_BYTES)
    }
}

struct Connection {
    store: SimulatedStore,
    node: Option<(u64, watch::Receiver<Progress>)>,
}

impl Connection {
    async fn request<T: Send + 'static>(
        &self,
        effect: impl FnOnce(&mut State) -> T + Send + 'static,
    ) -> io::Result<T> {
        let (delay, lands_after, responds) = {
            let mut state = self.store.lock();
            let State { quality, random, .. } = &mut *state;
            if quality.delay_max.is_zero() {
                return Ok(effect(&mut state));
            }
            let delay = random.random_range(Duration::ZERO..quality.delay_max);
            let late = random.random_range(Duration::ZERO..LATE_MAX);
            match random.random_bool(quality.faulty).then(|| random.random_range(0..10)) {
                _ if self.node.as_ref().is_some_and(|(id, _)| quality.cut_off.contains(id)) => {
                    (delay, None, false)
                }
                None => (delay, Some(delay), true),
                Some(0..2) => (delay, None, false),
                Some(2..6) => (delay, Some(delay), false),
                Some(6..9) => (delay, Some(late), false),
                Some(_) => (delay, Some(late), true),
            }
        };
        // Neither a crash nor the end of a lease takes a request back.
        let store = self.store.clone();
        let landing = lands_after.map(|after| {
            tokio::spawn(async move {
                sleep(after).await;
                effect(&mut store.lock())
            })
        });
        let response = match landing.filter(|_| responds) {
            Some(landing) => landing.await.map_err(io::Error::other),
            None => Err(io::ErrorKind::ConnectionReset.into()),
        };
        sleep(delay).await;
        response
    }
}

#[async_trait]
impl Store for Connection {
    async fn create(&self, name: &str, content: Bytes) -> io::Result<bool> {
        let progress = self.node.as_ref().map(|(_, progress)| *progress.borrow());
        let (applied, clock_ms) = progress.map_or((0, 0), |progress| (progress.index(), progress.clock_ms));
        let name = name.to_owned();
        if let Some((_, record)) = decrypt(&name, &content) {
            let State { seen, quality, stragglers, random, .. } = &mut *self.store.lock();
            seen.shipments
                .extend((!record.entries.is_empty()).then_some(Shipment { index: record.index, applied }));
            if random.random_bool(quality.faulty / 2.0) {
                let lands = if random.random_bool(0.7) { Moment::BeforeRival } else { Moment::AfterDeletion };
                stragglers.push(Straggler { name, content, clock_ms, lands });
                return Err(io::ErrorKind::PermissionDenied.into());
            }
        }
        self.request(move |state| {
            state.land_stragglers(&name, Moment::BeforeRival);
            state.bucket.create(&name, &content, clock_ms, &mut state.seen)
        })
        .await
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        let name = name.to_owned();
        self.request(move |state| state.bucket.objects.get(&name).cloned()).await
    }

    async fn list(&self, folder: &str, after: &str) -> io::Result<BoxStream<'static, io::Result<String>>> {
        let (prefix, after) = (format!("{folder}/"), after.to_owned());
        let listing = self.request(move |State { bucket, quality, random, .. }| {
            let names = bucket.objects.keys().filter(|name| name.starts_with(&prefix) && **name > after);
            let mut names: Vec<io::Result<String>> = names.cloned().map(Ok).collect();
            names.shuffle(random);
            if random.random_bool(quality.faulty / 4.0) {
                names.truncate(names.len() / 2);
                names.push(Err(io::ErrorKind::ConnectionReset.into()));
            }
            names
        });
        Ok(stream::iter(listing.await?).boxed())
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        let name = name.to_owned();
        self.request(move |state| {
            state.land_stragglers(&name, Moment::BeforeRival);
            state.bucket.delete(&name, &mut state.seen);
            state.land_stragglers(&name, Moment::AfterDeletion);
        })
        .await
    }
}
