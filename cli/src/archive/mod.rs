//! `tidemark archive`: continuous backup, and the promotion of standbys.

mod promote;
pub mod restore;
mod salvage;
pub mod status;
mod verify;

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::{text::archive as text, v1::StartArchiveRequest};
use tidemark_raft::{archive::Keys, environment::SystemRandom};
use tidemark_server::config::Config;

use crate::{
    Connection,
    arguments::time::{moment, parse_duration},
    cert::files::write_new,
    exit::CliError,
    output::{Form, Output, Tone, note, waiting},
    server::KeyFlags,
    signals,
};

pub const NEEDS_YES: &str = "nothing was changed: repeat the command with --yes";

/// Keeps an encrypted, continuous backup in a bucket or a directory.
#[derive(Subcommand, Debug)]
pub enum ArchiveCommand {
    /// Writes a new encryption key. Keep a copy off site: nothing can be restored without it.
    Key {
        /// The key file, which must not exist.
        #[arg(long, value_name = "FILE")]
        to: PathBuf,
    },
    /// Starts the archive that the nodes are configured with, or changes its policy.
    Start(StartArgs),
    /// Stops writing the archive. Its objects stay, and no longer expire.
    Stop,
    /// Shows what can be restored.
    Status(status::StatusArgs),
    /// Waits until all acknowledged appends can be restored.
    Flush {
        /// How long to wait at most.
        #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = parse_duration)]
        wait: Duration,
    },
    /// Makes the present restorable again after damage, with a base that shares no object with earlier ones.
    Repair {
        /// How long to wait for that base at most. It is completed in any case.
        #[arg(long, value_name = "DURATION", default_value = "1d", value_parser = parse_duration)]
        wait: Duration,
        /// Gives up the points after a damaged record at the end of the archive. Without it, these are only shown.
        #[arg(long)]
        yes: bool,
    },
    /// Reads and checks every object, and shows which points the damage has cost. It needs no cluster.
    Verify {
        /// Also replays from each base to the next, and compares their digests.
        #[arg(long)]
        replay: bool,
        /// Where the replay keeps a temporary database, which is not encrypted [default: the working directory].
        #[arg(long, value_name = "DIR", requires = "replay")]
        scratch: Option<PathBuf>,
        #[command(flatten)]
        node: NodeArgs,
    },
    /// Makes the standbys with this configuration a new cluster. The nodes of the old one exit.
    Promote(promote::PromoteArgs),
    /// Prints the appends that this cluster lacks and the one that it has replaced still has, as `tidemark append` takes them.
    Salvage(salvage::SalvageArgs),
}

#[derive(Args, Debug)]
pub struct StartArgs {
    /// How far back restores can reach [default: as before, or 7d].
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    keep: Option<Duration>,
    /// The interval between full backups, which bounds what a restore replays [default: as before, or 1d].
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    base_every: Option<Duration>,
    /// Continues the archive of another cluster, whose nodes then exit.
    #[arg(long)]
    take_over: bool,
    /// Takes over although this cluster has values that the other one has erased.
    #[arg(long, requires = "take_over")]
    undo_erasures: bool,
    /// Confirms a take-over, or the loss of restore points. Without it, these are only shown.
    #[arg(long)]
    yes: bool,
}

#[derive(Args, Debug)]
pub struct NodeArgs {
    /// The configuration file (TOML) of a node.
    #[arg(long, env = "TIDEMARK_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    keys: KeyFlags,
}

impl NodeArgs {
    fn load(self) -> Result<Config, CliError> {
        Ok(self.keys.load(self.config)?.config)
    }
}

