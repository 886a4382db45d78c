//! Wraps a database and reports disk failures and damage, whichever request finds them.
//!
//! **Invariant**: a wrong checksum stops the node, even if only a client's read finds it. Otherwise a damaged
//! replica would vote and lead with an unreadable state.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use bytes::Bytes;
use tidemark_storage::{
    contract::{
        Batch, BulkLoad, Db, Direction, Durability, FailureListener, KeyRange, ListRange, Rows, Snapshot,
        Visit,
    },
    error::{Error, Result},
    files::Files,
};
use tokio::sync::watch;

use super::state_rows::{Published, StateRows};

/// What a database and all views of it report to.
struct FaultReporter {
    fault: watch::Sender<Option<String>>,
    /// Another database has replaced it, so its files may be removed while a reader still uses them.
    is_retired: AtomicBool,
}

impl FaultReporter {
    fn seen<T>(&self, result: Result<T>) -> Result<T> {
        result.inspect_err(|error| self.report(error))
    }

    fn report(&self, error: &Error) {
        if !self.is_retired.load(Ordering::Relaxed) {
            report(error, &self.fault);
        }
    }
}

/// Lets `fault` know of `error` if the disk or the data has failed.
pub(super) fn report(error: &Error, fault: &watch::Sender<Option<String>>) {
    if error.is_fatal() {
        // The first failure is the one to look at; others may follow from it.
        fault.send_if_modified(|known| {
            let is_first = known.is_none();
            known.get_or_insert_with(|| error.to_string());
            is_first
        });
    }
}

/// A database whose failures are reported.
pub(crate) struct ReportingDb {
    db: Arc<dyn Db>,
    published: Published,
    reporter: Arc<FaultReporter>,
}

impl ReportingDb {
    /// Failures of `db` go to `fault`.
    pub(super) fn new(db: Arc<dyn Db>, fault: watch::Sender<Option<String>>) -> Self {
        #[cfg(feature = "seeded-faults")]
        if tidemark_state_machine::seeded!(FailedSyncIgnored) {
            tidemark_storage::seeded_faults::FAILED_SYNC_IGNORED.store(true, Ordering::Relaxed);
        }
        let reporter = Arc::new(FaultReporter { fault, is_retired: AtomicBool::new(false) });
        let listener = Arc::clone(&reporter);
        db.on_failure(Box::new(move |error| listener.report(error)));
        Self { db, published: Published::default(), reporter }
    }

    /// Another database has taken its place: it reports nothing any more.
    pub(super) fn retire(&self) {
        self.reporter.is_retired.store(true, Ordering::Relaxed);
    }
}

impl Db for ReportingDb {
    fn engine(&self) -> &'static str {
        self.db.engine()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        self.reporter.seen(self.db.get(key))
    }

    fn commit(&self, batch: Batch, durability: Durability) -> Result<()> {
        self.reporter.seen(self.published.commit(batch, |batch| self.db.commit(batch, durability)))
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>> {
        let (view, rows) = self.reporter.seen(self.published.view(|| self.db.snapshot()))?;
        Ok(Arc::new(View { view, rows, reporter: Arc::clone(&self.reporter) }))
    }

    fn flush(&self) -> Result<()> {
        self.reporter.seen(self.db.flush())
    }

    fn durable_applied(&self) -> Result<Option<Bytes>> {
        self.reporter.seen(self.db.durable_applied())
    }

    fn bulk_load(self: Arc<Self>) -> Result<Box<dyn BulkLoad>> {
        let load = self.reporter.seen(Arc::clone(&self.db).bulk_load())?;
        Ok(Box::new(Load { load, reporter: Arc::clone(&self.reporter) }))
    }

    fn verify(&self) -> Result<()> {
        self.reporter.seen(self.db.verify())
    }

    fn disk_bytes(&self) -> Result<u64> {
        // Files come and go while they are counted.
        self.db.disk_bytes()
    }

    fn on_failure(&self, listener: FailureListener) {
        self.db.on_failure(listener);
    }

    fn is_held_back_by_views(&self) -> bool {
        self.db.is_held_back_by_views()
    }

    fn is_flush_worthwhile(&self) -> bool {
        self.db.is_flush_worthwhile()
    }

    /// A rewrite reports through the listener, and the caller reports the errors of a checkpoint.
    fn files(&self) -> Option<Arc<dyn Files>> {
        self.db.files()
    }

    fn expect_state(&self, feature_level: u32, bytes: u64) -> Result<()> {
        self.reporter.seen(self.db.expect_state(feature_level, bytes))
    }

    fn statistics(&self) -> Vec<(String, u64)> {
        self.db.statistics()
    }
}

/// A bulk load into such a database.
struct Load {
    load: Box<dyn BulkLoad>,
    reporter: Arc<FaultReporter>,
}

impl BulkLoad for Load {
    fn put(&mut self, key: Bytes, value: Bytes) -> Result<()> {
        self.reporter.seen(self.load.put(key, value))
    }

    fn finish(self: Box<Self>) -> Result<()> {
        self.reporter.seen(self.load.finish())
    }
}

/// A view of such a database.
struct View {
    view: Arc<dyn Snapshot>,
    rows: Arc<StateRows>,
    reporter: Arc<FaultReporter>,
}

