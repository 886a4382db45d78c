//! `tidemark append`: appends the events of a file or of standard input to a boundary.
//!
//! `input` finds the events, `check` tries all of a file, `plan` leaves out those that the boundary has, and `import` saves the others.

mod check;
mod destination;
mod entries;
#[cfg(fuzzing)]
pub mod fuzzing;
mod identity;
mod import;
mod input;
mod limits;
mod origin;
mod plan;
mod preview;
mod progress;
mod rate_limit;
mod stored_ids;
mod tally;

use std::{
    num::{NonZeroU32, NonZeroUsize},
    path::PathBuf,
    time::{Duration, Instant},
};

use clap::Args;
use encoding_rs::Encoding;
use indicatif::ProgressBar;
use tidemark_client::Client;

use self::{
    destination::Destination,
    input::{CsvArgs, Mapping, Purpose, ValueArgs},
    progress::Progress,
};
use crate::{
    arguments::{
        command_line,
        query::{EXPECT_HELP, Expectation},
    },
    exit::CliError,
    explain::note_conditions,
    output::{self, Output},
    signals,
};

pub use entries::{Entries, Invalid};
pub use identity::Scope;
pub use import::{ImportOptions, Observer, Order, import};
pub use input::{
    Input, Source,
    line::{Draft, Section, attribute_value, parse_attribute, string},
    prefix,
};
pub use plan::Batch;
pub use tally::Tally;

/// How often the progress file is written at most: each write is a sync.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// A file is begun again at most this often because other imports took the place of its next save.
const RESTARTS_MAX: u32 = 100;

/// Appends new events from any JSON or CSV file, in order and without duplicates
///
/// The events get new positions. To move a whole boundary with its positions, use `tidemark export` and `tidemark import`.
///
/// The input has one JSON object per line, or is a list of them. It may be compressed with gzip. Only event_type is
/// required:
///
/// {"event_id":"…","event_type":"…","data":{…},"metadata":{…},"attributes":{"key":"string or integer"}}
///
/// delay_ms or deliver_at_ms schedules an event for later. With fire_if, it happens only if the conditions hold at that
/// time:
///
/// {"event_type":"…","delay_ms":600000,"fire_if":["none: orderId=o-1 and @type=Paid"]}
///
/// For data that is not JSON, set content_type and put the bytes in data_base64 or the text in data. An event expires
/// ttl_ms after it happens. You can append the output of `tidemark read`: each copy is a new event, and its ttl_ms
/// starts again.
///
/// Names in camelCase, CloudEvents and KurrentDB's JSON are recognised too. For any other JSON, give --type or
/// --type-column: each object then becomes the data of an event.
///
/// A file is checked whole before its first event is written. A file that is repeated, grown, moved or renamed
/// writes what is new and nothing twice. Standard input is written while it is read, and is new each time,
/// unless you give --key. docs/guides/importing.md has the rules.
#[derive(Args, Debug)]
pub struct AppendArgs {
    /// The boundary to append to.
    #[arg(long, short)]
    boundary: String,
    /// The file, or - for standard input.
    #[arg(default_value = "-", value_name = "FILE")]
    file: PathBuf,
    /// Events per append.
    #[arg(long, default_value = "100", value_name = "EVENTS")]
    batch: NonZeroUsize,
    /// Sends several batches at once. Faster, but batches may be reordered; the order within a batch is kept.
    #[arg(long)]
    unordered: bool,
    /// Maximum number of concurrent appends with --unordered.
    #[arg(long, default_value = "16", value_name = "APPENDS", requires = "unordered")]
    in_flight: NonZeroUsize,
    /// Looks for repeats only among the inputs with this key. So a new key writes a file again, and the same key makes
    /// standard input safe to repeat.
    #[arg(long, value_name = "NAME")]
    key: Option<String>,
    /// Writes nothing, and prints the events that would be written; on a terminal the first ten.
    #[arg(long)]
    dry_run: bool,
    /// The encoding of the input, for example windows-1252. UTF-16 is recognised without it.
    #[arg(long, default_value = "utf-8", value_name = "NAME", value_parser = encoding)]
    encoding: &'static Encoding,
    /// Records in FILE.BOUNDARY.progress how many lines of JSON are appended, and skips these without asking the cluster.
    #[arg(long)]
    resume: bool,
    /// The progress file; implies --resume.
    #[arg(long, value_name = "FILE")]
    progress: Option<PathBuf>,
    #[arg(
        long = "expect",
        value_name = "POSITION:QUERY",
        help = format!("{EXPECT_HELP}. All events then go into one append"),
        conflicts_with_all = ["batch", "unordered", "resume", "progress", "rate", "skip_invalid"],
    )]
    expectations: Vec<Expectation>,
    /// Maximum number of events per second.
    #[arg(long, value_name = "EVENTS")]
    rate: Option<NonZeroU32>,
    /// Skips, counts and names invalid lines, also those that the boundary's schemas refuse, instead of stopping. Fails
    /// if all lines are invalid.
    #[arg(long)]
    skip_invalid: bool,
    /// How long to retry a batch while no node responds.
    #[arg(long, default_value = "60", value_name = "SECONDS")]
    patience: u64,
    #[command(flatten)]
    csv: CsvArgs,
    #[command(flatten)]
    mapping: Box<Mapping>,
    #[command(flatten)]
    values: Box<ValueArgs>,
}

