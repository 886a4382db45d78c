//! Keeps large values out of the tree of keys, because SQLite reads the whole of each row that a search compares with (ADR 049).
//!
//! The row of such a key has an integer in place of its value: the id of a row of the table `large`.
//!
//! **Invariant**: no value moves before the feature level has been committed that keeps older releases from starting.

use rusqlite::{Connection, OptionalExtension, Result, Row, ToSql, types::ValueRef};

use crate::tables;

/// Bytes of a key and its stored value that fit a page of the tree without an overflow page.
const INLINE_BYTES_MAX: usize = 990;

/// Rows that one step of the migration looks at, and bytes that it moves, while commits wait.
const STEP_ROWS: i64 = 2_048;
const STEP_BYTES: usize = 1 << 20;

/// `moving` has the first key that the migration has not seen, and no row when it is complete.
const SCHEMA: &str = "
    CREATE TABLE large(id INTEGER PRIMARY KEY, v BLOB NOT NULL);
    CREATE TABLE moving(k BLOB NOT NULL);
    INSERT INTO moving VALUES (x'');
";

/// These change no row that refers to a large value.
const PUT: &str = "INSERT INTO kv(k, v) VALUES (?1, ?2) ON CONFLICT(k) DO UPDATE SET v = excluded.v WHERE typeof(v) != 'integer'";
const DELETE: &str = "DELETE FROM kv WHERE k = ?1 AND typeof(v) != 'integer'";

/// Where a database has its large values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    /// With their keys.
    Inline,
    /// New ones are apart.
    Moving,
    Apart,
}

/// The metadata stays readable for older releases, so that they can name the feature level that they lack.
fn is_large(key: &[u8], stored_bytes: usize) -> bool {
    key.len() + stored_bytes > INLINE_BYTES_MAX && key.first() != Some(&tables::METADATA)
}

/// Gives `read` the stored value that `column` of a row of `kv` has or refers to. One that is missing is empty, which no checksum accepts.
pub(super) fn resolve<T>(
    connection: &Connection,
    row: &Row<'_>,
    column: usize,
    read: impl FnOnce(&[u8]) -> T,
) -> Result<T> {
    let id = match row.get_ref(column)? {
        ValueRef::Integer(id) => id,
        inline => return Ok(read(inline.as_blob().unwrap_or_default())),
    };
    let mut statement = match connection.prepare_cached("SELECT v FROM large WHERE id = ?1") {
        Err(_) if !connection.table_exists(None, "large")? => return Ok(read(&[])),
        statement => statement?,
    };
    let mut rows = statement.query([id])?;
    let value = rows.next()?.map(|row| row.get_ref(0)).transpose()?;
    Ok(read(value.and_then(|value| value.as_blob().ok()).unwrap_or_default()))
}

/// Changes rows within a transaction.
pub(super) struct RowWriter<'c> {
    connection: &'c Connection,
    layout: Layout,
    put: rusqlite::CachedStatement<'c>,
    delete: rusqlite::CachedStatement<'c>,
}

impl<'c> RowWriter<'c> {
    pub(super) fn new(connection: &'c Connection, layout: Layout) -> Result<Self> {
        Ok(Self {
            connection,
            layout,
            put: connection.prepare_cached(PUT)?,
            delete: connection.prepare_cached(DELETE)?,
        })
    }

    pub(super) fn put(&mut self, key: &[u8], stored: &[u8]) -> Result<()> {
        let id;
        let value: &dyn ToSql = if self.layout != Layout::Inline && is_large(key, stored.len()) {
            id = self.connection.prepare_cached("INSERT INTO large(v) VALUES (?1)")?.insert([stored])?;
            &id
        } else {
            &stored
        };
        if self.put.execute((key, value))? == 0 {
            self.delete_large(key)?;
            self.put.execute((key, value))?;
        }
        Ok(())
    }

    pub(super) fn delete(&mut self, key: &[u8]) -> Result<()> {
        if self.delete.execute([key])? == 0 { self.delete_large(key) } else { Ok(()) }
    }

    fn delete_large(&self, key: &[u8]) -> Result<()> {
        let mut find = self.connection.prepare_cached("SELECT v FROM kv WHERE k = ?1")?;
        if let Some(id) = find.query_row([key], |row| row.get::<_, i64>(0)).optional()? {
            self.connection.prepare_cached("DELETE FROM large WHERE id = ?1")?.execute([id])?;
            self.connection.prepare_cached("DELETE FROM kv WHERE k = ?1")?.execute([key])?;
        }
        Ok(())
    }
}

/// Takes the next step of the migration, within a transaction.
pub(super) fn migrate(connection: &Connection) -> Result<Layout> {
    if !connection.table_exists(None, "large")? {
        connection.execute_batch(SCHEMA)?;
    }
    let from = connection.query_row("SELECT k FROM moving", [], |row| row.get::<_, Vec<u8>>(0)).optional()?;
    let Some(from) = from else { return Ok(Layout::Apart) };
    let mut scan = connection.prepare("SELECT k, v FROM kv WHERE k >= ?1 ORDER BY k")?;
    let mut rows = scan.query([from])?;
    let (mut large, mut seen, mut bytes, mut next) = (Vec::new(), 0, 0, None);
    while let Some(row) = rows.next()? {
        let key = row.get_ref(0)?.as_blob()?;
        if seen == STEP_ROWS || bytes >= STEP_BYTES {
            next = Some(key.to_vec());
            break;
        }
        seen += 1;
        if let ValueRef::Blob(stored) = row.get_ref(1)?
            && is_large(key, stored.len())
        {
            bytes += stored.len();
            large.push((key.to_vec(), stored.to_vec()));
        }
    }
    drop(rows);
    let mut writer = RowWriter::new(connection, Layout::Moving)?;
    large.iter().try_for_each(|(key, stored)| writer.put(key, stored))?;
    match next {
        Some(next) => connection.execute("UPDATE moving SET k = ?1", [next]).map(|_| Layout::Moving),
        None => connection.execute("DELETE FROM moving", []).map(|_| Layout::Apart),
    }
}