impl Snapshot for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        self.reporter.seen(self.rows.get(key, || self.view.get(key)))
    }

    fn get_many(&self, keys: &[Bytes]) -> Result<Vec<Option<Bytes>>> {
        self.reporter.seen(self.view.get_many(keys))
    }

    fn waits_for_disk(&self) -> bool {
        self.view.waits_for_disk()
    }

    fn scan(&self, range: &KeyRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        self.reporter.seen(self.view.scan(range, direction, visit))
    }

    fn scan_list(&self, list: &ListRange, direction: Direction, visit: Visit<'_>) -> Result<()> {
        self.reporter.seen(self.view.scan_list(list, direction, visit))
    }

    fn decoded(&self) -> Option<&tidemark_storage::Decoded> {
        Some(self.rows.decoded())
    }

    fn check_structure(&self) -> Result<()> {
        self.reporter.seen(self.view.check_structure())
    }

    fn copy(&self, range: &KeyRange, visit: Visit<'_>) -> Result<()> {
        self.reporter.seen(self.view.copy(range, visit))
    }

    fn rows<'a>(&'a self, range: &KeyRange, direction: Direction) -> Result<Rows<'a>> {
        let rows = self.reporter.seen(self.view.rows(range, direction))?;
        Ok(Box::new(rows.map(|row| self.reporter.seen(row))))
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tidemark_storage::error::{Damage, Usage};

    use super::*;

    /// Every read fails with what `error` makes.
    struct Broken(fn() -> Error);

    impl Snapshot for Broken {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>> {
            Err((self.0)())
        }

        fn scan(&self, _: &KeyRange, _: Direction, _: Visit<'_>) -> Result<()> {
            Err((self.0)())
        }

        fn rows<'a>(&'a self, _: &KeyRange, _: Direction) -> Result<Rows<'a>> {
            Ok(Box::new(std::iter::once(Err((self.0)()))))
        }
    }

    impl BulkLoad for Broken {
        fn put(&mut self, _: Bytes, _: Bytes) -> Result<()> {
            Err((self.0)())
        }

        fn finish(self: Box<Self>) -> Result<()> {
            Err((self.0)())
        }
    }

    fn damaged() -> Error {
        Error::Corruption { damage: Damage::RowChecksum(vec![7]), path: "/data/kv".into(), source: None }
    }

    fn view_of(error: fn() -> Error) -> (View, watch::Receiver<Option<String>>) {
        let fault = watch::Sender::new(None);
        let receiver = fault.subscribe();
        let reporter = Arc::new(FaultReporter { fault, is_retired: AtomicBool::new(false) });
        (View { view: Arc::new(Broken(error)), rows: Arc::default(), reporter }, receiver)
    }

    /// A node whose database failed during a read once went on serving.
    #[test]
    fn damage_is_reported_by_every_way_to_read() {
        let ways: [fn(&View); 5] = [
            |view| {
                let visit = &mut |_: &[u8], _: &[u8]| std::ops::ControlFlow::Continue(());
                let list = ListRange { first: Bytes::new(), last: Bytes::new() };
                assert!(view.scan_list(&list, Direction::Ascending, visit).is_err());
            },
            |view| assert!(view.get(b"k").is_err()),
            |view| {
                let visit = &mut |_: &[u8], _: &[u8]| std::ops::ControlFlow::Continue(());
                assert!(view.scan(&KeyRange::ALL, Direction::Ascending, visit).is_err());
            },
            |view| {
                let visit = &mut |_: &[u8], _: &[u8]| std::ops::ControlFlow::Continue(());
                assert!(view.copy(&KeyRange::ALL, visit).is_err());
            },
            |view| {
                let mut rows = view.rows(&KeyRange::ALL, Direction::Ascending).expect("it begins");
                assert!(rows.next().is_some_and(|row| row.is_err()));
            },
        ];
        for read in ways {
            let (view, fault) = view_of(damaged);
            read(&view);
            assert!(fault.borrow().as_ref().is_some_and(|fault| fault.contains("/data/kv")), "{fault:?}");
        }
    }

    #[test]
    fn a_failing_disk_is_reported_and_a_mistake_of_the_caller_is_not() {
        let (view, fault) =
            view_of(|| Error::io("read", Path::new("/data/kv"), std::io::Error::other("EIO")));
        view.get(b"k").expect_err("it fails");
        assert!(fault.borrow().is_some());
        let (view, fault) = view_of(|| Usage::OutOfRange { field: "bucket", value: u64::MAX }.into());
        view.get(b"k").expect_err("it fails");
        assert!(fault.borrow().is_none());
    }

    #[test]
    fn a_failure_while_a_snapshot_fills_the_database_is_reported() {
        let full = || Error::io("write to", Path::new("/data/kv"), std::io::ErrorKind::StorageFull.into());
        let ways: [fn(Box<Load>) -> Result<()>; 2] =
            [|mut load| load.put(Bytes::new(), Bytes::new()), |load| load.finish()];
        for way in ways {
            let (view, fault) = view_of(full);
            let load = Load { load: Box::new(Broken(full)), reporter: Arc::clone(&view.reporter) };
            way(Box::new(load)).expect_err("it fails");
            assert!(
                fault.borrow().as_ref().is_some_and(|fault| fault.starts_with("no space left")),
                "{fault:?}"
            );
        }
    }

    #[test]
    fn a_database_that_was_replaced_reports_nothing() {
        let (view, fault) = view_of(damaged);
        view.reporter.is_retired.store(true, Ordering::Relaxed);
        view.get(b"k").expect_err("it fails");
        assert!(fault.borrow().is_none());
    }
}
