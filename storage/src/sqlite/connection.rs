//! Connections and the statements that run on them.

use std::{
    ops::ControlFlow,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use rusqlite::{Connection, OpenFlags, OptionalExtension, config::DbConfig, hooks::Wal, params_from_iter};

use crate::{
    contract::{Direction, KeyRange, Visit},
    error::{Damage, Error, Result},
};

use super::{
    errors::{damage, is_interrupted, uninterrupted},
    fault, large_values, row,
};

/// A restarted WAL keeps this many bytes of its file: overwriting a file is cheaper than extending it.
const WAL_BYTES_KEPT: i64 = 32 << 20;

/// The kv table is the keyspace. The flush table has one row, which every flush changes.
const SCHEMA: &str = "
    BEGIN;
    CREATE TABLE kv(k BLOB PRIMARY KEY NOT NULL, v BLOB NOT NULL) WITHOUT ROWID;
    CREATE TABLE flush(id INTEGER PRIMARY KEY CHECK (id = 1), count INTEGER NOT NULL);
    INSERT INTO flush VALUES (1, 0);
    COMMIT;
";

const GET: &str = "SELECT v FROM kv WHERE k = ?1";
pub(super) const COUNT_FLUSH: &str = "UPDATE flush SET count = count + 1";
/// Touches the file, which is what pins a read transaction's view.
const PIN: &str = "SELECT count FROM flush";

/// Statements that each connection keeps compiled: all of the above, those of `large_values` and the eight scans.
const STATEMENTS_CACHED: usize = 24;

/// Opens the writer; with `create` in `flags` also a new, empty file. Each commit stores the size of the WAL in `wal_bytes`.
pub(super) fn writer(
    file: &Path,
    flags: OpenFlags,
    cache_bytes: usize,
    wal_bytes: Arc<AtomicU64>,
) -> Result<Connection> {
    // A connection whose change of mode failed still says "wal", so each attempt takes a new one.
    let (connection, mode) = loop {
        let mut connection = open(file, flags | OpenFlags::SQLITE_OPEN_READ_WRITE, cache_bytes / 2)?;
        match configure(&mut connection, Arc::clone(&wal_bytes)) {
            Ok(mode) => break (connection, mode),
            Err(error) if is_interrupted(&error) => {}
            Err(error) => return Err(fault("configure", file, error)),
        }
    };
    if mode != "wal" {
        // SQLite keeps the old mode where the file system or the file itself does not allow the new one.
        let source = std::io::Error::other("SQLite cannot keep a WAL there");
        return Err(Error::io("configure", file, source));
    }
    Ok(connection)
}

/// Returns the journal mode.
fn configure(connection: &mut Connection, wal_bytes: Arc<AtomicU64>) -> rusqlite::Result<String> {
    // SQLite commits the new mode after it has returned the row, so the statement has to run to its end.
    let mode = connection.query_one("PRAGMA journal_mode = WAL", [], |row| row.get(0))?;
    connection.pragma_update(None, "journal_size_limit", WAL_BYTES_KEPT)?;
    connection.pragma_update(None, "wal_autocheckpoint", 0)?;
    connection.pragma_update(None, "synchronous", "NORMAL")?;
    let page_bytes: u32 = connection.pragma_query_value(None, "page_size", |row| row.get(0))?;
    connection.wal_hook(Some(move |_: &mut Wal, pages: std::ffi::c_int| {
        let bytes = u64::try_from(pages).unwrap_or_default() * u64::from(page_bytes);
        wal_bytes.store(bytes, Ordering::Relaxed);
        Ok(())
    }))?;
    Ok(mode)
}

/// Opens a connection for checkpoints only.
pub(super) fn checkpointer(file: &Path) -> Result<Connection> {
    let connection = open(file, OpenFlags::SQLITE_OPEN_READ_WRITE, 0)?;
    let failed = |error| fault("configure", file, error);
    connection.pragma_update(None, "synchronous", "NORMAL").map_err(failed)?;
    connection.busy_timeout(Duration::ZERO).map_err(failed)?;
    Ok(connection)
}

/// Lets the writer take the WAL into the file and remove it when it closes.
pub(super) fn checkpoint_on_close(writer: &Connection) {
    // Otherwise the next opening recovers the WAL.
    let _ = writer.set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, false);
}

/// The value of a pragma that is a number.
pub(super) fn number(connection: &Connection, file: &Path, pragma: &str) -> Result<u64> {
    let number = connection.pragma_query_value(None, pragma, |row| row.get::<_, u32>(0));
    number.map(u64::from).map_err(|error| fault("read", file, error))
}

/// Opens a connection that cannot write.
pub(super) fn reader(file: &Path, cache_bytes: usize) -> Result<Connection> {
    open(file, OpenFlags::SQLITE_OPEN_READ_ONLY, cache_bytes / 8)
}

/// Opens a connection to a file that does not change while it is open. SQLite makes no other file beside it then,
/// and does not look for a WAL.
pub(super) fn immutable(file: &Path, cache_bytes: usize) -> Result<Connection> {
    let mut uri = String::from("file:");
    for byte in file.as_os_str().as_encoded_bytes() {
        match byte {
            b'/' | b'-' | b'_' | b'.' | b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' => {
                uri.push(char::from(*byte))
            }
            _ => uri += &format!("%{byte:02X}"),
        }
    }
    uri += "?immutable=1";
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    open_as(&uri, file, flags, cache_bytes / 8)
}

