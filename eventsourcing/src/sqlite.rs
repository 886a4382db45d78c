//! A read model in SQLite, with its checkpoint in the table `tidemark_checkpoints`.

use std::sync::Arc;

use parking_lot::Mutex;
pub use rusqlite;
use rusqlite::{Connection, OptionalExtension, Transaction, TransactionBehavior};

use crate::{Batch, BoxError, DomainEvent, Projection, ReadModel};

const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS tidemark_checkpoints (name TEXT PRIMARY KEY, checkpoint TEXT NOT NULL)";
const LOAD: &str = "SELECT checkpoint FROM tidemark_checkpoints WHERE name = ?";
const STORE: &str = "REPLACE INTO tidemark_checkpoints VALUES (?, ?)";

type Apply<E> = dyn Fn(&Transaction<'_>, Batch<E>) -> Result<(), BoxError> + Send + Sync;

/// A [`ReadModel`] on one connection, which it uses on tokio's blocking threads.
pub struct Sqlite<E> {
    connection: Arc<Mutex<Connection>>,
    apply: Arc<Apply<E>>,
}

impl<E> Sqlite<E> {
    /// `apply` changes the application's tables, and must not commit.
    ///
    /// # Errors
    /// The table of checkpoints cannot be created.
    pub fn new(
        connection: Connection,
        apply: impl Fn(&Transaction<'_>, Batch<E>) -> Result<(), BoxError> + Send + Sync + 'static,
    ) -> rusqlite::Result<Self> {
        connection.execute_batch(CREATE)?;
        Ok(Self { connection: Arc::new(Mutex::new(connection)), apply: Arc::new(apply) })
    }

    /// Without `expected` it replaces any checkpoint.
    async fn swap(
        &self,
        name: &str,
        expected: Option<&str>,
        next: &str,
        change: impl FnOnce(&Transaction<'_>) -> Result<(), BoxError> + Send + 'static,
    ) -> Result<bool, BoxError> {
        let (connection, name) = (Arc::clone(&self.connection), name.to_owned());
        let (expected, next) = (expected.map(str::to_owned), next.to_owned());
        let swap = move || {
            let mut connection = connection.lock();
            let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
            if expected.is_some() && expected != Some(load(&transaction, &name)?) {
                return Ok(false);
            }
            change(&transaction)?;
            if transaction.is_autocommit() {
                return Err(
                    "the projection has ended its transaction: do not commit, and reset the projection"
                        .into(),
                );
            }
            transaction.prepare_cached(STORE)?.execute([name, next])?;
            transaction.commit()?;
            Ok(true)
        };
        tokio::task::spawn_blocking(swap).await?
    }
}

impl<E: DomainEvent> ReadModel for Sqlite<E> {
    type Event = E;

    async fn checkpoint(&self, name: &str) -> Result<String, BoxError> {
        let (connection, name) = (Arc::clone(&self.connection), name.to_owned());
        Ok(tokio::task::spawn_blocking(move || load(&connection.lock(), &name)).await??)
    }

    async fn advance(
        &self,
        name: &str,
        expected: &str,
        next: &str,
        batch: Batch<E>,
    ) -> Result<bool, BoxError> {
        let apply = Arc::clone(&self.apply);
        self.swap(name, Some(expected), next, move |transaction| {
            if batch.is_empty() { Ok(()) } else { apply(transaction, batch) }
        })
        .await
    }
}

impl<E> Projection<Sqlite<E>> {
    /// Runs `clear` and empties the checkpoint in one transaction. The active instance then rebuilds the read model.
    ///
    /// # Errors
    /// Those of `clear` and of SQLite.
    pub async fn reset(
        &self,
        clear: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<()> + Send + 'static,
    ) -> Result<(), BoxError> {
        self.model.swap(&self.name, None, "", |transaction| Ok(clear(transaction)?)).await.map(drop)
    }
}

fn load(connection: &Connection, name: &str) -> rusqlite::Result<String> {
    Ok(connection.prepare_cached(LOAD)?.query_row([name], |row| row.get(0)).optional()?.unwrap_or_default())
}
