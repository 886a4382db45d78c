//! `tidemark schedule`: lists, cancels and moves scheduled events.

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::text::event_lines::milliseconds;
use tidemark_proto::v1::{
    CancelScheduledRequest, Event, GetScheduledOutcomeResponse, ListScheduledRequest, Position,
    get_scheduled_outcome_response::Outcome,
};

use crate::{
    arguments::{
        position::{PositionText, ScheduledText, shown},
        query::{self, QueryText, expectation_text, observed_text},
        time::{parse_duration, parse_moment, timestamp},
    },
    exit::CliError,
    output::{
        Form, Output, Table, counted, duration_ms,
        event_lines::{date, scheduled_ndjson},
        note,
    },
    retention,
};

/// Events that one request lists or searches.
const PAGE: u32 = 1_000;

/// Manages scheduled events; `put --at TIME` and `put --in DELAY` create them
///
/// `append` schedules the lines that have delay_ms or deliver_at_ms.
///
/// A conditional event also has a fire_if, such as ["none: flightId=TM-2 and @type=FlightDeparted"], and happens only
/// if that holds when it is due. It has a handle instead of a position.
#[derive(Subcommand, Debug)]
pub enum ScheduleCommand {
    /// Lists scheduled events, the earliest first.
    List(ListArgs),
    /// Cancels a scheduled event. Fails if the event has already happened.
    Cancel {
        /// The boundary.
        #[arg(long, short)]
        boundary: String,
        /// Position or handle of the event, as `list` shows it.
        event: ScheduledText,
    },
    /// Shows the outcome of a conditional event.
    Outcome {
        /// The boundary.
        #[arg(long, short)]
        boundary: String,
        /// Handle of the event, as `list` shows it.
        handle: u64,
    },
    /// Reschedules an event and prints its new position.
    Move(MoveArgs),
}

/// Which events to list.
#[derive(Args, Debug)]
pub struct ListArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    #[arg(long, short, value_name = "QUERY", help = query::HELP)]
    query: Option<QueryText>,
    /// The position to start at, inclusive [default: the next event to happen].
    #[arg(long, value_name = "COMMIT/PREPARE")]
    from: Option<PositionText>,
    /// Maximum number of events.
    #[arg(long, default_value_t = 100, value_name = "EVENTS", value_parser = clap::value_parser!(u64).range(1..))]
    limit: u64,
}

/// What to move, and to when.
#[derive(Args, Debug)]
pub struct MoveArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// Position or handle of the event, as `list` shows it.
    event: ScheduledText,
    #[command(flatten)]
    when: When,
}

#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
struct When {
    /// The new time, for example 2026-12-24T18:00:00Z; a date alone is midnight UTC.
    #[arg(long, value_name = "DATE", value_parser = parse_moment)]
    at: Option<i64>,
    /// The new delay from now, for example 90s or 2d.
    #[arg(long = "in", value_name = "DURATION", value_parser = parse_duration)]
    after: Option<Duration>,
}

/// Runs the command.
///
/// # Errors
/// The server refuses it or cannot be reached.
pub async fn run(client: &Client, command: ScheduleCommand, output: Output) -> Result<(), CliError> {
    match command {
        ScheduleCommand::List(args) => list(client, args, output).await,
        ScheduleCommand::Cancel { boundary, event } => {
            let (position, handle) = match event {
                ScheduledText::At(position) => (Some(position.into()), 0),
                ScheduledText::Handle(handle) => (None, handle),
            };
            let cancelled =
                client.cancel_reporting(CancelScheduledRequest { boundary, position, handle }).await?;
            retention::report(
                json!({"cancelled": true}),
                "cancelled: it will not happen",
                cancelled.removes,
                output,
            )
        }
        ScheduleCommand::Outcome { boundary, handle } => {
            outcome(&client.scheduled_outcome(boundary, handle).await?, output)
        }
        ScheduleCommand::Move(args) => {
            let deliver_at_ms = match (args.when.at, args.when.after) {
                (Some(at_ms), _) => at_ms,
                (None, after) => from_now(client, &args.boundary, after.unwrap_or_default()).await?,
            };
            let (position, text) = match args.event {
                ScheduledText::At(position) => {
                    let position = client.reschedule(args.boundary, position.into(), deliver_at_ms).await?;
                    let position = shown(Some(&position));
                    (Some(position.clone()), format!("moved to {position}"))
                }
                ScheduledText::Handle(handle) => {
                    client.reschedule_conditional(args.boundary, handle, deliver_at_ms).await?;
                    (None, "moved: it keeps its handle".to_owned())
                }
            };
            match output.form() {
                Form::Json => output.json(&json!({"position": position})),
                Form::Human => output.line(text),
            }
        }
    }
}

