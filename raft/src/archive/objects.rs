//! Reads and creates the encrypted objects of a store, and repeats requests that fail.

use std::{io, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{TryStreamExt, future::BoxFuture, stream::BoxStream};
use tidemark_state_machine::seeded;
use tokio::time::{Instant, sleep, timeout};

use super::{Damage, Error, GROUP, KeySource, Result};
use crate::{
    backup::STALL_TIMEOUT,
    environment::{Clock, Environment, Random},
};

const PATIENCE_DEFAULT: Duration = Duration::from_secs(1);

/// For a request without much content. A connection that has died silently must not stop the shipping for long.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);
const SMALL_BYTES: usize = 1 << 20;

const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// A bucket or a directory. Names are relative to the prefix. Errors of the kinds `PermissionDenied` and `InvalidInput` are final.
#[async_trait]
pub trait Store: Send + Sync {
    /// Creates an object, atomically and durably. False: the name is taken.
    async fn create(&self, name: &str, content: Bytes) -> io::Result<bool>;

    /// The object, if it exists.
    async fn get(&self, name: &str) -> io::Result<Option<Bytes>>;

    /// The names below `folder`, at any depth, that sort after the name `after`. They come in any order.
    /// A store with pages returns only the first one that has a name.
    async fn list(&self, folder: &str, after: &str) -> io::Result<BoxStream<'static, io::Result<String>>>;

    /// Deletes the object, if it exists.
    async fn delete(&self, name: &str) -> io::Result<()>;
}

/// Decides whether a request that has been failing for this long is repeated beyond the patience.
pub type Persistence = Arc<dyn Fn(&Error, Duration) -> BoxFuture<'static, bool> + Send + Sync>;

/// A store with its keys. Cheap to clone.
#[derive(Clone)]
pub struct Archive {
    store: Arc<dyn Store>,
    pub(super) keys: Arc<dyn KeySource>,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) random: Arc<dyn Random>,
    node: Option<Environment>,
    patience: Duration,
    persistence: Option<Persistence>,
    pub(super) site: Option<[u8; 16]>,
    pub(super) place: String,
    pub(super) operator: String,
    pub(super) part_bytes: usize,
}

/// What identifies an object as it is stored.
#[derive(Clone, Debug, Default)]
pub(super) struct Seal {
    pub(super) key_id: u64,
    pub(super) hash: Bytes,
}

pub(super) fn hash_of(bytes: &[u8]) -> Bytes {
    Bytes::copy_from_slice(blake3::hash(bytes).as_bytes())
}

impl Archive {
    /// It encrypts and decrypts on the thread that polls it.
    pub fn new(
        store: Arc<dyn Store>,
        keys: Arc<dyn KeySource>,
        clock: Arc<dyn Clock>,
        random: Arc<dyn Random>,
    ) -> Self {
        Self {
            store,
            keys,
            clock,
            random,
            node: None,
            patience: PATIENCE_DEFAULT,
            persistence: None,
            site: None,
            place: String::new(),
            operator: String::new(),
            part_bytes: super::record::OBJECT_BYTES,
        }
    }

    /// The same archive, with the clock and the blocking threads of a node.
    #[must_use]
    pub fn on(self, node: &Environment) -> Self {
        Self { clock: Arc::clone(&node.clock), node: Some(node.clone()), ..self }
    }

    /// The same archive, which repeats a failed request for this long.
    #[must_use]
    pub fn with_patience(&self, patience: Duration) -> Self {
        Self { patience, ..self.clone() }
    }

    /// The same archive, which asks `persistence` before it gives a request up.
    #[must_use]
    pub fn with_persistence(self, persistence: Persistence) -> Self {
        Self { persistence: Some(persistence), ..self }
    }

    /// The same archive, for a node whose configuration gives this cluster id.
    #[must_use]
    pub fn at_site(self, founders: [u8; 16]) -> Self {
        Self { site: Some(founders), ..self }
    }

    /// The same archive, which knows its bucket and prefix, or its directory.
    #[must_use]
    pub fn at_place(self, place: String) -> Self {
        Self { place, ..self }
    }

    /// The same archive, whose promotions name this user.
    #[must_use]
    pub fn with_operator(self, operator: String) -> Self {
        Self { operator, ..self }
    }

    /// The same archive, whose new bases have parts of up to this many bytes of rows.
    #[must_use]
    pub fn with_part_bytes(self, part_bytes: usize) -> Self {
        Self { part_bytes, ..self }
    }

