//! `tidemark import` and `tidemark restore --boundary`: recreate a boundary of another cluster.

use std::{
    io::{BufRead, Read},
    path::{Path, PathBuf},
    time::{Duration, UNIX_EPOCH},
};

use bytes::Bytes;
use clap::Args;
use prost::Message;
use serde_json::json;
use tidemark_client::{Client, Error};
use tidemark_proto::{
    ApiError,
    record::StoredEvent,
    v1::{self, BoundaryState},
};
use tidemark_state_machine::timeline::SKIPPED_EVENT_IDS;
use tidemark_storage::{BoundaryHash, tables};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use super::{
    Head, Part,
    line::{Decoder, LINE_BYTES_MAX, LineError},
    parts,
    upload::Upload,
};
use crate::{
    append::Source,
    backup,
    exit::CliError,
    output::{Form, Output, counted, duration_ms, grouped, progress, waiting, warn},
    retention, signals,
};

/// Parts that are read ahead.
const READ_AHEAD: usize = 8;

/// The longest pause between two polls of the clock or the boundary.
const POLL_PAUSE_MAX: Duration = Duration::from_millis(200);

/// Clocks that are in order differ by less.
pub(super) const UNREMARKED_WAIT_MS: u64 = 5_000;

/// How long an imported boundary may take until it takes requests.
const ACTIVATION_TIMEOUT: Duration = Duration::from_secs(30);

/// Recreates a whole boundary from `export`; for any other file, use `append`
///
/// The events keep their positions and ids.
/// The boundary must not exist. It accepts requests once the import is complete and this cluster's clock has reached
/// the source cluster's. If the command is interrupted, run it again to continue, or abandon the import with `tidemark
/// boundary delete`.
#[derive(Args, Debug)]
pub struct ImportArgs {
    /// The file, compressed with gzip or not; - for standard input.
    file: PathBuf,
    /// A new name for the boundary [default: its original name].
    #[arg(long = "as", value_name = "NAME")]
    name: Option<String>,
}

/// Runs the command.
pub async fn run(client: &Client, args: ImportArgs, output: Output) -> Result<(), CliError> {
    let (sender, parts) = mpsc::channel(READ_AHEAD);
    let source = Source::new(&args.file);
    tokio::task::spawn_blocking(move || {
        if let Err(error) = read_lines(&source, |part| sender.blocking_send(Ok(part)).is_ok()) {
            // The send fails only if the import has already ended.
            let _ = sender.blocking_send(Err(error));
        }
    });
    take_over(client, parts, args.name, 0, output).await
}

/// Puts one boundary of a backup into a cluster that runs.
pub async fn restore(
    client: &Client,
    file: &Path,
    boundary: &str,
    name: Option<String>,
    output: Output,
) -> Result<(), CliError> {
    let (sender, parts) = mpsc::channel(READ_AHEAD);
    let (file, boundary) = (file.to_owned(), boundary.to_owned());
    tokio::task::spawn_blocking(move || {
        if let Err(error) = read_backup(&file, &boundary, &sender) {
            let _ = sender.blocking_send(Err(error));
        }
    });
    take_over(client, parts, name, SKIPPED_EVENT_IDS, output).await
}

type Parts = mpsc::Sender<Result<Part, CliError>>;

/// Hands the parts to `take`, until that wants no more.
pub(crate) fn read_lines(source: &Source, mut take: impl FnMut(Part) -> bool) -> Result<(), CliError> {
    let mut reader = source.open_text(encoding_rs::UTF_8)?;
    let (mut decoder, mut line, mut number) = (Decoder::default(), Vec::new(), 0_u64);
    loop {
        line.clear();
        number += 1;
        let place = || format!("{}:{number}", source.label());
        let invalid = |reason: LineError| CliError::ExportLine { place: place(), reason: reason.into() };
        let read = reader.by_ref().take(LINE_BYTES_MAX as u64 + 1).read_until(b'\n', &mut line);
        let failed = |source| CliError::File { what: "read", path: place().into(), source };
        if read.map_err(failed)? == 0 {
            return decoder.finish().map_err(invalid);
        }
        let complete = decoder.next(&line);
        for part in complete.map_err(invalid)? {
            if !take(part) {
                return Ok(());
            }
        }
    }
}

