//! Saves as fast as the nodes allow, and counts the saves.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tidemark_client::{Client, EventToSave, SaveRequest};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

/// Each has one save under way.
const WRITERS: usize = 64;

/// The longest time over which saves are counted together.
const WINDOW: Duration = Duration::from_secs(1);

/// Saves one event each, one after the other. They stop when this is dropped.
pub(crate) struct Appends {
    saved: Arc<AtomicU64>,
    writers: Vec<JoinHandle<()>>,
}

/// Saves per second.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rates {
    pub(crate) mean: f64,
    /// In the slowest second.
    pub(crate) least: f64,
}

impl Appends {
    pub(crate) fn start(client: &Client, boundary: &'static str) -> Self {
        let saved = Arc::<AtomicU64>::default();
        let writer = || {
            let (client, saved) = (client.clone(), Arc::clone(&saved));
            tokio::spawn(async move {
                loop {
                    let event = EventToSave::new("Steady", &b"{}"[..]);
                    // One that fails is not counted, and that is what is measured.
                    if client.save(SaveRequest::new(boundary).event(event)).await.is_ok() {
                        saved.fetch_add(1, Ordering::Relaxed);
                    }
                }
            })
        };
        Self { writers: (0..WRITERS).map(|_| writer()).collect(), saved }
    }

    /// Counts saves until `meanwhile` is over.
    pub(crate) async fn rates_during<T>(&self, meanwhile: impl Future<Output = T>) -> (Rates, T) {
        let began = Instant::now();
        let before = self.saved.load(Ordering::Relaxed);
        let mut least = f64::INFINITY;
        let counting = async {
            loop {
                let (from, count) = (Instant::now(), self.saved.load(Ordering::Relaxed));
                sleep(WINDOW).await;
                let more = self.saved.load(Ordering::Relaxed) - count;
                least = least.min(more as f64 / from.elapsed().as_secs_f64());
            }
        };
        let over = tokio::select! {
            over = meanwhile => over,
            () = counting => unreachable!("it has no end"),
        };
        let all = self.saved.load(Ordering::Relaxed) - before;
        let mean = all as f64 / began.elapsed().as_secs_f64();
        (Rates { mean, least: least.min(mean) }, over)
    }
}

impl Drop for Appends {
    fn drop(&mut self) {
        self.writers.iter().for_each(JoinHandle::abort);
    }
}
