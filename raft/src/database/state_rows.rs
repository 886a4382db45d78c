//! Keeps the rows that describe a state in memory: the clock, the last event id, the applied entry, and the definitions of
//! boundaries and their indexes. Every check and every read asks for them first.
//!
//! **Invariant**: views share a row only if no commit between them has written it.

use std::{
    collections::BTreeMap,
    sync::{Arc, LazyLock, OnceLock},
};

use bytes::Bytes;
use parking_lot::Mutex;
use tidemark_state_machine::{cross_check, seeded};
use tidemark_storage::{
    Decoded,
    contract::{Batch, Write},
    error::Result,
    tables,
};

/// The rows that nearly every commit writes.
static PROGRESS_KEYS: LazyLock<[Bytes; 3]> =
    LazyLock::new(|| [tables::clock_key(), tables::last_id_key(), tables::raft_applied_key()]);

/// Three for each boundary. The cache starts anew when it is full.
const DEFINITIONS_MAX: usize = 3 * 1_024;

/// Larger rows are not kept.
const DEFINITION_BYTES_MAX: usize = 8 * 1_024;

/// `None`: there is no such row.
type Row = Option<Bytes>;

enum Kind {
    /// By its index in [`PROGRESS_KEYS`].
    Progress(usize),
    Definition,
}

fn kind_of(key: &[u8]) -> Option<Kind> {
    match *key.first()? {
        tables::BOUNDARIES | tables::INDEXES => Some(Kind::Definition),
        tables::METADATA if tables::is_local(key) => Some(Kind::Definition),
        tables::METADATA => PROGRESS_KEYS.iter().position(|known| known == key).map(Kind::Progress),
        _ => None,
    }
}

/// What is known of one state.
#[derive(Clone, Default)]
pub(super) struct StateRows {
    progress: [OnceLock<Row>; 3],
    definitions: Arc<Definitions>,
}

/// Shared by all states between two changes of any definition.
#[derive(Default)]
struct Definitions {
    rows: Mutex<BTreeMap<Box<[u8]>, Row>>,
    decoded: Arc<Decoded>,
}

impl StateRows {
    pub(super) fn decoded(&self) -> &Decoded {
        &self.definitions.decoded
    }

    /// The row `key`, which `read` gets from a view of this state.
    pub(super) fn get(&self, key: &[u8], read: impl FnOnce() -> Result<Row>) -> Result<Row> {
        let Some(kind) = kind_of(key) else { return read() };
        let known = match kind {
            Kind::Progress(at) => self.progress[at].get().cloned(),
            Kind::Definition => self.definitions.rows.lock().get(key).cloned(),
        };
        if let Some(row) = known {
            assert!(
                !cross_check::is_enabled() || row == read()?,
                "a row in memory differs from the database"
            );
            return Ok(row);
        }
        let row = read()?;
        match kind {
            Kind::Progress(at) => drop(self.progress[at].set(row.clone())),
            Kind::Definition if row.as_ref().is_some_and(|row| row.len() > DEFINITION_BYTES_MAX) => {}
            Kind::Definition => {
                let mut definitions = self.definitions.rows.lock();
                if definitions.len() >= DEFINITIONS_MAX {
                    definitions.clear();
                }
                definitions.insert(key.into(), row.clone());
            }
        }
        Ok(row)
    }

    fn apply(&mut self, write: &Write) {
        match (kind_of(write.key()), write) {
            (Some(Kind::Progress(at)), Write::Put { value, .. }) => {
                self.progress[at] = Some(value.clone()).into()
            }
            (Some(Kind::Progress(at)), Write::Delete { .. }) => self.progress[at] = None.into(),
            (Some(Kind::Definition), _) if !seeded!(StaleDefinitions) => {
                let decoded = if seeded!(StalePlanners) {
                    Arc::clone(&self.definitions.decoded)
                } else {
                    Arc::default()
                };
                self.definitions = Arc::new(Definitions { decoded, ..Definitions::default() });
            }
            (Some(Kind::Definition) | None, _) => {}
        }
    }
}

/// The rows of the newest state of one database.
#[derive(Default)]
pub(super) struct Published {
    newest: Mutex<Newest>,
    writer: Mutex<()>,
}

/// Both are absent before the first commit. A bulk load precedes all commits.
#[derive(Clone, Default)]
struct Newest {
    /// Absent during each commit, and after one that failed.
    rows: Option<Arc<StateRows>>,
    /// Absent only if that commit changes a definition.
    definitions: Option<Arc<Definitions>>,
}