fn read_backup(path: &Path, boundary: &str, parts: &Parts) -> Result<(), CliError> {
    let unusable = |source| CliError::Backup { path: path.to_owned(), source };
    let bar = progress(std::fs::metadata(path).ok().map(|file| file.len()), "bytes");
    let visited = parts::visit(backup::open(path).map_err(unusable)?, boundary, |part, offset| {
        bar.set_position(offset);
        parts.blocking_send(Ok(part)).is_ok()
    });
    bar.finish_and_clear();
    visited.map_err(|error| match error {
        parts::Error::Read(source) => unusable(source),
        error @ parts::Error::NoBoundary(_) => {
            CliError::Export { boundary: boundary.to_owned(), source: error.into() }
        }
    })
}

/// The result of an import.
struct Imported {
    name: String,
    rows: u64,
    indexes: usize,
    left_out: u64,
}

async fn take_over(
    client: &Client,
    parts: mpsc::Receiver<Result<Part, CliError>>,
    name: Option<String>,
    ids_left_out: u64,
    output: Output,
) -> Result<(), CliError> {
    let imported = tokio::select! {
        imported = fill(client, parts, name, ids_left_out) => imported?,
        () = signals::interrupted() => return Err(CliError::Interrupted),
    };
    let Imported { name, rows, indexes, left_out } = imported;
    match output.form() {
        Form::Json => output.json(&json!({
            "boundary": name, "rows": rows, "indexes": indexes, "conditional_events_left_out": left_out,
        })),
        Form::Human => {
            output.line(format!("boundary {name} is active, with {} events and rows", grouped(rows)))?;
            if indexes > 0 {
                output.line("its indexes are being built")?;
            }
            match left_out {
                0 => Ok(()),
                _ => output.line(format!(
                    "{} whose condition was not decided did not come along",
                    counted(left_out, "event")
                )),
            }
        }
    }
}

async fn fill(
    client: &Client,
    mut parts: mpsc::Receiver<Result<Part, CliError>>,
    name: Option<String>,
    ids_left_out: u64,
) -> Result<Imported, CliError> {
    let Some(Part::Head(mut head)) = parts.recv().await.transpose()? else {
        return Err(CliError::Usage("the input has no boundary: give a file written by tidemark export"));
    };
    let renamed = name.filter(|name| *name != head.definition.name);
    if let Some(name) = &renamed {
        head.definition.name.clone_from(name);
    }
    let boundary = client.begin_import(head.definition.clone()).await.map_err(not_begun)?;
    if let wait_ms @ UNREMARKED_WAIT_MS.. = head.clock_ms.saturating_sub(now_ms()) {
        let (name, wait) = (&head.definition.name, duration_ms(wait_ms));
        warn(format!(
            "the source's clock was {wait} ahead of this machine's, so {name} opens only after that time"
        ));
    }
    let request = v1::ImportRowsRequest {
        boundary: head.definition.name.clone(),
        incarnation: boundary.incarnation,
        last_event_id: head.last_event_id + ids_left_out,
        rows: Vec::new(),
    };
    let bar = progress(None, "events and rows");
    let (mut upload, mut indexes, mut end) = (Upload::new(client, request, &bar), Vec::new(), None);
    let mut events = 0;
    while let Some(part) = parts.recv().await.transpose()? {
        match part {
            Part::Head(_) => {
                return Err(CliError::Usage("the input has two boundaries: import one export at a time"));
            }
            Part::Index(index) => indexes.push(index),
            Part::End { digest, left_out } => end = Some((digest.rows, left_out)),
            Part::Rows(rows) => {
                events += rows.iter().filter(|(key, _)| key[0] == tables::EVENTS).count() as u64;
                upload
                    .send(rows.into_iter().map(|row| imported_row(row, renamed.as_deref())).collect())
                    .await?;
            }
        }
    }
    upload.finish().await?;
    bar.finish_and_clear();
    // Its reader has seen that nothing is missing.
    let (rows, left_out) =
        end.ok_or(CliError::Usage("the input is incomplete: export the boundary again"))?;
    refuse_leftovers(client, &head.definition.name, events).await?;
    // Create the indexes before clients can send the queries that need them.
    for index in &indexes {
        client.create_index(&head.definition.name, index.clone()).await?;
    }
    finish(client, &head, boundary.incarnation).await?;
    Ok(Imported { name: head.definition.name, rows, indexes: indexes.len(), left_out })
}

