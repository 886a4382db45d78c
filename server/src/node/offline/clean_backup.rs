//! Applies erasures to a backup, without a cluster.

use std::{io::Read, path::Path, sync::Arc};

use tempfile::TempDir;
use tidemark_proto::{ApiError, v1};
use tidemark_raft::backup::{Encoder, Header, ReadError, Reader};
use tidemark_state_machine::{
    Fault,
    access::AUDIT_BOUNDARY,
    catalog::{ADMIN_BOUNDARY, schemas},
    erasure::{self, ErasureState, PlanError},
};
use tidemark_storage::{BoundaryHash, Db};

use super::leftovers::Leftovers;
use crate::{
    api::validate,
    config::{Config, limits::Limits},
    convert::erasure as convert,
    node::{
        StartError,
        options::{SNAPSHOT_BLOCK_BYTES, engine},
    },
    schemas::renames,
};

/// Why a backup was not cleaned.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CleanError {
    /// The backup cannot be used.
    #[error("cannot use the backup: {0}")]
    Backup(#[from] ReadError),
    /// The temporary directory cannot be made.
    #[error("cannot create a temporary directory: {0}")]
    Directory(#[from] std::io::Error),
    /// The engine cannot be set up.
    #[error(transparent)]
    Engine(#[from] Box<StartError>),
    /// The temporary database has failed, or the backup needs a newer release.
    #[error(transparent)]
    Database(#[from] Fault),
    /// An erasure is invalid.
    #[error(transparent)]
    Request(#[from] ApiError),
    /// An erasure cannot be planned.
    #[error(transparent)]
    Plan(#[from] PlanError),
}

/// A backup in a temporary database, which is removed when this is dropped. All functions block on disk.
pub struct UnpackedBackup {
    pub(in crate::node) header: Header,
    pub(in crate::node) db: Arc<dyn Db>,
    _directory: TempDir,
    _leftovers: Leftovers,
}

impl UnpackedBackup {
    pub(in crate::node) fn empty(parent: &Path, config: &Config) -> Result<Self, CleanError> {
        let owner_only = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        let directory = tempfile::Builder::new()
            .prefix("tidemark-unpacked-")
            .permissions(owner_only)
            .tempdir_in(parent)?;
        let leftovers = Leftovers::watch([directory.path().to_owned()]);
        let db =
            engine(config).map_err(Box::new)?.create(&directory.path().join("kv")).map_err(Fault::from)?;
        Ok(Self { header: Header::default(), db, _directory: directory, _leftovers: leftovers })
    }

    /// Unpacks `backup` into a new directory below `parent`. `goes_on` is asked between blocks; if not, the result is nothing.
    ///
    /// # Errors
    ///
    /// [`CleanError`].
    pub fn unpack<R: Read>(
        mut backup: Reader<R>,
        parent: &Path,
        goes_on: impl Fn() -> bool,
    ) -> Result<Option<Self>, CleanError> {
        let unpacked = Self { header: backup.header().clone(), ..Self::empty(parent, &Config::default())? };
        let mut load = Arc::clone(&unpacked.db).bulk_load().map_err(Fault::from)?;
        while let Some(rows) = backup.next_rows()? {
            if !goes_on() {
                return Ok(None);
            }
            rows.into_iter().try_for_each(|(key, value)| load.put(key, value)).map_err(Fault::from)?;
        }
        load.finish().map_err(Fault::from)?;
        Ok(Some(unpacked))
    }

    /// Erases as a confirmed request that releases all names does. Returns nothing if the backup has no such boundary.
    ///
    /// # Errors
    ///
    /// [`CleanError`].
    pub fn erase(&self, request: &v1::EraseRequest) -> Result<Option<v1::EraseResponse>, CleanError> {
        erase(&*self.db, request)
    }

    /// A backup of the same moment, without what was erased.
    ///
    /// # Errors
    ///
    /// [`CleanError`].
    pub fn pack(&self) -> Result<Encoder, CleanError> {
        Ok(Encoder::again(
            self.db.snapshot().map_err(Fault::from)?,
            self.header.clone(),
            SNAPSHOT_BLOCK_BYTES,
        )?)
    }
}

pub(in crate::node) fn erase(
    db: &dyn Db,
    request: &v1::EraseRequest,
) -> Result<Option<v1::EraseResponse>, CleanError> {
    if [ADMIN_BOUNDARY, AUDIT_BOUNDARY].contains(&request.boundary.as_str()) {
        return Err(ApiError::PermissionDenied { what: format!("changing {}", request.boundary) }.into());
    }
    let valid = validate::erasure(
        &v1::EraseRequest { confirm: true, ..request.clone() },
        &Limits::from(&Config::default()),
    )?;
    let schemas = schemas::read(db, BoundaryHash::of(&request.boundary))?;
    let planner = renames::erasure_planner(valid, &schemas, request)?;
    let report = erasure::erase_offline_with(db, &request.boundary, planner)?;
    let mut row = convert::to_row(request, report.as_ref().map(|report| report.counts).unwrap_or_default());
    if report.as_ref().is_some_and(|report| report.would_store.contains("reference")) {
        row.reference.clear();
    }
    // Also without its boundary: the state has none of its values.
    erasure::record_offline(db, row.clone())?;
    Ok(report.map(|report| {
        convert::to_response(
            convert::to_message(row, Some(ErasureState::Finished)),
            &report,
            renames::warnings(&report, &schemas),
        )
    }))
}