    /// Whether the store responds within the patience.
    pub async fn responds(&self) -> bool {
        matches!(timeout(self.patience, self.get(&super::record::name(0))).await, Ok(Ok(_)))
    }

    /// Refuses a store that would let rival writers overwrite each other.
    pub async fn check_conditions(&self) -> Result<()> {
        let name = format!("{GROUP}/probe-{:016x}", self.random.next_u64());
        self.write(&name, Vec::new).await?;
        let second = self.write(&name, Vec::new).await;
        self.delete(&name).await?;
        match second {
            Err(Error::Overtaken) => Ok(()),
            Ok(_) if [seeded!(OverwritesRecord), seeded!(CollisionIsSuccess)].contains(&true) => Ok(()),
            Ok(_) => Err(Error::Refused(
                "the archive's server ignores conditional puts (If-None-Match), so writers could overwrite each other: use another server".to_owned(),
            )),
            Err(error) => Err(error),
        }
    }

    /// Fails with [`Error::Overtaken`] if another writer has created the object.
    pub(super) async fn write(
        &self,
        name: &str,
        content: impl FnOnce() -> Vec<u8> + Send + 'static,
    ) -> Result<Seal> {
        let (keys, random, own_name) = (self.keys.keys().await?, Arc::clone(&self.random), name.to_owned());
        let sealing = self.compute(move || {
            let (key_id, object) = keys.seal(&own_name, &content(), &*random);
            (Seal { key_id, hash: hash_of(&object) }, object)
        });
        let (seal, object) = sealing.await;
        let create = || async {
            if seeded!(OverwritesRecord) {
                self.store.delete(name).await?;
            }
            if self.store.create(name, object.clone()).await? || seeded!(CollisionIsSuccess) {
                return Ok(true);
            }
            // It is our own if the response to an earlier attempt was lost.
            let found = self.store.get(name).await?;
            found
                .map(|found| found == object)
                .ok_or_else(|| io::Error::other("another request for it is in progress"))
        };
        let limit = if object.len() <= SMALL_BYTES { RESPONSE_TIMEOUT } else { STALL_TIMEOUT };
        self.repeat("create", name, limit, create).await?.then_some(seal).ok_or(Error::Overtaken)
    }

    pub(super) async fn read(&self, name: String) -> Result<(Seal, Bytes)> {
        let keys = self.keys.keys().await?;
        let object = self.get(&name).await?.ok_or_else(|| Damage::Missing.of(&name))?;
        let opening = self.compute(move || {
            let hash = hash_of(&object);
            let (key_id, content) = keys.open(&name, object).map_err(|damage| damage.of(name))?;
            Ok((Seal { key_id, hash }, content))
        });
        opening.await
    }

    pub(super) async fn get(&self, name: &str) -> Result<Option<Bytes>> {
        self.repeat("read", name, STALL_TIMEOUT, || self.store.get(name)).await
    }

    pub(super) async fn delete(&self, name: &str) -> Result<()> {
        self.repeat("delete", name, RESPONSE_TIMEOUT, || self.store.delete(name)).await
    }

    /// The first names after `after`. Only an empty page ends a listing, so one that was truncated goes on.
    pub(super) async fn page(&self, folder: &str, after: &str) -> Result<Vec<String>> {
        let page = || async {
            timeout(RESPONSE_TIMEOUT, self.store.list(folder, after)).await??.try_collect().await
        };
        let mut names: Vec<String> = self.repeat("list", folder, STALL_TIMEOUT, page).await?;
        names.retain(|name| **name > *after);
        Ok(names)
    }

    async fn repeat<T, F>(
        &self,
        action: &'static str,
        name: &str,
        limit: Duration,
        request: impl Fn() -> F,
    ) -> Result<T>
    where
        F: Future<Output = io::Result<T>>,
    {
        let (mut pause, mut first_failure) = (PAUSE_MIN, None);
        loop {
            let source = match timeout(limit, request()).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) => error,
                Err(late) => late.into(),
            };
            let is_final =
                matches!(source.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::InvalidInput);
            let failing = first_failure.get_or_insert_with(Instant::now).elapsed();
            let error = Error::Store { action, name: name.to_owned(), source };
            match &self.persistence {
                _ if is_final => return Err(error),
                _ if failing + pause <= self.patience => {}
                Some(persists) if persists(&error, failing).await => {}
                _ => return Err(error),
            }
            sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
    }

    pub(super) async fn compute<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        match &self.node {
            Some(node) => node.blocking(job).await,
            None => job(),
        }
    }
}
