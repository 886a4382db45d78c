//! Writes standard error on a thread of its own, so that a reader that stalls cannot stall the node.

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    collections::VecDeque,
    io::{self, Write},
    mem, thread,
    time::Duration,
};

use parking_lot::{Condvar, Mutex};

/// Log lines are dropped while this much is waiting.
const QUEUE_BYTES_MAX: usize = 1 << 20;

/// Global, as standard error is.
static QUEUE: Mutex<Queue> =
    Mutex::new(Queue { has_thread: false, waiting: Vec::new(), bytes: 0, dropped: 0 });
static CHANGED: Condvar = Condvar::new();

/// The end of the log, also of what standard error has not accepted.
static RECENT: Mutex<VecDeque<u8>> = Mutex::new(VecDeque::new());
const RECENT_BYTES: usize = 512 << 10;

struct Queue {
    has_thread: bool,
    waiting: Vec<Vec<u8>>,
    /// Including the lines that are being written.
    bytes: usize,
    dropped: u64,
}

/// Takes one whole line with each write.
pub(super) struct Lines;

impl Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        push(line, QUEUE_BYTES_MAX);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn push(line: &[u8], bytes_max: usize) {
    remember(line);
    let mut queue = QUEUE.lock();
    if !queue.has_thread {
        drop(queue);
        let _ = io::stderr().write_all(line);
    } else if queue.bytes >= bytes_max {
        queue.dropped += 1;
    } else {
        queue.bytes += line.len();
        queue.waiting.push(line.to_vec());
        CHANGED.notify_all();
    }
}

/// From now on, logs and panic messages never wait for standard error. Call [`finish`] before the process exits.
pub fn detach() {
    let mut queue = QUEUE.lock();
    queue.has_thread =
        queue.has_thread || thread::Builder::new().name("tidemark-stderr".to_owned()).spawn(drain).is_ok();
    std::panic::set_hook(Box::new(|panic| {
        let mut text = format!("thread '{}' {panic}\n", thread::current().name().unwrap_or_default());
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            text += &backtrace.to_string();
        }
        push(text.as_bytes(), 2 * QUEUE_BYTES_MAX);
    }));
}

fn drain() {
    let mut reported = 0;
    loop {
        let lines = {
            let mut queue = QUEUE.lock();
            CHANGED.wait_while(&mut queue, |queue| queue.waiting.is_empty());
            mem::take(&mut queue.waiting)
        };
        let failed = lines.iter().filter(|line| io::stderr().write_all(line).is_err()).count();
        let mut queue = QUEUE.lock();
        queue.bytes -= lines.iter().map(Vec::len).sum::<usize>();
        queue.dropped += failed as u64;
        CHANGED.notify_all();
        if queue.dropped > reported && failed == 0 && queue.bytes < QUEUE_BYTES_MAX / 2 {
            let lines = queue.dropped - mem::replace(&mut reported, queue.dropped);
            drop(queue);
            tracing::warn!(lines, "dropped log lines because standard error did not accept them");
        }
    }
}

/// Adds `last`, which is never dropped, and waits at most `patience` until everything is written.
pub fn finish(last: &str, patience: Duration) {
    push(last.as_bytes(), usize::MAX);
    CHANGED.wait_while_for(&mut QUEUE.lock(), |queue| queue.bytes > 0, patience);
}

pub(crate) fn dropped_lines() -> u64 {
    QUEUE.lock().dropped
}

fn remember(line: &[u8]) {
    let (line, mut recent) = (&line[line.len().saturating_sub(RECENT_BYTES)..], RECENT.lock());
    let excess = (recent.len() + line.len()).saturating_sub(RECENT_BYTES);
    recent.drain(..excess);
    recent.extend(line);
}

/// The first line may lack its beginning.
pub(crate) fn recent_lines() -> String {
    String::from_utf8_lossy(RECENT.lock().make_contiguous()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_end_of_the_log_is_remembered() {
        remember(b"first\n");
        remember(&vec![b'x'; 2 * RECENT_BYTES]);
        remember(b"last\n");
        assert!(recent_lines() == "x".repeat(RECENT_BYTES - 5) + "last\n");
    }
}
