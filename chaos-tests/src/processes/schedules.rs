//! `chaos schedules`: measures how late scheduled events are, and what large numbers of scheduled or expiring events
//! cost.

mod clocks;
mod expiry;
mod far;
mod flood;
mod lateness;
mod races;

use std::{
    ops::Range,
    process::ExitCode,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use tidemark_client::{Client, SaveRequest, v1};

use super::{
    Error,
    servers::{self, START, Servers},
    writers::filling::fill,
};

/// The boundary of events that are scheduled or expire.
const SCHEDULED: &str = "scheduled";

/// The boundary that others save to meanwhile.
const STEADY: &str = "steady";

/// A trial saves one in this many events, to estimate how long all of them take.
const TRIED: u64 = 20;

/// What to do.
#[derive(clap::Args, Debug, Clone)]
pub struct Args {
    /// The parts to run; all if none is named.
    #[arg(long = "part", value_enum, value_name = "PART")]
    parts: Vec<Part>,
    /// Seconds to measure lateness; a third of that in each case that kills a leader.
    #[arg(long, default_value_t = 60, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(3..))]
    seconds: u64,
    /// Events that come due per second.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(10..=100_000))]
    rate: u64,
    /// Events that come due at once, that are far ahead, and that expire.
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u64).range(10_000..))]
    events: u64,
    /// Races between the cancellation of an event and the event.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(100..))]
    races: u64,
    #[command(flatten)]
    servers: Servers,
}

/// A part of the run.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// From the moment at which an event is due until a subscriber has it: in quiet, with a leader that is killed, and with
    /// nodes whose clocks differ.
    Lateness,
    /// Very many events come due in one millisecond, while others save.
    Flood,
    /// Very many events are due in a year.
    Far,
    /// Events are cancelled at the moment at which they are due.
    Races,
    /// Very many events expire and are removed, while others save.
    Expiry,
}

impl Part {
    const ALL: [Self; 5] = [Self::Lateness, Self::Flood, Self::Far, Self::Races, Self::Expiry];
}

/// Runs the parts, prints what they find, and gives the exit code.
pub fn main(args: Args) -> ExitCode {
    servers::judge("schedules", &args.servers, "", run(&args))
}

async fn run(args: &Args) -> Result<Vec<String>, Error> {
    let parts = if args.parts.is_empty() { &Part::ALL[..] } else { &args.parts };
    let mut problems = Vec::new();
    for part in parts {
        problems.extend(match part {
            Part::Lateness => lateness::measure(args).await?,
            Part::Flood => flood::measure(args).await?,
            Part::Far => far::measure(args).await?,
            Part::Races => races::run(args).await?,
            Part::Expiry => expiry::measure(args).await?,
        });
    }
    Ok(problems)
}

/// Everything that happens in the boundary, from the beginning.
fn everything() -> v1::CatchUpSubscribeToEventsRequest {
    v1::CatchUpSubscribeToEventsRequest {
        boundary: SCHEDULED.to_owned(),
        after_position: Some(START),
        ..v1::CatchUpSubscribeToEventsRequest::default()
    }
}

/// A date of an event, milliseconds since 1970; 0 if it has none.
fn date_ms<T>(date: Option<T>) -> i64
where
    SystemTime: TryFrom<T>,
{
    let date = date.and_then(|date| SystemTime::try_from(date).ok());
    date.map_or(0, since_1970_ms)
}

fn since_1970_ms(time: SystemTime) -> i64 {
    let since_epoch = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

/// The time by this machine's clock, which is that of all nodes unless something else is said.
pub(super) fn now_ms() -> i64 {
    since_1970_ms(SystemTime::now())
}

fn until(moment_ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(moment_ms - now_ms()).unwrap_or(0))
}

/// Saves `events` events that are made for one moment, and gives that moment. It is `rest` after the last save, or
/// more: how long the saves take is judged by a few that go elsewhere. `save` is given the boundary, the numbers and
/// the moment.
async fn fill_for_a_moment(
    client: &Client,
    events: u64,
    rest: Duration,
    save: impl Fn(&str, Range<u64>, i64) -> SaveRequest,
) -> Result<i64, Error> {
    let some = events / TRIED;
    let tomorrow_ms = now_ms() + 24 * 60 * 60 * 1_000;
    let tried = fill(client, some, |numbers| save(STEADY, numbers, tomorrow_ms)).await?;
    // Half as much again, because stores get slower as they fill.
    let expected = tried.mul_f64(events as f64 / some as f64 * 1.5) + rest;
    let moment_ms = now_ms() + i64::try_from(expected.as_millis()).unwrap_or(i64::MAX);
    let took = fill(client, events, |numbers| save(SCHEDULED, numbers, moment_ms)).await?;
    if until(moment_ms) < rest {
        let what = format!("saving {events} events, which took {:.1} s,", took.as_secs_f64());
        return Err(Error::Late { what, patience: expected - rest });
    }
    servers::say(&format!("saved {events} events in {:.1} s", took.as_secs_f64()));
    Ok(moment_ms)
}
