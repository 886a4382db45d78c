//! `tidemark cluster force-new`: makes a new cluster from one stopped node after the majority is permanently lost.

use std::{path::PathBuf, str::FromStr};

use clap::Args;
use serde_json::json;
use tidemark_raft::SKIPPED_EVENT_IDS;
use tidemark_server::{
    config::{Config, Engine},
    node,
};

use crate::{
    exit::CliError,
    output::{Form, Output, Tone, grouped},
};

/// The warning that the command prints without --yes.
const WARNING: &str = "\
This makes a new cluster out of this one node. Do it only if most of the other nodes are lost for good; on a standby,
only if the primary site and its archive are.

 * Appends that only the other nodes held are lost, even if they were acknowledged. Their positions get HISTORY_LOST.
 * Erasures that this node lacks are undone: replay their record.
 * The old cluster must never run again: both would take writes, and they could never be merged.
 * Any remaining nodes must start again with empty data directories and --join.

Nothing was changed. To do it, stop the node, copy its data directory, and add --yes.";

/// The node that becomes the new cluster.
#[derive(Args, Debug)]
pub struct ForceNewArgs {
    /// The data directory of the stopped member or standby.
    #[arg(long, value_name = "PATH")]
    data_dir: PathBuf,
    /// The storage engine to try first.
    #[arg(long, default_value_t, value_parser = Engine::from_str)]
    engine: Engine,
    /// Confirms that the rest of the cluster is permanently lost.
    #[arg(long)]
    yes: bool,
}

/// Runs the command.
pub async fn run(args: ForceNewArgs, output: Output) -> Result<(), CliError> {
    if !args.yes {
        return Err(CliError::Usage(WARNING));
    }
    let config = Config { data_dir: args.data_dir.clone(), engine: args.engine, ..Config::default() };
    let forced = node::force_new(&config).await.map_err(|error| CliError::ForceNew(Box::new(error)))?;
    let identity = forced.identity;
    if output.form() == Form::Json {
        return output.json(&json!({
            "cluster_id": hex::encode(identity.cluster_id), "node_id": identity.node_id,
            "applied_index": forced.applied_index, "last_event_id": forced.last_event_id,
        }));
    }
    output.line(format!(
        "node {} is the only voter of the new cluster {}; it holds all entries up to {}, and event ids go on {} further",
        identity.node_id,
        hex::encode(identity.cluster_id),
        grouped(forced.applied_index),
        grouped(SKIPPED_EVENT_IDS),
    ))?;
    let next = format!(
        "start it with `tidemark server --data-dir {} --peer-listen HOST:PORT` and its engine, without --node-id, --initial-members and \
         --join; then let empty nodes join it",
        args.data_dir.display()
    );
    output.line_in(Tone::Strong, &next)
}
