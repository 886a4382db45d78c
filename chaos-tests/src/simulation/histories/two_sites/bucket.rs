//! A bucket that each site reaches over its own link, with its own key file.

use std::{collections::BTreeMap, future::pending, io, sync::Arc, time::Duration};

use async_trait::async_trait;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use parking_lot::Mutex;
use prost::bytes::Bytes;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_raft::archive::{Error, KeySource, Keys, Store};
use tokio::time::sleep;

pub(super) const RECORDS: &str = "0/log";
pub(super) const BASES: &str = "0/parts";

pub(super) const FAST: Duration = Duration::from_millis(20);

pub(super) struct Bucket {
    pub objects: BTreeMap<String, Bytes>,
    /// The names in one response.
    page: usize,
    /// The damaged objects, as they were.
    originals: BTreeMap<String, Bytes>,
}

impl Bucket {
    pub(super) fn new(page: usize) -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self { objects: BTreeMap::new(), page, originals: BTreeMap::new() }))
    }

    /// Alters or deletes the object that comes `back` places before the last one in `folder`, and returns its name.
    pub(super) fn damage(&mut self, folder: &str, back: usize, deletes: bool) -> Option<String> {
        let name = self.objects.keys().filter(|name| name.starts_with(folder)).nth_back(back)?.clone();
        let original = self.objects.remove(&name)?;
        if !deletes {
            self.objects.insert(name.clone(), original.slice(..original.len() - 1));
        }
        self.originals.entry(name.clone()).or_insert(original);
        Some(name)
    }

    pub(super) fn repair(&mut self) {
        self.objects.append(&mut self.originals);
    }
}

pub(super) struct Link {
    /// The longest time of a request. Nothing: they all fail.
    pub delay: Option<Duration>,
    /// The share of requests, and of responses, that are lost.
    pub loss: f64,
    pub is_read_only: bool,
    /// It encrypts, and the key file has all earlier ones too.
    pub newest_key: u8,
    random: SmallRng,
}

pub(super) struct Connection {
    pub bucket: Arc<Mutex<Bucket>>,
    pub link: Mutex<Link>,
}

impl Connection {
    pub(super) fn new(seed: u64, bucket: Arc<Mutex<Bucket>>) -> Self {
        let random = SmallRng::seed_from_u64(seed);
        Self {
            bucket,
            link: Mutex::new(Link {
                delay: Some(FAST),
                loss: 0.0,
                is_read_only: false,
                newest_key: 0,
                random,
            }),
        }
    }

    /// One way.
    async fn travel(&self) -> io::Result<()> {
        let (time, is_noticed) = {
            let Link { delay, loss, random, .. } = &mut *self.link.lock();
            let time = delay
                .filter(|_| !random.random_bool(*loss))
                .map(|delay| random.random_range(delay / 4..delay / 2));
            (time, delay.is_some() || random.random_bool(0.9))
        };
        sleep(time.unwrap_or(FAST)).await;
        match time {
            Some(_) => Ok(()),
            None if is_noticed => Err(io::ErrorKind::ConnectionReset.into()),
            None => pending().await,
        }
    }

    async fn request<T>(&self, effect: impl FnOnce(&mut Bucket) -> T) -> io::Result<T> {
        self.travel().await?;
        let response = effect(&mut self.bucket.lock());
        self.travel().await.map(|()| response)
    }
}

#[async_trait]
impl Store for Connection {
    async fn create(&self, name: &str, content: Bytes) -> io::Result<bool> {
        if self.link.lock().is_read_only {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.request(|Bucket { objects, .. }| {
            !objects.contains_key(name) && objects.insert(name.to_owned(), content).is_none()
        })
        .await
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        self.request(|bucket| bucket.objects.get(name).cloned()).await
    }

    async fn list(&self, folder: &str, after: &str) -> io::Result<BoxStream<'static, io::Result<String>>> {
        let page = self.request(|Bucket { objects, page, .. }| {
            let names = objects.keys().filter(|name| name.starts_with(folder) && name.as_str() > after);
            Vec::from_iter(names.take(*page).cloned())
        });
        Ok(stream::iter(page.await?).map(Ok).boxed())
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        self.request(|bucket| _ = bucket.objects.remove(name)).await
    }
}

#[async_trait]
impl KeySource for Connection {
    async fn keys(&self) -> Result<Keys, Error> {
        let file =
            String::from_iter((0..=self.link.lock().newest_key).rev().map(|key| format!("{key:064x}\n")));
        Keys::parse(&file).map_err(Error::Refused)
    }
}
