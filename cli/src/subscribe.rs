//! `tidemark subscribe`: prints events as they happen.

use std::time::Duration;

use clap::{ArgGroup, Args};
use tidemark_client::{Client, Received, Subscription};
use tidemark_proto::v1::{CatchUpSubscribeToEventsRequest, Direction, Position};
use tokio::time::{Instant, sleep_until};

use crate::{
    arguments::{consistency::Consistency, position::PositionText, query::QueryArgs, time_span::TimeSpan},
    exit::CliError,
    explain::note_slip,
    output::{Output, event_lines::ndjson, note},
    pages::Pages,
    signals::interrupted,
};

/// Positions are committed at most this often.
const COMMIT_EVERY: Duration = Duration::from_millis(500);

/// Prints events as they happen, one JSON object per line
///
/// Starts at the latest match by default, and at the oldest one with --since or --until.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("start").args(["after", "all", "new"])))]
pub struct SubscribeArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    #[command(flatten)]
    query: QueryArgs,
    #[command(flatten)]
    times: TimeSpan,
    /// Starts after this position.
    #[arg(long, value_name = "COMMIT/PREPARE")]
    after: Option<PositionText>,
    /// Starts at the oldest event.
    #[arg(long)]
    all: bool,
    /// Starts after the newest event: prints only what happens from now on.
    #[arg(long)]
    new: bool,
    /// An exclusive name: only one subscriber of the boundary can use it at a time, across the cluster.
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Starts after the position stored for --name, if there is one, and stores the position as events are printed.
    #[arg(long, requires = "name")]
    resume: bool,
    /// Exits after this many events.
    #[arg(long, value_name = "EVENTS")]
    limit: Option<u64>,
    /// Exits after printing all events that have already happened.
    #[arg(long)]
    until_caught_up: bool,
    /// Consistency of the first read: linearizable (includes every acknowledged append), local (the node's current
    /// state), or a position that the node must have reached.
    #[arg(long, default_value = "linearizable", value_name = "LEVEL")]
    consistency: Consistency,
}

/// Runs the command until it is interrupted.
///
/// # Errors
/// The server refuses it, ends it, or cannot be reached.
pub async fn run(client: &Client, mut args: SubscribeArgs, output: Output) -> Result<(), CliError> {
    let start = match args.after {
        Some(after) => Some(after.into()),
        None if args.all || args.times.is_given() && !args.new => Some(Position::default()),
        None if args.new => Some(newest(client, &args.boundary, args.consistency).await?),
        None => None,
    };
    if start == Some(Position::default()) {
        args.times.meet_cut(client, &args.boundary, args.consistency).await?;
    }
    if start.is_none() && !args.resume {
        note(
            "beginning with the newest event that matches; --new leaves it out, --all begins with the oldest",
        );
    }
    let query = args.times.narrow(args.query.take())?;
    // A named subscriber may lack the permission to ask, and the audit log would record its refusal.
    note_slip(client, &args.boundary, query.as_ref().filter(|_| args.name.is_none())).await;
    let subscription = client.subscribe(CatchUpSubscribeToEventsRequest {
        boundary: args.boundary,
        query,
        after_position: start,
        subscriber_name: args.name.unwrap_or_default(),
        consistency: Some(args.consistency.into()),
        resume: args.resume,
        heartbeat_ms: 0,
        ..Default::default()
    });
    let limit = args.limit.unwrap_or(u64::MAX);
    let mut printing =
        Printer { subscription, commits: args.resume, uncommitted_since: None, left: limit, output };
    let printed = tokio::select! {
        printed = printing.run(args.until_caught_up) => printed,
        () = interrupted() => Err(CliError::Interrupted),
    };
    // Commit the position of the printed events, even after an error.
    printing.commit().await.and(printed)
}

/// The position of the newest event, or one before all events.
async fn newest(client: &Client, boundary: &str, consistency: Consistency) -> Result<Position, CliError> {
    let mut pages = Pages::new(boundary.to_owned(), Direction::Descending, consistency.into());
    while let Some(events) = pages.next(client, 1).await? {
        if let Some(position) = events.first().and_then(|event| event.position) {
            return Ok(position);
        }
    }
    Ok(Position::default())
}

/// Prints events of a boundary from `after` on, as they come, until `limit`.
///
/// # Errors
/// As [`run`].
pub async fn follow(
    client: &Client,
    request: CatchUpSubscribeToEventsRequest,
    limit: u64,
    output: Output,
) -> Result<(), CliError> {
    note_slip(client, &request.boundary, request.query.as_ref()).await;
    let subscription = client.subscribe(request);
    let mut printing = Printer { subscription, commits: false, uncommitted_since: None, left: limit, output };
    tokio::select! {
        printed = printing.run(false) => printed,
        () = interrupted() => Err(CliError::Interrupted),
    }
}

struct Printer {
    subscription: Subscription,
    /// Whether to commit positions to the store.
    commits: bool,
    uncommitted_since: Option<Instant>,
    left: u64,
    output: Output,
}

impl Printer {
    async fn run(&mut self, until_caught_up: bool) -> Result<(), CliError> {
        while self.left > 0 {
            let due = self.uncommitted_since.map(|since| since + COMMIT_EVERY);
            let received = tokio::select! {
                received = self.subscription.next() => received?,
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    self.commit().await?;
                    continue;
                }
            };
            match received {
                Received::Event(event) => {
                    self.output.record(ndjson(&event))?;
                    self.left -= 1;
                }
                Received::CaughtUp { .. } if until_caught_up => return Ok(()),
                _ => {}
            }
            if self.commits {
                self.uncommitted_since.get_or_insert_with(Instant::now);
            }
        }
        Ok(())
    }

    async fn commit(&mut self) -> Result<(), CliError> {
        if self.commits && self.uncommitted_since.take().is_some() {
            self.subscription.commit().await?;
        }
        Ok(())
    }
}
