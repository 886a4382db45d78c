//! `tidemark read`: prints the events of a boundary.

mod columns;

use std::{
    io::IsTerminal,
    time::{Duration, Instant},
};

use clap::{Args, ValueEnum};
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::v1::{
    CatchUpSubscribeToEventsRequest, Direction, Event, ExplainQueryRequest, GetLatestByCriteriaRequest,
    GetLatestByCriteriaResponse, Position,
};
use tidemark_server::convert::position_to_message;

use self::columns::Columns;
use crate::{
    arguments::{
        consistency::Consistency,
        position::{PositionText, shown},
        query::{QueryArgs, QueryText, observed_text},
        time_span::TimeSpan,
    },
    exit::{CliError, advice::create_command},
    explain::{note_slip, note_unseen},
    output::{
        Form, Output, Table,
        event_lines::{date, ndjson, payload},
        note, waiting,
    },
    pages::Pages,
    subscribe,
};

/// Events asked for at once; a page ends earlier when it is large.
const PAGE: u32 = 1_000;

/// A search that has taken this long says how far it is, and which index would help.
const SLOW_SEARCH: Duration = Duration::from_secs(1);

/// Prints the events of a boundary, oldest first.
#[derive(Args, Debug)]
pub struct ReadArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    #[command(flatten)]
    given: QueryArgs,
    /// The given query, narrowed to `times`.
    #[arg(skip)]
    query: Option<QueryText>,
    #[command(flatten)]
    times: TimeSpan,
    /// Only the latest match of each criterion of the query.
    #[arg(long, requires = "any_query", conflicts_with_all = ["from", "limit", "descending"])]
    latest: bool,
    /// Prints the position of the latest match instead of events, for use with append --expect.
    #[arg(long, requires = "any_query", conflicts_with_all = ["from", "limit", "descending", "latest", "format", "since", "until"])]
    context: bool,
    /// The position to start at, inclusive [default: the oldest event; the newest with --descending].
    #[arg(long, value_name = "COMMIT/PREPARE")]
    from: Option<PositionText>,
    /// Maximum number of events.
    #[arg(long, value_name = "EVENTS")]
    limit: Option<u64>,
    /// Newest first.
    #[arg(long)]
    descending: bool,
    /// Keeps running and prints new events, one JSON object per line.
    #[arg(long, conflicts_with_all = ["descending", "latest", "context", "format", "until"])]
    follow: bool,
    /// Read consistency: linearizable (includes every acknowledged append), local (the node's current state), or a
    /// position that the node must have reached.
    #[arg(long, default_value = "linearizable", value_name = "LEVEL")]
    consistency: Consistency,
    /// How events are printed.
    #[arg(long, value_enum, default_value = "ndjson")]
    format: Format,
    /// The columns of --format csv: keys of the JSON lines (date, metadata.user), or names as in a query (customer.name)
    /// [default: sort_key,date,event_type,event_id,data].
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    fields: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// One JSON object per line.
    Ndjson,
    /// A human-readable table.
    Table,
    /// For spreadsheets: a string that could be a formula gets an apostrophe before it.
    Csv,
}

/// Runs the command.
pub async fn run(client: &Client, mut args: ReadArgs, output: Output) -> Result<(), CliError> {
    let mut columns = match (args.format, output.form()) {
        (Format::Csv, Form::Json) => return Err(CliError::Usage("give either --format csv or --json")),
        (Format::Csv, Form::Human) => Some(Columns::new(&args.fields)?),
        _ if args.fields.is_empty() => None,
        _ => return Err(CliError::Usage("--fields needs --format csv")),
    };
    if !args.descending
        && !args.latest
        && args.from.is_none_or(|from| Position::from(from) == Position::default())
    {
        args.times.meet_cut(client, &args.boundary, args.consistency).await?;
    }
    args.query = args.times.narrow(args.given.take())?.map(QueryText);
    match &args.query {
        Some(query) if args.latest || args.context => {
            let latest = latest(client, &args, query.clone()).await?;
            if latest.results.iter().all(|found| found.event.is_none()) {
                note_unseen(client, &args.boundary, [&query.0], args.consistency).await;
            } else {
                note_slip(client, &args.boundary, Some(&query.0)).await;
            }
            if args.context {
                return print_context(&latest, output);
            }
            let events: Vec<Event> = latest.results.into_iter().filter_map(|found| found.event).collect();
            if events.is_empty() {
                note("no event matches");
            }
            print(&events, &args, columns.as_mut(), true, output)?;
        }
        _ if args.follow => follow(client, args, output).await?,
        _ => print_all(client, args, columns.as_mut(), output).await?,
    }
    columns.map_or(Ok(()), |columns| columns.finish(output))
}

