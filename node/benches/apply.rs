//! What applying a save costs when its context is unindexed and the history long, against a save without a context.
//!
//! `cargo bench -p tidemark-node --features rocksdb --bench apply -- [EVENTS] [FILE]`: events of the history (1,000,000)
//! and an NDJSON file of events, compressed with gzip, that is repeated until there are enough of them.
//!
//! Entries of 64 saves alternate, so that both kinds meet the same machine. The frontier of the contexts lies a few
//! entries back, as under load. Nothing is fsynced: the log does that elsewhere.

use std::{
    error::Error,
    io::{BufRead, BufReader},
    path::PathBuf,
    time::{Duration, Instant},
};

use bytes::Bytes;
use flate2::read::MultiGzDecoder;
use prost::Message;
use serde::Deserialize;
use serde_json::value::RawValue;
use tidemark_proto::record::{LocalIndexRow, LocalIndexesRow, StoredEvent};
use tidemark_state_machine::{
    AppendOutcome, Boundary, BoundaryState, CheckedHistory, Command, Observation, Outcome, StateMachine,
    WriteContext,
    boundary::{BoundaryDefinition, IDEMPOTENCY_RETENTION_MS_DEFAULT},
    command::{AppendBatch, AppendRequest, Due, EventToAppend},
    query::{Criterion, Operator, Query, Tag},
    read,
};
use tidemark_storage::{
    Batch, BoundaryHash, Db, Durability, EngineOptions, EventId, Position, by_name,
    metadata::{ClockMs, encode_clock, encode_last_id},
    tables,
};

const NAME: &str = "flights";
const ENTRY_SAVES: usize = 64;
const ROUNDS: usize = 200;
/// The number of entries between the leader's check and apply.
const FRONTIER_ENTRIES: usize = 4;

#[derive(Deserialize)]
struct Line<'a> {
    event_id: String,
    event_type: String,
    #[serde(borrow)]
    data: &'a RawValue,
}

/// What a save of the measurement depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Context {
    None,
    /// Two unindexed fields, compared with `eq`.
    Equal,
    /// An unindexed range, for which every event of the tail is looked at.
    Range,
}

struct Run {
    db: std::sync::Arc<dyn Db>,
    machine: StateMachine,
    index: u64,
    time_ms: u64,
    events: Vec<Bytes>,
    frontiers: Vec<Position>,
}

impl Run {
    /// Writes the rows of an active boundary, as an entry would that creates one.
    fn install(&mut self) -> Result<(), Box<dyn Error>> {
        self.index += 1;
        let boundary = Boundary::new(
            BoundaryDefinition {
                name: NAME.to_owned(),
                time_bucket_ms: 1,
                idempotency_retention_ms: IDEMPOTENCY_RETENTION_MS_DEFAULT,
                ..BoundaryDefinition::default()
            },
            EventId::ZERO.checked_add(1).expect("in range"),
            self.time_ms,
            BoundaryState::Active,
        );
        // The index on the event type is complete at once.
        let prefix = [&[1][..], &boundary.incarnation.get().to_be_bytes()].concat();
        let progress = LocalIndexesRow {
            indexes: vec![LocalIndexRow { prefix: prefix.into(), building: None, ..Default::default() }],
        };
        let mut batch = Batch::new();
        batch.put(tables::boundary_key(boundary.hash()), boundary.encode());
        batch.put(tables::local_indexes_key(boundary.hash()), progress.encode_to_vec());
        batch.put(tables::clock_key(), encode_clock(ClockMs(self.time_ms)));
        batch.put(tables::last_id_key(), encode_last_id(boundary.incarnation));
        batch.put(tables::raft_applied_key(), Bytes::copy_from_slice(&self.index.to_be_bytes()));
        self.db.commit(batch, Durability::Buffered)?;
        self.frontiers.push(Position::new(boundary.clock_bucket(self.time_ms), boundary.incarnation));
        Ok(())
    }

    fn apply(&mut self, command: &Command) -> Result<(Outcome, Duration), Box<dyn Error>> {
        self.index += 1;
        let entry = command.encode(0);
        let began = Instant::now();
        let mut chunk = self.machine.begin(&*self.db)?;
        let outcome = chunk.apply(1, &Command::decode(entry, 0)?)?;
        let chunk = chunk.finish(Bytes::copy_from_slice(&self.index.to_be_bytes()))?;
        self.db.commit(chunk.batch, Durability::Buffered)?;
        let took = began.elapsed();
        let snapshot = self.db.snapshot()?;
        if let Some(boundary) = read::boundary_by_name(&*snapshot, NAME)? {
            let now = boundary.clock_bucket(read::clock_ms(&*snapshot)?);
            self.frontiers.push(Position::new(now, read::last_event_id(&*snapshot)?));
        }
        Ok((outcome, took))
    }

    fn next_id(&self) -> Result<EventId, Box<dyn Error>> {
        let last = read::last_event_id(&*self.db.snapshot()?)?;
        last.checked_add(1).ok_or_else(|| "no ids are left".into())
    }

