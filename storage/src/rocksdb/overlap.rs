//! Lets lookups wait for a slow disk together.
//!
//! RocksDB's `MultiGet` reads one block after another unless it is built with `io_uring`. So each lookup gets a thread. That costs
//! more than a lookup in the page cache, and is therefore done only after reads have been slow.

use std::{
    cell::Cell,
    sync::mpsc::{self, Sender},
    thread,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// A read from the page cache or from a local NVMe disk is faster, and one from a cloud volume is slower.
const SLOW_READ: Duration = Duration::from_micros(250);

/// On a busy machine, a single read may be slow only because its thread had to wait for the processor.
const SLOW_READS_MIN: u32 = 2;

/// Threads of one database. Further lookups run on the threads of their callers, which then keep the disk busy anyway.
const THREADS_MAX: usize = 64;

thread_local! {
    /// How many of this thread's latest reads in a row were slow.
    static SLOW_READS: Cell<u32> = const { Cell::new(0) };
}

/// Runs `read`, and notes whether it was slow.
pub(super) fn timed<T>(read: impl FnOnce() -> T) -> T {
    let began = Instant::now();
    let found = read();
    let is_slow = began.elapsed() >= SLOW_READ;
    SLOW_READS.set(if is_slow { SLOW_READS.get().saturating_add(1) } else { 0 });
    found
}

/// Whether the latest [`timed`] reads of this thread were slow.
pub(super) fn waits_for_disk() -> bool {
    SLOW_READS.get() >= SLOW_READS_MIN
}

type Job = Box<dyn FnOnce() + Send>;

/// Threads that start when they are first needed, and end when this is dropped.
#[derive(Default)]
pub(super) struct LookupThreads(Mutex<Threads>);

#[derive(Default)]
struct Threads {
    idle: Vec<Sender<Job>>,
    started: usize,
}

impl LookupThreads {
    /// Runs `lookups` at once, as far as threads are idle, and gives their results in order. The caller runs the rest, and never waits
    /// for a thread to become idle. Each lookup has been dropped when this returns.
    pub(super) fn run<T, F>(&self, lookups: Vec<F>) -> Vec<T>
    where
        T: Send + 'static,
        F: FnOnce() -> T + Send + 'static,
    {
        let threads = self.take(lookups.len().saturating_sub(1));
        let mut lookups = lookups.into_iter();
        let mut answers = Vec::with_capacity(threads.len());
        for (thread, lookup) in threads.iter().zip(&mut lookups) {
            let (answer, answered) = mpsc::sync_channel(1);
            // If the thread has ended, the job is dropped, and `answered` says so.
            _ = thread.send(Box::new(move || _ = answer.send(lookup())));
            answers.push(answered);
        }
        let own: Vec<T> = lookups.map(|lookup| lookup()).collect();
        let theirs =
            answers.iter().map(|answered| answered.recv().expect("a lookup on another thread panicked"));
        let all = theirs.chain(own).collect();
        self.0.lock().idle.extend(threads);
        all
    }

    /// Takes up to `wanted` threads out of the idle ones, or starts them.
    fn take(&self, wanted: usize) -> Vec<Sender<Job>> {
        let mut threads = self.0.lock();
        let left_idle = threads.idle.len().saturating_sub(wanted);
        let mut taken = threads.idle.split_off(left_idle);
        while taken.len() < wanted && threads.started < THREADS_MAX {
            let (sender, jobs) = mpsc::channel::<Job>();
            let work = move || jobs.into_iter().for_each(|job| job());
            if thread::Builder::new().name("db-lookup".to_owned()).spawn(work).is_err() {
                // The system allows no more threads, and the caller can do without.
                break;
            }
            threads.started += 1;
            taken.push(sender);
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Barrier};

    use super::*;

    #[test]
    fn lookups_wait_together_and_answer_in_order() {
        let threads = LookupThreads::default();
        for _ in 0..3 {
            let all_have_begun = Arc::new(Barrier::new(10));
            let lookup = |number| {
                let all_have_begun = Arc::clone(&all_have_begun);
                move || (all_have_begun.wait(), number).1
            };
            assert_eq!(threads.run((0..10).map(lookup).collect()), Vec::from_iter(0..10));
            assert_eq!(Arc::strong_count(&all_have_begun), 1);
        }
        assert_eq!(threads.0.lock().started, 9);
    }

    #[test]
    fn the_caller_runs_what_no_thread_takes() {
        let threads = LookupThreads::default();
        assert_eq!(threads.run((0..200).map(|number| move || number).collect()), Vec::from_iter(0..200));
        assert_eq!(threads.0.lock().started, THREADS_MAX);
    }

    #[test]
    fn one_slow_read_is_not_a_slow_disk() {
        SLOW_READS.set(0);
        timed(|| thread::sleep(SLOW_READ));
        assert!(!waits_for_disk());
        timed(|| thread::sleep(SLOW_READ));
        assert!(waits_for_disk());
        // Any one of these may be interrupted.
        assert!((0..1_000).any(|_| (timed(|| ()), !waits_for_disk()).1));
    }
}
