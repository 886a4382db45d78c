//! `tidemark restore`: creates the data directory of a new cluster's node from a backup.

use std::path::PathBuf;

use clap::Args;
use serde_json::json;
use tidemark_server::node;

use crate::{
    Connection, backup,
    cluster::hex,
    exit::CliError,
    output::{Form, Output, counted, note, progress},
    server::KeyFlags,
    transfer,
};

/// Restores a backup into the data directory of a new cluster's node
///
/// Takes the configuration that the node will be started with: file, environment and flags, as `tidemark server` does.
/// Restore the same file for every initial member, then start them all. Positions, ids, write contexts, indexes, groups
/// and schedules are preserved; leases and members of the old cluster are not.
///
/// With --boundary, restores one boundary into the running cluster at --url instead.
#[derive(Args, Debug)]
pub struct RestoreArgs {
    /// The backup file.
    file: PathBuf,
    /// Restores only this boundary, into a running cluster that has no boundary of this name.
    #[arg(long, value_name = "NAME")]
    boundary: Option<String>,
    /// A new name for the restored boundary [default: its original name].
    #[arg(long = "as", value_name = "NAME", requires = "boundary")]
    name: Option<String>,
    #[command(flatten)]
    connection: Connection,
    /// The configuration file (TOML) of the node.
    #[arg(long, env = "TIDEMARK_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    keys: KeyFlags,
}

const ERASURES_UNDONE: &str = "a restore undoes the erasures since its backup; if there were any, run: tidemark erase --replay FILE --yes";

impl RestoreArgs {
    /// The only boundary that is wanted.
    pub fn boundary(&self) -> Option<&str> {
        self.boundary.as_deref()
    }
}

/// Puts one boundary of the backup into a running cluster.
pub async fn one_boundary(args: RestoreArgs, output: Output) -> Result<(), CliError> {
    let boundary = args.boundary.expect("the caller checked that --boundary is given");
    let client = args.connection.client().await?;
    transfer::import::restore(&client, &args.file, &boundary, args.name, output).await?;
    note(ERASURES_UNDONE);
    Ok(())
}

/// Runs the command.
pub fn run(args: RestoreArgs, output: Output) -> Result<(), CliError> {
    let config = args.keys.load(args.config)?.config;
    let unusable = |source| CliError::Backup { path: args.file.clone(), source };
    let file = backup::open(&args.file).map_err(unusable)?;
    let header = file.header().clone();
    let bar = progress(std::fs::metadata(&args.file).ok().map(|file| file.len()), "bytes");
    let restored = node::restore(file, &config, |bytes| bar.set_position(bytes));
    bar.finish_and_clear();
    let restored = restored.map_err(|error| CliError::Restore(Box::new(error)))?;
    note(ERASURES_UNDONE);
    if restored.age_limits > 0 {
        note(format!(
            "the backup has {}. One that would remove restored events at once pauses its boundary's retention, until: \
             tidemark boundary change BOUNDARY --resume. `tidemark cluster status` lists the pauses",
            counted(restored.age_limits, "age limit")
        ));
    }
    let (dir, identity) = (config.data_dir.display(), restored.identity);
    match output.form() {
        Form::Json => output.json(&json!({
            "data_dir": dir.to_string(), "node_id": identity.node_id, "cluster_id": hex(&identity.cluster_id),
            "events": header.events, "last_event_id": restored.last_event_id,
        })),
        Form::Human => {
            output.line(format!(
                "restored {} to {dir}, for node {} of the new cluster {}",
                counted(header.events, "event"),
                identity.node_id,
                hex(&identity.cluster_id)
            ))?;
            output.line(format!(
                "what was appended after event id {} is lost: requests with such positions get HISTORY_LOST",
                header.last_event_id
            ))?;
            if config.cluster.initial_members.len() > 1 {
                output.line("restore the same file for all initial members before any of them starts")?;
            }
            Ok(())
        }
    }
}
