//! `tidemark archive`: continuous backup, and the promotion of standbys.

mod promote;
pub mod restore;
pub mod status;

use std::{path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::{text::archive as text, v1::StartArchiveRequest};
use tidemark_raft::{archive::Keys, environment::SystemRandom};
use tidemark_server::{config::Config, node};

use crate::{
    Connection,
    arguments::time::{moment, parse_duration},
    cert::files::write_new,
    exit::CliError,
    output::{Form, Output, counted, note, waiting},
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
    /// Reads and checks every object. It needs no cluster.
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
            let advise = |error| match crate::api::is_unavailable_or_unknown(&error) {
                true => {
                    CliError::from(error).advise("`tidemark archive status` shows what the archive waits for")
                }
                false => error.into(),
            };
            let to = moment(flushed.map_err(advise)?.restorable_to_ms);
            output.result(
                &json!({"restorable_to": to}),
                format!("all acknowledged appends are archived: restorable to {to}"),
            )
        }
        ArchiveCommand::Verify { replay, scratch, node } => {
            verify(&node.load()?, replay.then(|| scratch.unwrap_or_else(|| ".".into())), output).await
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
            "ended_written_at": ended, "lost": status::windows_json(&response.lost), "undone_erasures": response.undone_erasures,
        }))?;
    } else {
        if let Some(at) = ended {
            output.line(format!(
                "this ends timeline {}, last written at {at}, and the nodes of {} exit",
                timeline - 1,
                if response.ended_cluster.is_empty() { "its cluster" } else { &response.ended_cluster }
            ))?;
            response
                .undone_erasures
                .iter()
                .try_for_each(|id| output.line(format!("this undoes erasure {id}")))?;
            output.line("erasures that have not reached the archive are undone")?;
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

async fn verify(config: &Config, scratch: Option<PathBuf>, output: Output) -> Result<(), CliError> {
    crate::output::show_log();
    let bar = waiting("verifying");
    let found = interruptible(node::archive::verify(config, scratch.as_deref())).await;
    bar.finish_and_clear();
    let found = found?;
    let problems = Vec::from_iter(found.problems.values().map(ToString::to_string));
    let replayed = scratch.filter(|_| problems.is_empty()).map(|_| match found.replayed {
        0 => "; the log was replayed, and has no later base to compare with".to_owned(),
        bases => format!("; the replay has reproduced {}", counted(bases, "base")),
    });
    let summary = format!(
        "{} and {} are intact{}",
        counted(found.records, "record"),
        counted(found.bases, "base"),
        replayed.unwrap_or_default()
    );
    if output.form() == Form::Human {
        problems.iter().try_for_each(|problem| output.line(problem))?;
    }
    output.result(&json!({"records": found.records, "bases": found.bases, "replayed": found.replayed, "problems": problems}), summary)?;
    match (problems.is_empty(), found.bases) {
        (false, _) => Err(CliError::CheckFailed("the archive is damaged")),
        (true, 0) => {
            Err(CliError::CheckFailed("the archive has no complete base, so nothing can be restored"))
        }
        (true, _) => Ok(()),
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
