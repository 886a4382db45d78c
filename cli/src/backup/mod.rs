//! `tidemark backup`: writes the state of a running node to a file.

mod contents;
mod file;

use std::{
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use clap::Args;
use futures::StreamExt;
use tidemark_client::Client;
use tidemark_proto::v1::{Local, ReadConsistency, TakeBackupRequest, read_consistency::Level};

use crate::{
    exit::{CliError, file_error},
    output::{Form, Output, bytes, counted, progress},
    signals,
};

pub use self::contents::{Contents, open};
pub use self::file::{PartFile, directory_of};

/// Writes everything that a cluster stores into one file
///
/// The file holds the state at one moment, with positions, ids, indexes, groups and schedules, and can be restored with
/// any engine. The first node in --url that answers sends it; name a follower to keep the load off the leader. An
/// existing file is replaced only after the new one is complete and verified. If the command is interrupted, run it
/// again.
#[derive(Args, Debug)]
pub struct BackupArgs {
    /// The file to write.
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
    /// Uses the node's local state, even if the node lags or the cluster has no quorum.
    #[arg(long)]
    local: bool,
    /// Includes the hashes of passwords and tokens, so that they are valid after a restore. Needs the right ADMIN.
    #[arg(long)]
    with_credentials: bool,
}

/// Runs the command.
pub async fn run(client: &Client, args: BackupArgs, output: Output) -> Result<(), CliError> {
    let contents = tokio::select! {
        written = write(client, &args) => written?,
        () = signals::interrupted() => return Err(CliError::Interrupted),
    };
    match output.form() {
        Form::Json => output.json(&contents.json()),
        Form::Human => output.line(format!(
            "wrote {}, {}, to {}",
            counted(contents.header.events, "event"),
            bytes(contents.bytes),
            args.to.display()
        )),
    }
}

async fn write(client: &Client, args: &BackupArgs) -> Result<Contents, CliError> {
    let consistency = args.local.then_some(ReadConsistency { level: Some(Level::Local(Local {})) });
    let mut file = PartFile::create(&args.to)?;
    if args.with_credentials {
        std::fs::set_permissions(file.path(), PermissionsExt::from_mode(0o600))
            .map_err(file_error("write", file.path()))?;
    }
    let request = TakeBackupRequest { consistency, credentials: args.with_credentials, ..Default::default() };
    let mut messages = client.take_backup(request).await?;
    let bar = progress(Some(0), "events");
    while let Some(message) = messages.next().await {
        let message = message?;
        file.write(&message.data)?;
        bar.set_length(message.events_total);
        bar.set_position(message.events);
    }
    bar.finish_and_clear();
    file.sync()?;
    // Read the file back before it replaces an older backup.
    let contents = check(file.path())?;
    file.finish()?;
    Ok(contents)
}

/// Reads a whole backup, with a progress bar.
pub fn check(path: &Path) -> Result<Contents, CliError> {
    let bar = progress(std::fs::metadata(path).ok().map(|file| file.len()), "bytes");
    let checked = Contents::read(path, |bytes| bar.set_position(bytes));
    bar.finish_and_clear();
    checked.map_err(|source| CliError::Backup { path: path.to_owned(), source })
}