/// A read that does not end: `--from` is included, so it begins right before.
async fn follow(client: &Client, args: ReadArgs, output: Output) -> Result<(), CliError> {
    let Position { commit_position, prepare_position } =
        args.from.map_or_else(Position::default, Position::from);
    let after =
        position_to_message(tidemark_storage::Position { commit_position, prepare_position }.just_before());
    let request = CatchUpSubscribeToEventsRequest {
        boundary: args.boundary,
        query: args.query.map(|QueryText(query)| query),
        after_position: Some(after),
        consistency: Some(args.consistency.into()),
        ..CatchUpSubscribeToEventsRequest::default()
    };
    subscribe::follow(client, request, args.limit.unwrap_or(u64::MAX), output).await
}

async fn latest(
    client: &Client,
    args: &ReadArgs,
    QueryText(query): QueryText,
) -> Result<GetLatestByCriteriaResponse, CliError> {
    let request = GetLatestByCriteriaRequest {
        boundary: args.boundary.clone(),
        criteria: query.criteria,
        consistency: Some(args.consistency.into()),
        ..Default::default()
    };
    Ok(client.get_latest_by_criteria(request).await?)
}

fn print_context(latest: &GetLatestByCriteriaResponse, output: Output) -> Result<(), CliError> {
    let position = observed_text(latest.context_position.as_ref());
    match output.form() {
        Form::Json => output.json(&json!({"position": position})),
        Form::Human => output.line(position),
    }
}

async fn print_all(
    client: &Client,
    args: ReadArgs,
    mut columns: Option<&mut Columns>,
    output: Output,
) -> Result<(), CliError> {
    let direction = if args.descending { Direction::Descending } else { Direction::Ascending };
    let mut pages = Pages::new(args.boundary.clone(), direction, args.consistency.into());
    pages.from = args.from.map(Position::from);
    pages.query = args.query.clone().map(|QueryText(query)| query);
    let mut left = args.limit.unwrap_or(u64::MAX);
    let (mut is_first, mut searched, mut bar) = (true, Duration::ZERO, None);
    while left > 0 {
        let (count, began) = (u32::try_from(left).unwrap_or(u32::MAX).min(PAGE), Instant::now());
        let Some(events) = pages.next(client, count).await? else { break };
        searched += began.elapsed();
        left -= events.len() as u64;
        let mut printed = || print(&events, &args, columns.as_deref_mut(), is_first, output);
        if let Some(reached) = pages.from.filter(|_| searched >= SLOW_SEARCH && args.query.is_some()) {
            if bar.is_none() {
                advise_index(client, &args).await;
            }
            let bar = bar.get_or_insert_with(|| waiting("searching"));
            bar.set_message(format!("searching, at {}", shown(Some(&reached))));
        }
        match &bar {
            Some(bar) => bar.suspend(printed)?,
            None => printed()?,
        }
        is_first &= events.is_empty();
    }
    drop(bar);
    if is_first && left > 0 {
        note_nothing(&args);
        note_unseen(client, &args.boundary, args.query.iter().map(|query| &query.0), args.consistency).await;
    } else {
        note_slip(client, &args.boundary, args.query.as_ref().map(|query| &query.0)).await;
    }
    Ok(())
}

/// A program that copies or polls a whole boundary gets no message: it may take any for a failure.
fn note_nothing(args: &ReadArgs) {
    if args.query.is_some() {
        note("no event matches");
    } else if args.format == Format::Table || std::io::stderr().is_terminal() {
        note(if args.from.is_some() {
            "there are no events from this position on"
        } else {
            "the boundary has no events"
        });
    }
}

/// Names the index that the query lacks. The search goes on whether or not the node can tell.
async fn advise_index(client: &Client, args: &ReadArgs) {
    let request = ExplainQueryRequest {
        boundary: args.boundary.clone(),
        query: args.query.clone().map(|QueryText(query)| query),
        consistency: Some(args.consistency.into()),
        ..Default::default()
    };
    if let Ok(plan) = client.explain_query(request).await
        && !plan.advised_fields.is_empty()
    {
        let command = create_command(&args.boundary, &plan.advised_fields);
        note(format!("this search reads every event; it would be faster after: {command}"));
    }
}

fn print(
    events: &[Event],
    args: &ReadArgs,
    columns: Option<&mut Columns>,
    with_headings: bool,
    output: Output,
) -> Result<(), CliError> {
    if let Some(columns) = columns {
        columns.print(events, output)
    } else if args.format == Format::Table && !events.is_empty() && output.form() == Form::Human {
        print_table(events, with_headings, output)
    } else {
        events.iter().try_for_each(|event| output.record(ndjson(event)))
    }
}

fn print_table(events: &[Event], with_headings: bool, output: Output) -> Result<(), CliError> {
    let mut table = Table::new(["position", "date", "type", "event id", "data"]);
    for event in events {
        table.row([
            shown(event.position.as_ref()),
            date(event),
            event.event_type.clone(),
            event.event_id.clone(),
            payload(&event.data),
        ]);
    }
    let skipped = usize::from(!with_headings);
    table.lines(output.width()).iter().skip(skipped).try_for_each(|line| output.line(line))
}
