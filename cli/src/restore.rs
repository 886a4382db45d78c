//! `tidemark restore`: creates the data directory of a new cluster's node from a backup.

use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::{Value, json};
use tidemark_raft::backup::Restored;
use tidemark_server::{config::Config, node};

use crate::{
    Connection, archive, backup,
    exit::CliError,
    output::{Form, Output, counted, note, progress},
    server::KeyFlags,
    transfer,
};

/// Restores a backup or an archive into the data directory of a new node
///
/// Takes the configuration that the node will be started with: file, environment and flags, as `tidemark server` does.
/// Restore the same file for every initial member, then start them all. Positions, ids, write contexts, indexes, groups
/// and schedules are preserved; leases and members of the old cluster are not.
///
/// With --boundary, restores one boundary into the running cluster at --url instead.
#[derive(Args, Debug)]
pub struct RestoreArgs {
    /// The backup file.
    #[arg(required_unless_present = "archive")]
    file: Option<PathBuf>,
    /// Restores only this boundary, into a running cluster that has no boundary of this name.
    #[arg(long, value_name = "NAME")]
    boundary: Option<String>,
    /// A new name for the restored boundary [default: its original name].
    #[arg(long = "as", value_name = "NAME", requires = "boundary")]
    name: Option<String>,
    #[command(flatten)]
    from_archive: archive::restore::PointArgs,
    #[command(flatten)]
    connection: Connection,
    /// The configuration file (TOML) of the node.
    #[arg(long, env = "TIDEMARK_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    keys: KeyFlags,
}

const ERASURES_UNDONE: &str = "a restore undoes the erasures since its backup; if there were any, run: tidemark erase --replay FILE --yes";

/// Runs the command.
pub async fn run(args: RestoreArgs, output: Output) -> Result<(), CliError> {
    crate::output::show_log();
    let config = || args.keys.load(args.config).map(|effective| effective.config);
    match (args.file, args.boundary) {
        (None, _) => archive::restore::run(args.from_archive, &config()?, output).await,
        (Some(file), None) => whole(&file, &config()?, output),
        (Some(file), Some(boundary)) => {
            let client = args.connection.client().await?;
            transfer::import::restore(&client, &file, &boundary, args.name, output).await?;
            note(ERASURES_UNDONE);
            Ok(())
        }
    }
}

fn whole(path: &Path, config: &Config, output: Output) -> Result<(), CliError> {
    let unusable = |source| CliError::Backup { path: path.to_owned(), source };
    let file = backup::open(path).map_err(unusable)?;
    let header = file.header().clone();
    let bar = progress(std::fs::metadata(path).ok().map(|file| file.len()), "bytes");
    let restored = node::restore(file, config, |bytes| bar.set_position(bytes));
    bar.finish_and_clear();
    let restored = restored.map_err(|error| CliError::Restore(Box::new(error)))?;
    note(ERASURES_UNDONE);
    report(&restored, (header.events, header.last_event_id), config, ("the same file", json!({})), output)
}

/// `source` is what the other founders need, and `json` has further fields.
pub fn report(
    restored: &Restored,
    (events, last_event_id): (u64, u64),
    config: &Config,
    (source, mut json): (&str, Value),
    output: Output,
) -> Result<(), CliError> {
    if restored.age_limits > 0 {
        note(format!(
            "the backup has {}. One that would remove restored events at once pauses its boundary's retention, until: \
             tidemark boundary change BOUNDARY --resume. `tidemark cluster status` lists the pauses",
            counted(restored.age_limits, "age limit")
        ));
    }
    let (dir, identity) = (config.data_dir.display(), restored.identity);
    match output.form() {
        Form::Json => {
            json["data_dir"] = dir.to_string().into();
            json["node_id"] = identity.node_id.into();
            json["cluster_id"] = hex::encode(identity.cluster_id).into();
            json["events"] = events.into();
            json["last_event_id"] = restored.last_event_id.into();
            output.json(&json)
        }
        Form::Human => {
            output.line(format!(
                "restored {} to {dir}, for node {} of the new cluster {}",
                counted(events, "event"),
                identity.node_id,
                hex::encode(identity.cluster_id)
            ))?;
            output.line(format!(
                "what was appended after event id {last_event_id} is lost: requests with such positions get HISTORY_LOST"
            ))?;
            if config.cluster.initial_members.len() > 1 {
                output.line(format!("restore {source} for all initial members before any of them starts"))?;
            }
            Ok(())
        }
    }
}