/// The input's digest says nothing about what an interrupted import of another input has stored. Fewer events are in order,
/// because some may have expired.
async fn refuse_leftovers(client: &Client, name: &str, events: u64) -> Result<(), CliError> {
    let stored = client.get_boundary(name).await?.statistics.unwrap_or_default().events;
    if stored <= events {
        return Ok(());
    }
    let extra = counted(stored - events, "event");
    Err(CliError::Refused(format!("boundary {name} has {extra} of an earlier import that this input lacks"))
        .advise(format!("it stays closed. Start over after: tidemark boundary delete {name}")))
}

pub(super) fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

/// An import needs a free name, whatever definition the boundary of that name has.
pub(super) fn not_begun(error: Error) -> CliError {
    let Error::Api(ApiError::BoundaryExists { boundary }) = error else { return error.into() };
    let why =
        format!("{boundary} exists already; choose another name with --as, or delete that boundary first");
    CliError::System { what: "import the boundary", source: std::io::Error::other(why) }
}

/// The row for a boundary of another name.
pub(super) fn imported_row((key, value): (Bytes, Bytes), renamed: Option<&str>) -> v1::ImportedRow {
    let Some(name) = renamed else { return v1::ImportedRow { key, value } };
    let own_key = [&BoundaryHash::of(name).0.to_be_bytes()[..], &key[9..]].concat();
    let value = match StoredEvent::decode(value.clone()) {
        Ok(event) if key[0] == tables::EVENTS => {
            StoredEvent { boundary: name.to_owned(), ..event }.encode_to_vec().into()
        }
        _ => value,
    };
    v1::ImportedRow { key: tables::prefixed(key[0], &own_key), value }
}

/// Waits until the boundary takes requests.
pub(super) async fn finish(client: &Client, head: &Head, incarnation: u64) -> Result<(), CliError> {
    let name = head.definition.name.clone();
    let request = head.finish_request(incarnation);
    let bar = waiting("waiting for this cluster's clock to reach that of the source cluster");
    loop {
        let answer = client.finish_import(request.clone()).await?;
        if answer.wait_ms == 0 {
            break;
        }
        sleep(Duration::from_millis(answer.wait_ms).min(POLL_PAUSE_MAX)).await;
    }
    bar.finish_and_clear();
    let give_up = Instant::now() + ACTIVATION_TIMEOUT;
    loop {
        let boundary = client.get_boundary(name.as_str()).await?.boundary.unwrap_or_default();
        match boundary.state() {
            BoundaryState::Active => {
                if let Some((what, next)) = retention::problem(&boundary, &[]) {
                    warn(format!("{what}. To end the pause: {next}"));
                }
                return Ok(());
            }
            BoundaryState::Failed | BoundaryState::Inactive => {
                let failed = ApiError::BoundaryFailed { boundary: name, failure: boundary.failure };
                return Err(Error::Api(failed).into());
            }
            BoundaryState::Provisioning | BoundaryState::Importing | BoundaryState::Unspecified => {}
        }
        if Instant::now() >= give_up {
            let seconds = ACTIVATION_TIMEOUT.as_secs();
            return Err(CliError::TimedOut { what: "the activation of the boundary", seconds });
        }
        sleep(POLL_PAUSE_MAX).await;
    }
}
