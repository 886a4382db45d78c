//! Constant load: many writers, each with one save under way, every event with an id of its own.

use std::{ops::Range, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tidemark_client::{ApiError, Client, Error, EventToSave, SaveRequest};
use tokio::{
    sync::{OwnedRwLockWriteGuard, RwLock},
    task::JoinHandle,
    time::Instant,
};

use crate::history::{self, Append, Outcome};

/// Between two saves of one writer.
const PAUSE: Duration = Duration::from_millis(10);

/// How long a writer tries: longer than anything that the loop breaks.
const PATIENCE: Duration = Duration::from_secs(20);

/// What the writers have done so far.
#[derive(Debug, Default)]
pub(crate) struct Written {
    /// Every save whose outcome is there.
    pub(crate) appends: Vec<Append>,
    /// Refusals that no kill explains.
    pub(crate) refused_for_good: Vec<ApiError>,
}

/// The writers. They stop when this is dropped.
pub(crate) struct Load {
    written: Arc<Mutex<Written>>,
    /// Writers hold it for reading during a save.
    gate: Arc<RwLock<()>>,
    writers: Vec<JoinHandle<()>>,
}

impl Load {
    /// Starts `writers` writers to `boundary`, which share `client`. Times count from `start`.
    pub(crate) fn start(client: &Client, boundary: &str, writers: u64, start: Instant) -> Self {
        let (written, gate) = (Arc::<Mutex<Written>>::default(), Arc::new(RwLock::new(())));
        let writer = |number| {
            let writer = Writer {
                number,
                start,
                client: client.clone(),
                boundary: boundary.to_owned(),
                written: Arc::clone(&written),
                gate: Arc::clone(&gate),
            };
            tokio::spawn(writer.run())
        };
        let writers = (1..=writers).map(writer).collect();
        Self { written, gate, writers }
    }

    /// Waits until every save under way has its outcome, and keeps the writers from starting more until the guard
    /// is dropped.
    pub(crate) async fn pause(&self) -> OwnedRwLockWriteGuard<()> {
        Arc::clone(&self.gate).write_owned().await
    }

    /// Every save whose outcome is there.
    pub(crate) fn appends(&self) -> Vec<Append> {
        self.written.lock().appends.clone()
    }

    /// Waits until one more save is acknowledged. Returns false if `patience` is over first.
    pub(crate) async fn acknowledged(&self, patience: Duration) -> bool {
        let known = self.written.lock().appends.len();
        let one_more = || self.written.lock().appends[known..].iter().any(Append::is_acknowledged);
        let give_up = Instant::now() + patience;
        while !one_more() && Instant::now() < give_up {
            tokio::time::sleep(PAUSE).await;
        }
        one_more()
    }

    /// Refusals that no kill explains.
    pub(crate) fn refused_for_good(&self) -> Vec<ApiError> {
        self.written.lock().refused_for_good.clone()
    }
}

impl Drop for Load {
    fn drop(&mut self) {
        self.writers.iter().for_each(JoinHandle::abort);
    }
}

/// The longest of [`silences`].
pub(crate) fn longest_silence(appends: &[Append], period: Range<Duration>) -> Option<Duration> {
    silences(appends, period)?.into_iter().map(|silence| silence.end - silence.start).max()
}

/// The times between two acknowledged saves that overlap with `period`. Nothing: none came after its beginning.
pub(crate) fn silences(appends: &[Append], period: Range<Duration>) -> Option<Vec<Range<Duration>>> {
    let acknowledged = appends.iter().filter(|append| append.is_acknowledged());
    let mut ended: Vec<Duration> = acknowledged.map(|append| append.ended).collect();
    ended.sort_unstable();
    let last = *ended.last()?;
    let overlapping = ended.windows(2).filter(|pair| pair[1] > period.start && pair[0] < period.end);
    let silences = overlapping.map(|pair| pair[0]..pair[1]).collect();
    (last > period.start).then_some(silences)
}

struct Writer {
    number: u64,
    start: Instant,
    client: Client,
    boundary: String,
    written: Arc<Mutex<Written>>,
    gate: Arc<RwLock<()>>,
}

impl Writer {
    async fn run(self) {
        for count in 1..=u64::MAX {
            {
                let _open = self.gate.read().await;
                self.save(format!("writer-{}-{count}", self.number)).await;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn save(&self, event_id: String) {
        let data = format!("{{\"writer\":{},\"padding\":\"{}\"}}", self.number, "x".repeat(180));
        let event = EventToSave::new("Written", data.into_bytes()).event_id(event_id.clone());
        let request = SaveRequest::new(&self.boundary).event(event).timeout(PATIENCE);
        let began = self.start.elapsed();
        let saved = self.client.save(request).await;
        let ended = self.start.elapsed();
        let outcome = match saved {
            Ok(result) => {
                Outcome::Acknowledged { position: history::position(result.log_position.unwrap_or_default()) }
            }
            Err(Error::OutcomeUnknown { .. }) => Outcome::Unknown,
            Err(Error::Api(error)) => {
                let why = error.to_string();
                self.written.lock().refused_for_good.push(error);
                Outcome::Rejected { why }
            }
            Err(error) => Outcome::Rejected { why: error.to_string() },
        };
        // The client makes a key for its own repeats and uses it for nothing else.
        let append = Append {
            client: self.number,
            idempotency_key: None,
            event_ids: vec![event_id],
            context: Vec::new(),
            race: None,
            began,
            ended,
            outcome,
        };
        self.written.lock().appends.push(append);
    }
}
