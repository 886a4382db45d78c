//! Tells Prometheus when the last backup was taken.

use std::{fs, os::unix::fs::PermissionsExt, path::Path};

use super::PartFile;
use crate::exit::{CliError, file_error};

const NAME: &str = "tidemark_backup_success_time_seconds";

/// Replaces the file atomically, because the node exporter may read it at any time, under an account of its own.
pub(super) fn write(path: &Path, taken_at_ms: u64) -> Result<(), CliError> {
    let help = "When the last verified backup was taken, seconds since 1970; 0 if there is none.";
    let mut file = PartFile::create(path)?;
    file.write(
        format!("# HELP {NAME} {help}\n# TYPE {NAME} gauge\n{NAME} {}\n", taken_at_ms / 1_000).as_bytes(),
    )?;
    fs::set_permissions(file.path(), PermissionsExt::from_mode(0o644)).map_err(file_error("write", path))?;
    file.sync()?;
    file.finish()
}