fn encoding(name: &str) -> Result<&'static Encoding, &'static str> {
    Encoding::for_label_no_replacement(name.as_bytes())
        .ok_or("use for example utf-8, windows-1252 or shift_jis")
}

impl AppendArgs {
    /// Whether the command can do without a cluster.
    pub fn is_preview(&self) -> bool {
        self.dry_run
    }

    fn input(&self) -> Input {
        let csv = self.csv.csv.then(|| self.csv.clone());
        Input {
            source: Source::new(&self.file),
            encoding: self.encoding,
            csv,
            mapping: (*self.mapping).clone(),
            values: (*self.values).clone(),
            purpose: Purpose::Import,
            imported_lines: 0,
        }
    }

    fn entries(&self, input: &Input) -> Entries {
        Entries::read(input.clone(), self.batch.get(), self.invalid())
    }

    fn invalid(&self) -> Invalid {
        if self.skip_invalid { Invalid::Skip } else { Invalid::Stop }
    }

    fn scope(&self) -> Scope {
        match (&self.key, Source::new(&self.file)) {
            (Some(key), _) => Scope::of_key(key.clone()),
            // Two commands that pipe in the same lines mean to append them twice.
            (None, Source::Stdin) => Scope::once(),
            // Two decisions may be equal to the letter, and only one of them may hear that it has won.
            (None, Source::File(path)) if !self.expectations.is_empty() => {
                Scope::Key(path.canonicalize().unwrap_or(path).display().to_string())
            }
            (None, Source::File(_)) => Scope::Files,
        }
    }

    fn options(&self, skip_lines: u64) -> ImportOptions {
        ImportOptions {
            boundary: self.boundary.clone(),
            scope: self.scope(),
            label: Source::new(&self.file).label(),
            observations: self.expectations.iter().map(|Expectation(fact)| fact.clone()).collect(),
            batch: self.batch.get(),
            skip_lines,
            order: if self.unordered { Order::Free { in_flight: self.in_flight } } else { Order::Kept },
            rate: self.rate,
            patience: Duration::from_secs(self.patience),
            misfits: (self.dry_run || self.skip_invalid).then(|| self.invalid()),
            text_mark: None,
            earlier: None,
        }
    }
}

/// Runs the command; `client` is the attempt to connect.
pub async fn run(client: Result<Client, CliError>, args: AppendArgs, output: Output) -> Result<(), CliError> {
    let mut input = args.input();
    let progress_file = progress_file(&args, &input.source)?;
    let mut options = args.options(resume_point(&args, progress_file.as_deref())?);
    if args.dry_run {
        let client = with_boundary(client, &args.boundary).await;
        let destination = client.as_ref().map_or(&preview::Empty as &dyn Destination, |client| client);
        check::run(destination, &mut input, &mut options, args.invalid()).await?;
        return preview::run(destination, &options, args.entries(&input), output).await;
    }
    let client = client.map_err(|error| not_begun(error, output))?;
    let queries = options.observations.iter().filter_map(|fact| fact.query.as_ref());
    note_conditions(&client, &args.boundary, queries).await;
    let template = Progress {
        boundary: args.boundary.clone(),
        source: source_name(&args),
        batch: args.batch.get(),
        lines: 0,
        digest: String::new(),
    };
    let mut recorder = Recorder {
        bar: ProgressBar::hidden(),
        progress: progress_file.map(|path| (path, template)),
        written: Instant::now(),
    };
    let (started, mut tally) = (Instant::now(), Tally::default());
    let importing = async {
        let events = check::run(&client, &mut input, &mut options, args.invalid()).await?;
        recorder.bar = output::progress(events, "events");
        let mut restarts = if input.source.can_be_read_again() { RESTARTS_MAX } else { 0 };
        loop {
            match import(&client, args.entries(&input), &options, &mut tally, &mut recorder).await {
                // The mark of the other import says whether it had the same events.
                Err(CliError::Contested { .. }) if restarts > 0 => {
                    (restarts, tally) = (restarts - 1, Tally::default())
                }
                result => break result,
            }
        }
    };
    let result = tokio::select! {
        result = importing => result,
        () = signals::interrupted() => Err(CliError::Interrupted),
    };
    recorder.bar.finish_and_clear();
    let noted = recorder.note();
    tally.left_out.note(&options.label);
    tally.report(output, options.skip_lines, started.elapsed())?;
    result
        .map_err(|error| {
            let way_on = way_on(&args, &options.scope, &error);
            stopped(error, &tally, &way_on)
        })
        .and(noted)?;
    tally.left_out.require_valid(tally.events, &options)
}

