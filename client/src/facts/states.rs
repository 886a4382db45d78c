//! The cached states of a client's models, in two generations: what is not stored again is gone after two turns.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, timeout},
};

const GENERATION_BYTES: usize = 32 << 20;

/// A state may hold data that has been erased since, so it does not stay for long.
const GENERATION_TIME: Duration = Duration::from_secs(300);

/// Records by their names.
#[derive(Debug, Default)]
pub struct States(Arc<Mutex<Generations>>);

#[derive(Debug, Default)]
struct Generations {
    young: HashMap<String, Arc<str>>,
    old: HashMap<String, Arc<str>>,
    young_bytes: usize,
    has_timer: bool,
    /// By state: the channel is closed after the read that other commands wait for.
    long_reads: HashMap<String, watch::Receiver<()>>,
    /// By model: when its silent store is asked again.
    paused_until: HashMap<String, Instant>,
}

impl Generations {
    fn turn(&mut self) {
        (self.old, self.young_bytes) = (std::mem::take(&mut self.young), 0);
    }
}

impl States {
    /// Others wait until the result is dropped. Their wait has a limit, because a future may never be polled again.
    pub(super) async fn lead_or_wait(&self, name: &str, patience: Duration) -> Option<watch::Sender<()>> {
        let (lead, own) = watch::channel(());
        let mut leading = {
            let reads = &mut self.0.lock().long_reads;
            reads.retain(|_, read| read.has_changed().is_ok());
            reads.entry(name.to_owned()).or_insert_with(|| own.clone()).clone()
        };
        if leading.same_channel(&own) {
            return Some(lead);
        }
        let _ = timeout(patience, leading.changed()).await;
        None
    }

    /// Whether the store of this model is left alone.
    pub fn is_paused(&self, model: &str) -> bool {
        self.0.lock().paused_until.get(model).is_some_and(|until| Instant::now() < *until)
    }

    /// Leaves it alone for a while.
    pub fn pause(&self, model: &str, time: Duration) {
        self.0.lock().paused_until.insert(model.to_owned(), Instant::now() + time);
    }

    /// The record of this name.
    pub fn get(&self, name: &str) -> Option<Arc<str>> {
        let all = self.0.lock();
        all.young.get(name).or_else(|| all.old.get(name)).cloned()
    }

    /// Replaces it.
    pub fn put(&self, name: &str, record: Arc<str>) {
        let mut all = self.0.lock();
        all.old.remove(name);
        all.young_bytes -= all.young.remove(name).map_or(0, |before| name.len() + before.len());
        if all.young_bytes + record.len() > GENERATION_BYTES {
            all.turn();
        }
        all.young_bytes += name.len() + record.len();
        all.young.insert(name.to_owned(), record);
        if !std::mem::replace(&mut all.has_timer, true) {
            let all = Arc::downgrade(&self.0);
            tokio::spawn(async move {
                loop {
                    tokio::time::sleep(GENERATION_TIME).await;
                    let Some(all) = all.upgrade() else { return };
                    all.lock().turn();
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_record_goes_when_it_is_old_or_others_need_the_room() {
        let (states, large) = (States::default(), Arc::<str>::from("x".repeat(20 << 20)));
        let kept = || ["a", "b", "c"].map(|name| states.get(name).is_some());
        ["a", "b", "c", "c"].into_iter().for_each(|name| states.put(name, Arc::clone(&large)));
        assert_eq!(kept(), [false, true, true]);
        tokio::time::sleep(Duration::from_secs(601)).await;
        assert_eq!(kept(), [false; 3]);
    }
}