    fn entry(&mut self, saves: usize, events: usize, context: Context) -> Result<Duration, Box<dyn Error>> {
        self.time_ms += 3;
        let frontier = self.frontiers[self.frontiers.len().saturating_sub(FRONTIER_ENTRIES)];
        let first_event_id = self.next_id()?;
        let request = |number: usize| {
            let at = (self.index as usize * saves + number) * events;
            let event = |offset: usize| EventToAppend {
                stored: self.events[(at + offset) % self.events.len()].clone(),
                due: Due::Now,
                ttl_ms: None,
                fire_if: None,
            };
            let observed = observation(context, self.index * 1_000 + number as u64);
            AppendRequest {
                boundary: BoundaryHash::of(NAME),
                incarnation: EventId::ZERO.checked_add(1).expect("in range"),
                events: (0..events).map(event).collect(),
                idempotency: None,
                checked: observed.as_ref().map(|_| CheckedHistory {
                    frontier,
                    observed_expires_at_ms: vec![None],
                    clock_ms: 0,
                }),
                context: observed.map(|observation| WriteContext::new(vec![observation])),
                tracking: None,
                fence: None,
            }
        };
        let requests = (0..saves).map(request).collect();
        let batch = AppendBatch { time_ms: self.time_ms, first_event_id, requests };
        let (outcome, took) = self.apply(&Command::AppendBatch(batch))?;
        let Outcome::AppendBatch(outcomes) = outcome else { return Err("a batch was not applied".into()) };
        if outcomes.iter().any(|outcome| !matches!(outcome, AppendOutcome::Written(_))) {
            return Err(format!("a save was rejected: {outcomes:?}").into());
        }
        Ok(took)
    }
}

/// Of a flight that is not in the history.
fn observation(context: Context, number: u64) -> Option<Observation> {
    let tag = |key: &str, operator, value: String| Tag { key: key.to_owned(), operator, value };
    let tags = match context {
        Context::None => return None,
        Context::Equal => vec![
            tag("flightId", Operator::Eq, format!("nobody-{number}")),
            tag("tailnum", Operator::Eq, format!("N{number}")),
        ],
        Context::Range => vec![tag("distance", Operator::Gt, "100000".to_owned())],
    };
    let query = Query { criteria: vec![Criterion { tags }] };
    Some(Observation { query, position: Position::NONE })
}

fn load(file: &PathBuf) -> Result<Vec<Bytes>, Box<dyn Error>> {
    let reader = BufReader::new(MultiGzDecoder::new(std::fs::File::open(file)?));
    let mut events = Vec::new();
    for line in reader.lines() {
        let line = line?;
        let line: Line<'_> = serde_json::from_str(&line)?;
        let stored = StoredEvent {
            boundary: NAME.to_owned(),
            event_id: line.event_id,
            event_type: line.event_type,
            data: Bytes::copy_from_slice(line.data.get().as_bytes()),
            ..StoredEvent::default()
        };
        events.push(stored.encode_to_vec().into());
    }
    Ok(events)
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}

#[expect(clippy::print_stdout, reason = "the report of a benchmark")]
fn main() -> Result<(), Box<dyn Error>> {
    // cargo adds `--bench`.
    let mut arguments = std::env::args().skip(1).filter(|argument| !argument.starts_with("--"));
    let count: usize = arguments.next().map_or(Ok(1_000_000), |text| text.parse())?;
    let default = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/flights/flights.ndjson.gz");
    let file = PathBuf::from(arguments.next().unwrap_or_else(|| default.to_owned()));
    let events = load(&file)?;
    let engine = tidemark_storage::default_engine();
    let dir = tempfile::tempdir()?;
    let db = by_name(engine, &EngineOptions::default())?.create(&dir.path().join("db"))?;
    let machine = StateMachine::new();
    let mut run = Run { db, machine, index: 0, time_ms: 1_000, events, frontiers: Vec::new() };
    run.install()?;
    let began = Instant::now();
    for _ in 0..count.div_ceil(1_000) {
        run.entry(10, 100, Context::None)?;
    }
    println!("{count} events on {engine} in {:.1} s", began.elapsed().as_secs_f64());
    let kinds = [Context::None, Context::Equal, Context::Range];
    let mut times = kinds.map(|_| Vec::new());
    for _ in 0..ROUNDS {
        for (kind, times) in kinds.into_iter().zip(&mut times) {
            times.push(run.entry(ENTRY_SAVES, 1, kind)?);
        }
    }
    let [none, equal, range] = times.map(|times| median(times).as_secs_f64() * 1e6 / ENTRY_SAVES as f64);
    println!("without a context:    {none:.2} µs per save");
    println!("unindexed eq:         {equal:.2} µs per save, {:.2} times", equal / none);
    println!("unindexed range:      {range:.2} µs per save, {:.2} times", range / none);
    Ok(())
}