/// The client, if it can say what the boundary has.
async fn with_boundary(client: Result<Client, CliError>, boundary: &str) -> Option<Client> {
    let asked = async {
        let client = client?;
        client.get_boundary(boundary).await?;
        Ok::<_, CliError>(client)
    };
    asked.await.inspect_err(|error| output::note(format!("all events count as new: {error}"))).ok()
}

/// Ends an import that could not connect. Scripts get a count whether the cluster was lost before or after the first save.
fn not_begun(error: CliError, output: Output) -> CliError {
    if matches!(error, CliError::Client(tidemark_client::Error::Unavailable { .. })) {
        // The error that ends the import matters more than one of the output.
        let _ = Tally::default().report(output, 0, Duration::ZERO);
    }
    error
}

/// How an import that has ended early goes on.
fn way_on(args: &AppendArgs, scope: &Scope, error: &CliError) -> String {
    let first = match error {
        _ if error.code() != 1 => "",
        CliError::EventRefused { .. } if args.unordered => {
            "later batches may be stored too, and a change of the input would write them again; "
        }
        _ if input::Doubts::of(error).is_some() => {
            "any flag but --mixed may now write them again, so give that or correct the later lines; then "
        }
        CliError::Line { .. } | CliError::EventRefused { .. } | CliError::Refused(_) => {
            "a flag that changes them would write them again, so correct only the later lines; then "
        }
        _ => "",
    };
    let in_time = "within the boundary's idempotency retention";
    match scope {
        Scope::Once(key) if args.key.is_none() => {
            format!(
                "{first}to continue, {in_time}, send the same input to: {}",
                command_line::with_key(Some(key))
            )
        }
        Scope::Once(_) => format!("{first}run the same command again to continue, {in_time}"),
        Scope::Key(_) | Scope::Files => {
            format!("{first}run the same command again to continue; it writes nothing twice")
        }
    }
}

/// Adds to the error that ends an import how many events are stored and how to go on, if any may be.
fn stopped(error: CliError, tally: &Tally, way_on: &str) -> CliError {
    match (&error, tally.events) {
        (CliError::Diverged { .. } | CliError::Contested { .. }, _) => error,
        (CliError::OutcomeUnknown { .. } | CliError::Interrupted, 0) => error.advise(way_on),
        (_, 0) => error,
        (_, 1) => error.advise(format!("1 event was stored before: {way_on}")),
        (_, events) => {
            error.advise(format!("{} events were stored before: {way_on}", output::grouped(events)))
        }
    }
}

/// The name of the input in its progress file.
fn source_name(args: &AppendArgs) -> String {
    let file_name = || args.file.file_name().unwrap_or_default().to_string_lossy().into_owned();
    args.key.clone().unwrap_or_else(file_name)
}

fn progress_file(args: &AppendArgs, source: &Source) -> Result<Option<PathBuf>, CliError> {
    if args.progress.is_none() && !args.resume {
        return Ok(None);
    }
    match (&args.progress, source) {
        (_, Source::Stdin) => Err(CliError::Usage("standard input cannot be resumed: give a FILE")),
        (Some(path), Source::File(_)) => Ok(Some(path.clone())),
        (None, Source::File(file)) => {
            let mut path = file.as_os_str().to_owned();
            path.push(format!(".{}.progress", args.boundary));
            Ok(Some(path.into()))
        }
    }
}

