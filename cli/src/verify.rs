//! `tidemark verify`: checks a backup and shows its contents.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use tidemark_raft::backup::ReadError;

use crate::{
    arguments::time::moment,
    backup::{self, Contents},
    exit::CliError,
    output::{Form, Output, Tone, bytes, counted},
};

/// Checks a backup file; `cluster verify` compares the replicas of a cluster
///
/// Reads the whole file and checks every checksum, the order of the rows, their digest, and that the file is complete.
#[derive(Args, Debug)]
pub struct VerifyArgs {
    /// The backup file.
    file: PathBuf,
}

/// Runs the command.
pub fn run(args: &VerifyArgs, output: Output) -> Result<(), CliError> {
    let checked = backup::check(&args.file);
    match (&checked, output.form()) {
        (Ok(contents), Form::Json) => output.json(&json!({ "intact": true, "backup": contents.json() }))?,
        (Ok(contents), Form::Human) => describe(contents, &output)?,
        (Err(CliError::Backup { source, .. }), Form::Json) => output.json(&json!({
            "intact": false, "problem": source.to_string(), "offset": damaged_at(source),
        }))?,
        (Err(_), _) => {}
    }
    checked.map(|_| ())
}

fn damaged_at(error: &ReadError) -> Option<u64> {
    match error {
        ReadError::Damaged { offset, .. } => Some(*offset),
        ReadError::Io(_) | ReadError::NoBackup | ReadError::Unsupported { .. } => None,
    }
}

fn describe(contents: &Contents, output: &Output) -> Result<(), CliError> {
    let header = &contents.header;
    contents.table(output)?;
    output.line(format!(
        "{} in {}, as of {}, taken at {} from node {} with release {}",
        counted(header.events, "event"),
        bytes(contents.bytes),
        moment(header.clock_ms),
        moment(header.taken_at_ms),
        header.node_id,
        header.release,
    ))?;
    output.line(if header.credentials {
        "it has the hashes of passwords and tokens"
    } else {
        "it has no passwords and no tokens"
    })?;
    output.line_in(Tone::Good, "the backup is intact")
}