/// By the clock of the cluster, which decides when events happen.
async fn from_now(client: &Client, boundary: &str, after: Duration) -> Result<i64, CliError> {
    let request = ListScheduledRequest { boundary: boundary.to_owned(), count: 1, ..Default::default() };
    let clock_ms = client.list_scheduled(request).await?.read_state.unwrap_or_default().clock_ms;
    let at_ms = u128::from(clock_ms) + after.as_millis();
    Ok(i64::try_from(at_ms).unwrap_or(i64::MAX))
}

fn outcome(found: &GetScheduledOutcomeResponse, output: Output) -> Result<(), CliError> {
    let (json, text) = match &found.outcome {
        Some(Outcome::Pending(due)) => {
            let due = timestamp(due);
            (json!({"outcome": "pending", "due": due}), format!("it is still to happen, at {due}"))
        }
        Some(Outcome::Happened(position)) => {
            let position = shown(Some(position));
            (json!({"outcome": "happened", "position": position}), format!("it happened, at {position}"))
        }
        Some(Outcome::Dropped(dropped)) => {
            let (index, actual) = (dropped.observation_index, observed_text(dropped.actual.as_ref()));
            let expected = observed_text(dropped.expected.as_ref());
            let text = if dropped.removed {
                format!(
                    "it never happens: an erasure or retention has removed what fire_if[{index}] depends on"
                )
            } else {
                format!(
                    "it never happens: fire_if[{index}] expected {expected}, and the latest match was {actual}"
                )
            };
            let json = json!({
                "outcome": "dropped", "observation_index": index, "expected": expected, "actual": actual,
                "removed": dropped.removed,
            });
            (json, text)
        }
        Some(Outcome::Cancelled(_)) => {
            (json!({"outcome": "cancelled"}), "it never happens: it was cancelled".to_owned())
        }
        // A node of a later release may know more.
        None => (json!({"outcome": null}), "it has an outcome that this release does not know".to_owned()),
    };
    match output.form() {
        Form::Json => output.json(&json),
        Form::Human => output.line(text),
    }
}

async fn list(client: &Client, args: ListArgs, output: Output) -> Result<(), CliError> {
    let mut request = ListScheduledRequest {
        boundary: args.boundary,
        from_position: args.from.map(Position::from),
        query: args.query.map(|QueryText(query)| query),
        ..Default::default()
    };
    let mut table = Table::new(["event", "happens", "in", "type", "event id", "only if"]).numeric([2]);
    let (mut listed, mut last, mut count) = (0, None, PAGE);
    let scheduled = loop {
        let left = u32::try_from(args.limit - listed).unwrap_or(u32::MAX);
        request.count = if request.query.is_some() { count } else { count.min(left) };
        let page = client.list_scheduled(request.clone()).await?;
        if request.query.is_some() && !page.is_filtered {
            return Err(CliError::Refused(
                "this node cannot search scheduled events: upgrade it, or leave --query out".to_owned(),
            ));
        }
        // Only the end of a page says where the next one begins, because a conditional event has no position.
        if page.events.len() > left as usize {
            count = (count / 2).max(1);
            continue;
        }
        let now_ms = page.read_state.map_or(0, |state| state.clock_ms);
        for event in &page.events {
            match output.form() {
                Form::Json => output.record(scheduled_ndjson(event))?,
                Form::Human => table.row(row(event, now_ms)),
            }
        }
        (listed, count) = (listed + page.events.len() as u64, PAGE);
        // Otherwise steady appends could prolong the list for ever.
        let last = *last.get_or_insert(page.last_position);
        request.from_position = page.next_position.filter(|next| last.is_none_or(|last| *next <= last));
        if listed == args.limit || request.from_position.is_none() {
            break page.scheduled;
        }
    };
    if output.form() == Form::Human && listed > 0 {
        table.print(&output)?;
    }
    let all = counted(scheduled, "event");
    match (request.from_position.map(|next| shown(Some(&next))), request.query) {
        (Some(next), None) => note(format!("there are more: {all} in all; go on with --from {next}")),
        (Some(next), Some(_)) => note(format!("more may match: go on with --from {next}")),
        (None, _) if listed > 0 => {}
        (None, None) if args.from.is_none() => note("nothing is scheduled"),
        (None, _) => note(format!("no scheduled event matches, of {all} in all")),
    }
    Ok(())
}

/// What names an event in the other commands.
pub fn name(event: &Event) -> String {
    match &event.condition {
        Some(condition) => condition.handle.to_string(),
        None => shown(event.position.as_ref()),
    }
}

/// What an event depends on.
fn conditions(event: &Event) -> String {
    let fire_if = event.condition.iter().flat_map(|condition| &condition.fire_if);
    fire_if.map(expectation_text).collect::<Vec<_>>().join("; ")
}

fn row(event: &Event, now_ms: u64) -> [String; 6] {
    [
        name(event),
        date(event),
        duration_ms(due_ms(event).saturating_sub(now_ms)),
        event.event_type.clone(),
        event.event_id.clone(),
        conditions(event),
    ]
}

fn due_ms(event: &Event) -> u64 {
    milliseconds(&event.date_created.unwrap_or_default()).try_into().unwrap_or(0)
}