/// Lines saved by earlier runs; 0 without a progress file.
fn resume_point(args: &AppendArgs, file: Option<&std::path::Path>) -> Result<u64, CliError> {
    let Some(file) = file else { return Ok(0) };
    let Some(progress) = Progress::read(file)? else { return Ok(0) };
    let prefix = prefix(&args.input(), progress.lines)?;
    progress
        .check(&args.boundary, &source_name(args), args.batch.get(), prefix)
        .map_err(|mismatch| CliError::Progress { path: file.to_owned(), mismatch: mismatch.into() })?;
    Ok(progress.lines)
}

struct Recorder {
    bar: ProgressBar,
    progress: Option<(PathBuf, Progress)>,
    written: Instant,
}

impl Recorder {
    /// Writes the progress file, if something was acknowledged.
    fn note(&mut self) -> Result<(), CliError> {
        self.written = Instant::now();
        match &self.progress {
            Some((path, progress)) if progress.lines > 0 => progress.write(path),
            _ => Ok(()),
        }
    }
}

impl Observer for Recorder {
    fn acknowledged(&mut self, batch: &Batch, tally: &Tally) -> Result<(), CliError> {
        self.bar.set_position(tally.events);
        if let Some(((_, progress), prefix)) = self.progress.as_mut().zip(batch.prefix) {
            progress.lines = prefix.lines;
            progress.digest = prefix.digest.to_hex().to_string();
        }
        if self.progress.is_some() && self.written.elapsed() >= PROGRESS_INTERVAL {
            self.note()
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    #[derive(clap::Parser)]
    struct Command {
        #[command(flatten)]
        args: AppendArgs,
    }

    pub(super) fn args(line: &[&str]) -> Result<AppendArgs, clap::Error> {
        use clap::Parser;
        let words = ["append", "--boundary", "b"].iter().chain(line);
        Command::try_parse_from(words).map(|command| command.args)
    }

    #[test]
    fn saves_in_flight_need_unordered() {
        assert!(args(&["--in-flight", "4"]).is_err());
        assert!(args(&["--in-flight", "4", "--unordered"]).is_ok());
    }

    #[test]
    fn files_are_known_by_their_events_and_standard_input_is_new_each_time() {
        let scope = |line: &[&str]| args(line).unwrap().scope();
        assert_eq!(scope(&["/data/flights.ndjson.gz"]), Scope::Files);
        assert_ne!(scope(&[]), scope(&[]));
        assert_ne!(scope(&["mon/f", "--expect", "none: a=1"]), scope(&["tue/f", "--expect", "none: a=1"]));
    }

    #[test]
    fn resumption_goes_on_after_the_lines_saved_and_refuses_a_changed_input() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("f");
        let mut input = std::fs::File::create(&file).unwrap();
        input.write_all(b"one\ntwo\nthree\n").unwrap();
        let args = args(&["--resume", file.to_str().unwrap()]).unwrap();
        let source = Source::new(&args.file);
        let path = progress_file(&args, &source).unwrap().unwrap();
        assert_eq!(path, dir.path().join("f.b.progress"));
        assert_eq!(resume_point(&args, Some(&path)).unwrap(), 0);
        let digest = blake3::hash(b"one\ntwo\n").to_hex().to_string();
        let progress =
            Progress { boundary: "b".to_owned(), source: "f".to_owned(), batch: 100, lines: 2, digest };
        progress.write(&path).unwrap();
        assert_eq!(resume_point(&args, Some(&path)).unwrap(), 2);
        std::fs::write(&file, "one\nTWO\nthree\n").unwrap();
        let error = resume_point(&args, Some(&path)).unwrap_err().to_string();
        assert!(error.contains("first 2 lines differ from those of this input"), "{error}");
    }

    #[test]
    fn an_import_that_ends_early_says_what_is_stored_and_how_to_go_on() {
        let failed = || CliError::Usage("x");
        assert_eq!(stopped(failed(), &Tally::default(), "repeat it").to_string(), "x");
        let told = stopped(failed(), &Tally { events: 1, ..Tally::default() }, "repeat it");
        assert_eq!((told.to_string().as_str(), told.code()), ("x; 1 event was stored before: repeat it", 2));
        let told = stopped(failed(), &Tally { events: 9_900, ..Tally::default() }, "repeat it");
        assert_eq!(told.to_string(), "x; 9,900 events were stored before: repeat it");
    }

    #[test]
    fn standard_input_cannot_be_resumed() {
        let args = args(&["--resume"]).unwrap();
        assert!(progress_file(&args, &Source::Stdin).is_err());
    }
}