fn open(file: &Path, flags: OpenFlags, cache_bytes: usize) -> Result<Connection> {
    open_as(file, file, flags, cache_bytes)
}

/// Opens `file`, which SQLite knows as `name`.
fn open_as(name: impl AsRef<Path>, file: &Path, flags: OpenFlags, cache_bytes: usize) -> Result<Connection> {
    // The types already keep two threads out of one connection.
    let connection = Connection::open_with_flags(name, flags | OpenFlags::SQLITE_OPEN_NO_MUTEX)
        .map_err(|error| fault("open", file, error))?;
    // After a failed sync the WAL has the only copy of some pages.
    connection
        .set_db_config(DbConfig::SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, true)
        .map_err(|error| fault("configure", file, error))?;
    // On macOS, a plain `fsync` leaves the data in the drive's cache. Other systems ignore this setting.
    connection.pragma_update(None, "fullfsync", true).map_err(|error| fault("configure", file, error))?;
    connection.set_prepared_statement_cache_capacity(STATEMENTS_CACHED);
    // A negative size is in KiB.
    let cache_kib = i64::try_from(cache_bytes / 1024).unwrap_or(i64::MAX).max(64);
    connection
        .pragma_update(None, "cache_size", -cache_kib)
        .map_err(|error| fault("configure", file, error))?;
    Ok(connection)
}

pub(super) fn create_schema(connection: &Connection, file: &Path) -> Result<()> {
    uninterrupted(|| connection.execute_batch(SCHEMA))
        .map_err(|error| fault("create the tables of", file, error))
}

/// Begins a read transaction and pins its view: `BEGIN` alone pins nothing.
pub(super) fn pin(connection: &Connection, file: &Path) -> Result<()> {
    let pinned = connection.prepare_cached("BEGIN").and_then(|mut begin| begin.execute([])).and_then(|_| {
        let mut pin = connection.prepare_cached(PIN)?;
        pin.query_row([], |row| row.get::<_, i64>(0))
    });
    pinned.map(|_| ()).map_err(|error| fault("take a snapshot of", file, error))
}

/// Ends a read transaction.
pub(super) fn unpin(connection: &Connection) -> rusqlite::Result<()> {
    connection.prepare_cached("ROLLBACK")?.execute([]).map(|_| ())
}

pub(super) fn get(connection: &Connection, file: &Path, key: &[u8]) -> Result<Option<Bytes>> {
    let stored = connection.prepare_cached(GET).and_then(|mut get| {
        get.query_row([key], |row| {
            large_values::resolve(connection, row, 0, |stored| {
                row::decode(file, key, stored).map(Bytes::copy_from_slice)
            })
        })
        .optional()
    });
    stored.map_err(|error| fault("read", file, error))?.transpose()
}

pub(super) fn scan(
    connection: &Connection,
    file: &Path,
    range: &KeyRange,
    direction: Direction,
    visit: Visit<'_>,
) -> Result<()> {
    let failed = |error| fault("read", file, error);
    let bounds = range.lower.iter().chain(&range.upper).map(|bound| bound.as_ref());
    let mut statement = connection.prepare_cached(scan_statement(range, direction)).map_err(failed)?;
    let mut rows = statement.query(params_from_iter(bounds)).map_err(failed)?;
    while let Some(row) = rows.next().map_err(failed)? {
        let key = row.get_ref(0).map_err(failed)?.as_blob().map_err(|_| wrong_type(file))?;
        let visit = |stored: &[u8]| row::decode(file, key, stored).map(|value| visit(key, value));
        if let ControlFlow::Break(()) = large_values::resolve(connection, row, 1, visit).map_err(failed)?? {
            break;
        }
    }
    Ok(())
}

fn wrong_type(file: &Path) -> Error {
    Error::Corruption { damage: Damage::Structure("SQLite"), path: file.to_path_buf(), source: None }
}

fn scan_statement(range: &KeyRange, direction: Direction) -> &'static str {
    use Direction::{Ascending, Descending};
    match (&range.lower, &range.upper, direction) {
        (None, None, Ascending) => "SELECT k, v FROM kv ORDER BY k",
        (None, None, Descending) => "SELECT k, v FROM kv ORDER BY k DESC",
        (Some(_), None, Ascending) => "SELECT k, v FROM kv WHERE k >= ?1 ORDER BY k",
        (Some(_), None, Descending) => "SELECT k, v FROM kv WHERE k >= ?1 ORDER BY k DESC",
        (None, Some(_), Ascending) => "SELECT k, v FROM kv WHERE k < ?1 ORDER BY k",
        (None, Some(_), Descending) => "SELECT k, v FROM kv WHERE k < ?1 ORDER BY k DESC",
        (Some(_), Some(_), Ascending) => "SELECT k, v FROM kv WHERE k >= ?1 AND k < ?2 ORDER BY k",
        (Some(_), Some(_), Descending) => "SELECT k, v FROM kv WHERE k >= ?1 AND k < ?2 ORDER BY k DESC",
    }
}

/// Lets SQLite check the structure of the whole file; its first complaint is the error.
pub(super) fn check_integrity(connection: &Connection, file: &Path) -> Result<()> {
    let answer: String = connection
        .query_row("PRAGMA integrity_check(1)", [], |row| row.get(0))
        .map_err(|error| fault("check", file, error))?;
    if answer == "ok" {
        return Ok(());
    }
    // The first line only names the database.
    Err(damage(file, answer.lines().last().unwrap_or_default().into()))
}