impl Published {
    pub(super) fn commit(&self, batch: Batch, commit: impl FnOnce(Batch) -> Result<()>) -> Result<()> {
        let _writer = self.writer.lock();
        let mut rows = self.newest.lock().rows.take().unwrap_or_default();
        // This copies the rows if a view has them, or is being opened.
        let next = Arc::make_mut(&mut rows);
        batch.writes().iter().for_each(|write| next.apply(write));
        self.newest.lock().definitions.take_if(|before| !Arc::ptr_eq(before, &rows.definitions));
        commit(batch)?;
        *self.newest.lock() = Newest { definitions: Some(Arc::clone(&rows.definitions)), rows: Some(rows) };
        Ok(())
    }

    /// A view and its rows. If a commit overlaps with `open`, the view may show either state, and shares only what both have.
    pub(super) fn view<V>(&self, open: impl FnOnce() -> Result<V>) -> Result<(V, Arc<StateRows>)> {
        let before = self.newest.lock().clone();
        let view = open()?;
        let after = self.newest.lock();
        let rows = unchanged(before.rows, after.rows.as_ref()).unwrap_or_else(|| {
            let definitions = unchanged(before.definitions, after.definitions.as_ref()).unwrap_or_default();
            Arc::new(StateRows { progress: Default::default(), definitions })
        });
        Ok((view, rows))
    }
}

fn unchanged<T>(before: Option<Arc<T>>, after: Option<&Arc<T>>) -> Option<Arc<T>> {
    before.filter(|before| after.is_some_and(|after| Arc::ptr_eq(before, after)))
}

#[cfg(test)]
mod tests {
    use tidemark_storage::{BoundaryHash, error::Usage};

    use super::*;

    fn row(value: &'static str) -> Row {
        Some(value.into())
    }

    fn batch(key: &Bytes, value: &'static str) -> Batch {
        let mut batch = Batch::new();
        batch.put(key.clone(), value);
        batch
    }

    fn commit(published: &Published, key: &Bytes, value: &'static str) {
        published.commit(batch(key, value), |_| Ok(())).unwrap();
    }

    fn view(published: &Published) -> Arc<StateRows> {
        published.view(|| Ok(())).unwrap().1
    }

    fn get(rows: &StateRows, key: &[u8], stored: &'static str) -> Row {
        rows.get(key, || Ok(row(stored))).unwrap()
    }

    #[test]
    fn a_definition_is_read_once_until_it_changes_and_older_views_keep_their_rows() {
        for key in [tables::boundary_key, tables::indexes_key, tables::local_indexes_key] {
            let (published, clock, key) = (Published::default(), tables::clock_key(), key(BoundaryHash(1)));
            commit(&published, &clock, "1");
            let old = view(&published);
            get(&old, &key, "old");
            commit(&published, &clock, "2");
            assert_eq!(get(&view(&published), &key, "not read"), row("old"));
            commit(&published, &key, "new");
            let new = view(&published);
            assert_eq!([get(&new, &key, "new"), get(&new, &clock, "not read")], [row("new"), row("2")]);
            assert_eq!([get(&old, &key, "not read"), get(&old, &clock, "not read")], [row("old"), row("1")]);
        }
    }

    #[test]
    fn a_view_reads_for_itself_beside_a_commit_and_after_one_that_failed() {
        let (published, clock) = (Published::default(), tables::clock_key());
        commit(&published, &clock, "1");
        let ((), around) = published.view(|| published.commit(batch(&clock, "2"), |_| Ok(()))).unwrap();
        assert_eq!(get(&around, &clock, "read"), row("read"));
        let failed = published.commit(batch(&clock, "3"), |_| {
            assert_eq!(get(&view(&published), &clock, "read"), row("read"));
            Err(Usage::OutOfRange { field: "bucket", value: 0 }.into())
        });
        assert!(failed.is_err());
        assert_eq!(get(&view(&published), &clock, "read again"), row("read again"));
    }

    #[test]
    fn a_view_beside_a_commit_shares_the_definitions_unless_the_commit_changes_one() {
        let (published, clock, key) =
            (Published::default(), tables::clock_key(), tables::boundary_key(BoundaryHash(1)));
        commit(&published, &clock, "1");
        get(&view(&published), &key, "kept");
        for (written, expected) in [(&clock, "kept"), (&key, "read")] {
            let during = |_| {
                assert_eq!(get(&view(&published), &key, "read"), row(expected));
                Ok(())
            };
            let ((), around) = published.view(|| published.commit(batch(written, "2"), during)).unwrap();
            assert_eq!(get(&around, &key, "read"), row(expected));
        }
    }

    #[test]
    fn unknown_boundaries_do_not_fill_the_memory() {
        let rows = StateRows::default();
        for hash in 0..10_000 {
            rows.get(&tables::boundary_key(BoundaryHash(hash)), || Ok(None)).unwrap();
        }
        assert!(rows.definitions.rows.lock().len() <= DEFINITIONS_MAX);
    }
}