/// Runs the command.
pub async fn run(connection: &Connection, command: ArchiveCommand, output: Output) -> Result<(), CliError> {
    match command {
        ArchiveCommand::Key { to } => {
            let (id, file) = Keys::generate(&SystemRandom);
            write_new(&to, &file, 0o600)?;
            let text = format!("wrote the key {id:016x} to {}; keep a copy off site", to.display());
            output.result(&json!({"key_id": format!("{id:016x}")}), text)
        }
        ArchiveCommand::Start(args) => start(&connection.client().await?, &args, output).await,
        ArchiveCommand::Stop => {
            connection.client().await?.stop_archive().await?;
            output.result(
                &json!({"stopped": true}),
                "the archive is stopped; its objects stay, and erased values no longer expire",
            )
        }
        ArchiveCommand::Status(args) => status::run(connection, args, output).await,
        ArchiveCommand::Flush { wait } => {
            let flushed = connection.client().await?.flush_archive(wait).await;
            let to = moment(flushed.map_err(advise_status)?.restorable_to_ms);
            output.result(
                &json!({"restorable_to": to}),
                format!("all acknowledged appends are archived: restorable to {to}"),
            )?;
            note("that assumes that no object was altered, which only `tidemark archive verify` checks");
            Ok(())
        }
        ArchiveCommand::Repair { wait, yes } => repair(&connection.client().await?, yes, wait, output).await,
        ArchiveCommand::Salvage(args) => salvage::run(connection, args, output).await,
        ArchiveCommand::Verify { replay, scratch, node } => {
            verify::run(&node.load()?, replay.then(|| scratch.unwrap_or_else(|| ".".into())), output).await
        }
        ArchiveCommand::Promote(args) => promote::run(args, output).await,
    }
}

async fn start(client: &Client, args: &StartArgs, output: Output) -> Result<(), CliError> {
    // 0 would mean the default.
    let ms = |span: Option<Duration>| {
        span.map_or(0, |span| span.as_millis().try_into().unwrap_or(u64::MAX).max(1))
    };
    let request = StartArchiveRequest {
        keep_ms: ms(args.keep),
        base_every_ms: ms(args.base_every),
        take_over: args.take_over,
        confirm: args.yes,
        undo_erasures: args.undo_erasures,
    };
    let response = client.start_archive(request).await?;
    let (started, timeline) = (response.started, response.timeline);
    let ended = (response.ended_written_at_ms > 0).then(|| moment(response.ended_written_at_ms));
    if output.form() == Form::Json {
        output.json(&json!({
            "started": started, "timeline": timeline, "keep_ms": response.keep_ms, "base_every_ms": response.base_every_ms,
            "took_over": started && ended.is_some(), "ended_written_at": ended, "lost": status::windows_json(&response.lost), "undone_erasures": response.undone_erasures,
        }))?;
    } else {
        if let Some(at) = ended {
            output.line(format!(
                "this ends timeline {}, last written at {at}, and the nodes of {} exit if they reach the archive and have this cluster's first key",
                timeline - 1,
                if response.ended_cluster.is_empty() { "its cluster" } else { &response.ended_cluster }
            ))?;
            response
                .undone_erasures
                .iter()
                .try_for_each(|id| output.line(format!("this undoes erasure {id}")))?;
            output.line("erasures that have not reached the archive are undone")?;
        } else if args.take_over {
            output.line_in(
                Tone::Warning,
                "nothing is taken over and no cluster is stopped, because no other cluster has the archive; check that --url names the new one",
            )?;
        }
        status::print_lost(&response.lost, output)?;
        if started {
            output.line(format!(
                "timeline {timeline} is started, and {}",
                text::policy(response.keep_ms, response.base_every_ms)
            ))?;
        }
    }
    if !started {
        note(NEEDS_YES);
    }
    Ok(())
}

async fn repair(client: &Client, confirm: bool, wait: Duration, output: Output) -> Result<(), CliError> {
    let bar = waiting("writing a new base");
    let repaired = client.repair_archive(confirm, wait).await;
    bar.finish_and_clear();
    let repaired = repaired.map_err(advise_status)?;
    let from = moment(repaired.restorable_from_ms);
    let to = moment(repaired.restorable_to_ms);
    output.result(
        &json!({"restorable_from": from, "restorable_to": to}),
        format!("the archive has a new base: restorable from {from} to {to}"),
    )?;
    note("`tidemark archive verify` shows which earlier points can still be restored");
    Ok(())
}

fn advise_status(error: tidemark_client::Error) -> CliError {
    if crate::api::is_unavailable_or_unknown(&error) {
        CliError::from(error).advise("`tidemark archive status` shows what the archive waits for")
    } else {
        error.into()
    }
}

/// A signal drops `work`, which removes the files that it has begun.
async fn interruptible<T, E: Into<CliError>>(
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, CliError> {
    tokio::select! {
        biased;
        () = signals::interrupted() => Err(CliError::Interrupted),
        done = work => done.map_err(Into::into),
    }
}
