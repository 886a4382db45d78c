//! The background thread of an open database. Its error or panic is a failure of the database.

use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    sync::{
        Arc,
        mpsc::{RecvTimeoutError, SyncSender, sync_channel},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use crate::{
    error::{Error, Result},
    failure::Failure,
};

/// The thread has ended after this is dropped.
pub(crate) struct Worker(Option<(SyncSender<()>, JoinHandle<()>)>);

impl Worker {
    /// Runs `step` after each `interval` and after each [`wake`](Self::wake), until the database in `dir` fails.
    pub(crate) fn start(
        name: &str,
        dir: &Path,
        interval: Duration,
        failure: Arc<Failure>,
        mut step: impl FnMut() -> Result<()> + Send + 'static,
    ) -> Result<Self> {
        let (sender, woken) = sync_channel(1);
        let path = dir.to_owned();
        let run = move || {
            let panicked = |_| Err(Error::io("maintain", &path, io::Error::other("its thread panicked")));
            while woken.recv_timeout(interval) != Err(RecvTimeoutError::Disconnected) {
                if failure
                    .guard(|| catch_unwind(AssertUnwindSafe(&mut step)).unwrap_or_else(panicked))
                    .is_err()
                {
                    return;
                }
            }
        };
        let thread = thread::Builder::new().name(name.to_owned()).spawn(run);
        let thread = thread.map_err(|error| Error::io("start a thread for", dir, error))?;
        Ok(Self(Some((sender, thread))))
    }

    pub(crate) fn wake(&self) {
        if let Some((sender, _)) = &self.0 {
            // Either a step is due already, or the database has failed.
            let _ = sender.try_send(());
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.0.take() {
            drop(sender);
            // The thread catches its panics.
            let _ = thread.join();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_or_a_panic_is_reported_and_refuses_later_writes() {
        let fails: fn() -> Result<()> =
            || Err(Error::io("sync", Path::new("kv"), io::Error::other("no disk")));
        for (step, expected) in [(fails, "cannot sync kv: no disk"), (|| panic!("a bug"), "panicked")] {
            let failure = Arc::new(Failure::new(Path::new("kv")));
            let worker =
                Worker::start("test", Path::new("kv"), Duration::from_secs(3_600), failure.clone(), step);
            let worker = worker.expect("a thread");
            let (sender, reported) = sync_channel(1);
            worker.wake();
            failure.listen(Box::new(move |error| sender.send(error.to_string()).expect("the test waits")));
            let reported = reported.recv_timeout(Duration::from_secs(60)).expect("it is reported");
            assert!(reported.contains(expected), "{reported}");
            assert_eq!(failure.guard(|| Ok(())).expect_err("it is final").to_string(), reported);
        }
    }
}
