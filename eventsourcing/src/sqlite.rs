//! A read model in SQLite, with its checkpoint in the table `tidemark_checkpoints`.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

pub use rusqlite;
use rusqlite::{Connection, ErrorCode, OptionalExtension, Transaction, TransactionBehavior};
use tidemark_client::{ApiError, Error, v1};
use tokio::sync::Mutex;

use crate::{Batch, BoxError, DomainEvent, Projection, ProjectionError, ReadModel, projection::BEST_EFFORT};

const CREATE: &str =
    "CREATE TABLE IF NOT EXISTS tidemark_checkpoints (name TEXT PRIMARY KEY, checkpoint TEXT NOT NULL)";
const LOAD: &str = "SELECT checkpoint FROM tidemark_checkpoints WHERE name = ?";
const STORE: &str = "REPLACE INTO tidemark_checkpoints VALUES (?, ?)";

type Apply<E> = dyn Fn(&Transaction<'_>, Batch<E>) -> Result<(), BoxError> + Send + Sync;

/// A [`ReadModel`] on one connection, which it uses on tokio's blocking threads.
pub struct Sqlite<E> {
    /// A call takes it before it takes a thread, so one that is given up while it waits leaves nothing behind.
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
        let mut connection = Arc::clone(&self.connection).lock_owned().await;
        let name = name.to_owned();
        let (expected, next) = (expected.map(str::to_owned), next.to_owned());
        let swap = move || {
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
        let connection = Arc::clone(&self.connection).lock_owned().await;
        let name = name.to_owned();
        Ok(tokio::task::spawn_blocking(move || load(&connection, &name)).await??)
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

    /// The database is busy or locked.
    fn is_transient(&self, error: &BoxError) -> bool {
        let causes = std::iter::successors(Some(&**error as &dyn std::error::Error), |error| error.source());
        let mut codes =
            causes.filter_map(|error| error.downcast_ref::<rusqlite::Error>()?.sqlite_error_code());
        codes.any(|code| matches!(code, ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked))
    }

    async fn first_failure(&self, name: &str, expected: &str, saves: Vec<Batch<E>>) -> Option<usize> {
        // It is read after a panic, too.
        let (apply, at, count) =
            (Arc::clone(&self.apply), Arc::new(AtomicUsize::new(usize::MAX)), saves.len());
        let progress = Arc::clone(&at);
        let rolled_back = self.swap(name, Some(expected), expected, move |transaction| {
            for (index, save) in saves.into_iter().enumerate() {
                progress.store(index, Ordering::Relaxed);
                apply(transaction, save)?;
            }
            progress.store(count, Ordering::Relaxed);
            Err("no save fails by itself".into())
        });
        rolled_back.await.err().map(|_| at.load(Ordering::Relaxed)).filter(|index| *index < count)
    }
}

impl<E> Projection<Sqlite<E>> {
    /// Runs `clear` and empties the checkpoint in one transaction. The active instance then rebuilds the read model.
    ///
    /// # Errors
    /// Those of `clear`, of SQLite and of the client. [`ProjectionError::PartialRebuild`] if retention has removed events of the
    /// boundary, and the checkpoint is not empty.
    pub async fn reset(
        &self,
        clear: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<()> + Send + 'static,
    ) -> Result<(), BoxError> {
        let cut = match self.client.get_boundary(&self.boundary).await {
            Ok(found) => found.boundary.and_then(|boundary| boundary.removed_to),
            Err(Error::Api(ApiError::BoundaryUnknown { .. })) => None,
            Err(error) => return Err(error.into()),
        };
        self.empty(cut.map(|_| ""), clear).await
    }

    /// As [`reset`](Self::reset), but accepts that the rebuild gets only the events that remain. It needs no cluster.
    ///
    /// # Errors
    /// Those of `clear` and of SQLite.
    pub async fn reset_partial(
        &self,
        clear: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<()> + Send + 'static,
    ) -> Result<(), BoxError> {
        self.empty(None, clear).await
    }

    async fn empty(
        &self,
        expected: Option<&str>,
        clear: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<()> + Send + 'static,
    ) -> Result<(), BoxError> {
        if !self.model.swap(&self.name, expected, "", |transaction| Ok(clear(transaction)?)).await? {
            return Err(ProjectionError::PartialRebuild(self.name.clone()).into());
        }
        let rewind = v1::CommitPositionRequest {
            boundary: self.boundary.clone(),
            subscriber_name: self.name.clone(),
            position: Some(v1::Position::default()),
            rewind: true,
            ..Default::default()
        };
        // So that retention keeps what the rebuild needs. The instance that rebuilds says so too.
        let _ = tokio::time::timeout(BEST_EFFORT, self.client.report_position(rewind, None)).await;
        Ok(())
    }
}

fn load(connection: &Connection, name: &str) -> rusqlite::Result<String> {
    Ok(connection.prepare_cached(LOAD)?.query_row([name], |row| row.get(0)).optional()?.unwrap_or_default())
}
