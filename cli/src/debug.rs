//! `tidemark debug bundle`: writes what support needs of all nodes into one archive.

use std::{io, path::PathBuf, time::UNIX_EPOCH};

use clap::Subcommand;
use flate2::{Compression, write::GzEncoder};
use futures::future::join;
use serde_json::{Value, json};
use tidemark_client::Client;

use crate::{
    backup::PartFile,
    cluster::{status_json, verdict},
    connections,
    each_node::{ask_each, node_ids, unanswered_json},
    exit::{CliError, file_error},
    output::{Output, counted},
};

/// Gathers information for troubleshooting.
#[derive(Subcommand, Debug)]
pub enum DebugCommand {
    /// Writes the status, configuration, metrics, recent logs, threads and connections of all nodes into one file
    ///
    /// It needs no quorum, and leaves out nodes that are down. The file has names and addresses, but no events and no credentials.
    Bundle {
        /// The file to write.
        #[arg(long, value_name = "FILE", default_value = "tidemark-debug.tar.gz")]
        to: PathBuf,
    },
}

/// Runs the command.
pub async fn run(
    client: &Client,
    DebugCommand::Bundle { to }: DebugCommand,
    output: Output,
) -> Result<(), CliError> {
    let info = client.cluster_info().await?;
    let ask = async |node_id| {
        let (diagnostics, connections) =
            join(client.diagnostics(node_id), client.list_connections(node_id)).await;
        Ok((diagnostics?, connections))
    };
    let (answered, failed) = ask_each(&node_ids(&info), ask).await?;
    let (nodes, mut status) = (answered.len() as u64, status_json(&info, &verdict(&info)));
    status["unanswered"] = unanswered_json(&failed);
    let mut files = vec![("status.json".to_owned(), format!("{status:#}\n"))];
    for (node_id, (node, connections)) in answered {
        let connections = connections.map_or_else(
            |error| json!({"problem": error.to_string()}),
            |all| Value::from_iter(all.iter().map(|one| connections::as_json(node_id, one))),
        );
        let own = [
            ("configuration.toml", node.configuration),
            ("metrics.txt", node.metrics),
            ("log.txt", node.log),
            ("threads.txt", node.threads),
            ("connections.json", format!("{connections:#}\n")),
        ];
        files.extend(own.map(|(name, text)| (format!("node-{node_id}/{name}"), text)));
    }
    let mut file = PartFile::create(&to)?;
    file.write(&archive(&files).map_err(file_error("write", &to))?)?;
    file.sync()?;
    file.finish()?;
    let json = json!({"file": to.to_string_lossy(), "nodes": nodes, "unanswered": status["unanswered"]});
    output.result(&json, format!("wrote the diagnostics of {} to {}", counted(nodes, "node"), to.display()))
}

fn archive(files: &[(String, String)]) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(UNIX_EPOCH.elapsed().unwrap_or_default().as_secs());
        archive.append_data(&mut header, format!("tidemark-debug/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()
}
