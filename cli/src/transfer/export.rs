//! `tidemark export`: writes one boundary as lines of JSON, with positions and ids.

use std::{
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

use bytes::{Buf, Bytes};
use clap::Args;
use flate2::{Compression, write::GzEncoder};
use futures::StreamExt;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::v1::{Local, ReadConsistency, TakeBackupRequest, read_consistency::Level};
use tidemark_raft::backup::Reader;
use tidemark_state_machine::StateDigest;
use tokio::sync::mpsc;

use super::{Part, line, parts};
use crate::{
    backup::PartFile,
    exit::CliError,
    output::{Form, Output, counted, grouped, progress},
    signals,
};

/// Messages that are read ahead of the one that is being written.
const READ_AHEAD: usize = 4;

/// Compressed output is written in chunks of this many bytes.
const BUFFER_BYTES: usize = 1 << 18;

/// Writes one boundary as lines of JSON, with positions and ids
///
/// `tidemark import` recreates the boundary in another cluster, with its events (including scheduled ones), write
/// contexts, indexes, schemas, consumer groups, tracked sources and subscriber positions. The boundary stays in use during the
/// export; the file holds its state at one moment.
#[derive(Args, Debug)]
pub struct ExportArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// The file to write, compressed if its name ends with .gz; an older one is replaced when the new one is complete
    /// [default: standard output].
    #[arg(long, value_name = "FILE")]
    to: Option<PathBuf>,
    /// Uses the node's local state, even if the node lags or the cluster has no quorum.
    #[arg(long)]
    local: bool,
}

/// Runs the command.
pub async fn run(client: &Client, args: ExportArgs, output: Output) -> Result<(), CliError> {
    let exported = tokio::select! {
        exported = export(client, &args) => exported?,
        () = signals::interrupted() => return Err(CliError::Interrupted),
    };
    let Some(to) = &args.to else { return Ok(()) };
    let Exported { digest, left_out } = exported;
    match output.form() {
        Form::Json => output.json(&json!({
            "boundary": args.boundary, "rows": digest.rows, "digest": hex::encode(digest.hash),
            "conditional_events_left_out": left_out,
        })),
        Form::Human => {
            let rows = grouped(digest.rows);
            output.line(format!("wrote {rows} events and rows of {} to {}", args.boundary, to.display()))?;
            match left_out {
                0 => Ok(()),
                _ => output.line(format!(
                    "left out {} whose condition is not decided yet",
                    counted(left_out, "event")
                )),
            }
        }
    }
}

struct Exported {
    digest: StateDigest,
    left_out: u64,
}

async fn export(client: &Client, args: &ExportArgs) -> Result<Exported, CliError> {
    let consistency = args.local.then_some(ReadConsistency { level: Some(Level::Local(Local {})) });
    let request = TakeBackupRequest { consistency, boundary: args.boundary.clone(), ..Default::default() };
    let (boundary, to) = (args.boundary.clone(), args.to.clone());
    read_backup(client, request, move |backup| write(backup, &boundary, to.as_deref())).await
}

/// Takes a backup, and lets `read` go through it on a thread of its own.
pub(super) async fn read_backup<T: Send + 'static>(
    client: &Client,
    request: TakeBackupRequest,
    read: impl FnOnce(Reader<ChannelReader>) -> Result<T, CliError> + Send + 'static,
) -> Result<T, CliError> {
    let boundary = request.boundary.clone();
    let mut messages = client.take_backup(request).await?;
    let (sender, received) = mpsc::channel(READ_AHEAD);
    let writing = tokio::task::spawn_blocking(move || {
        let backup = Reader::open(ChannelReader { received, rest: Bytes::new() });
        read(backup.map_err(|error| CliError::Export { boundary, source: error.into() })?)
    });
    let bar = progress(Some(0), "events");
    let mut broken = None;
    while let Some(message) = messages.next().await {
        match message {
            Ok(message) => {
                bar.set_length(message.events_total);
                bar.set_position(message.events);
                // If the writer has stopped, its result says why.
                if sender.send(message.data).await.is_err() {
                    break;
                }
            }
            Err(error) => {
                broken = Some(error);
                break;
            }
        }
    }
    drop(sender);
    let written = writing.await.expect("the writer does not panic");
    bar.finish_and_clear();
    match broken {
        Some(error) => Err(error.into()),
        None => written,
    }
}

/// Writes what arrives. Without the end of the boundary nothing is left at `to`.
fn write(backup: Reader<ChannelReader>, boundary: &str, to: Option<&Path>) -> Result<Exported, CliError> {
    let unusable =
        |error: parts::Error| CliError::Export { boundary: boundary.to_owned(), source: error.into() };
    let mut target = Target::open(to)?;
    let (mut exported, mut failed) = (None, None);
    let visited = parts::visit(backup, boundary, |part, _| {
        if let Part::End { digest, left_out } = part {
            exported = Some(Exported { digest, left_out });
        }
        failed = target.write(&line::encode(&part)).err();
        failed.is_none()
    });
    if let Some(error) = failed {
        return Err(error);
    }
    visited.map_err(unusable)?;
    target.finish()?;
    Ok(exported.expect("a boundary that was read to its end has one"))
}

/// Reads bytes from a channel until the sender is dropped. The backup reader detects an early end.
pub(super) struct ChannelReader {
    received: mpsc::Receiver<Bytes>,
    rest: Bytes,
}

impl Read for ChannelReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.rest.is_empty() {
            match self.received.blocking_recv() {
                Some(bytes) => self.rest = bytes,
                None => return Ok(0),
            }
        }
        let length = buffer.len().min(self.rest.len());
        self.rest.copy_to_slice(&mut buffer[..length]);
        Ok(length)
    }
}

/// Where the lines go.
enum Target {
    Stdout,
    Plain(PartFile),
    Compressed(PartFile, GzEncoder<Vec<u8>>),
}

impl Target {
    fn open(to: Option<&Path>) -> Result<Self, CliError> {
        let Some(path) = to else { return Ok(Self::Stdout) };
        let file = PartFile::create(path)?;
        Ok(if path.extension().is_some_and(|extension| extension == "gz") {
            Self::Compressed(file, GzEncoder::new(Vec::new(), Compression::default()))
        } else {
            Self::Plain(file)
        })
    }

    fn write(&mut self, lines: &[u8]) -> Result<(), CliError> {
        match self {
            Self::Stdout => io::stdout().lock().write_all(lines).map_err(CliError::Output),
            Self::Plain(file) => file.write(lines),
            Self::Compressed(file, encoder) => {
                encoder.write_all(lines).expect("a vector takes everything");
                if encoder.get_ref().len() >= BUFFER_BYTES {
                    file.write(&std::mem::take(encoder.get_mut()))?;
                }
                Ok(())
            }
        }
    }

    fn finish(self) -> Result<(), CliError> {
        let file = match self {
            Self::Stdout => return io::stdout().lock().flush().map_err(CliError::Output),
            Self::Plain(file) => file,
            Self::Compressed(mut file, encoder) => {
                file.write(&encoder.finish().expect("a vector takes everything"))?;
                file
            }
        };
        file.sync()?;
        file.finish()
    }
}
