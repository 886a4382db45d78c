//! `tidemark group`: manages consumer groups and their parked events.

mod changes;

use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use serde_json::{json, value::RawValue};
use tidemark_client::{Client, Error};
use tidemark_proto::{
    ApiError,
    text::{groups, health},
    v1::{
        CreateGroupRequest, DeleteGroupRequest, Group, GroupDefinition, ListParkedRequest, ParkedEvent,
        Position, PurgeParkedRequest, ReplayParkedRequest, ReplayParkedResponse, RewindGroupRequest,
    },
};

use crate::{
    arguments::{
        position::{PositionText, shown},
        query::{self, QueryText, query_text},
        rewind::RewindTarget,
        time::{moment, parse_duration, timestamp},
        time_span::{self, TimeSpan},
    },
    exit::CliError,
    output::{
        Form, Output, Table, Tone, counted, duration_ms, event_lines::ndjson, grouped, note, or_dash, up_to,
        warn,
    },
    retention::{Loss, report},
};

/// Manages consumer groups: consumers that share the events of a boundary
///
/// `consume` receives a group's events.
#[derive(Subcommand, Debug)]
pub enum GroupCommand {
    /// Creates a group, which starts collecting events. Succeeds if it already exists with the same definition.
    Create(Box<CreateArgs>),
    /// Lists groups and their backlogs.
    List {
        /// The boundary [default: all].
        #[arg(long, short)]
        boundary: Option<String>,
    },
    /// Shows a group's definition, progress and connected consumers.
    Show(Name),
    /// Changes a group's settings or its query, and keeps its progress. Its consumers reconnect. The order cannot change.
    Change(Box<changes::ChangeArgs>),
    /// Gives up a group's backlog: these events are not delivered. Without --yes, it only counts them.
    Skip(changes::SkipArgs),
    /// Delivers a group's events again, including those that were settled or parked.
    Rewind {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        target: RewindTarget,
    },
    /// Deletes a group with its progress and its list of parked events. Retention then no longer keeps events for it.
    #[command(visible_alias = "drop")]
    Delete {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        loss: Loss,
    },
    /// Lists the events that failed too often, or that a consumer has parked, with the reasons.
    Parked {
        #[command(flatten)]
        name: Name,
        /// The position to start at, inclusive [default: the first parked event].
        #[arg(long, value_name = "COMMIT/PREPARE")]
        from: Option<PositionText>,
        /// Maximum number of events.
        #[arg(long, default_value_t = 100, value_name = "EVENTS", value_parser = clap::value_parser!(u32).range(1..=10_000))]
        limit: u32,
    },
    /// Redelivers parked events with a fresh count of attempts: all of them, unless you give positions.
    Replay {
        #[command(flatten)]
        name: Name,
        #[command(flatten)]
        which: ParkedRange,
    },
    /// Removes events from the parked list. They are not delivered again, and retention no longer keeps them for the group.
    Purge(PurgeArgs),
}

/// Which group.
#[derive(Args, Debug)]
pub struct Name {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// Name of the group.
    name: String,
}

/// The definition of a new group.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("start").args(["after", "all"])))]
pub struct CreateArgs {
    #[command(flatten)]
    name: Name,
    #[arg(long, short, value_name = "QUERY", help = query::HELP)]
    query: Option<QueryText>,
    #[command(flatten)]
    times: TimeSpan,
    /// Starts after this position [default: new events only; with --since or --until, all events of that time].
    #[arg(long, value_name = "COMMIT/PREPARE")]
    after: Option<PositionText>,
    /// Starts at the oldest event.
    #[arg(long)]
    all: bool,
    /// How long a consumer has to settle an event before it is redelivered.
    #[arg(long, default_value = "30s", value_name = "DURATION", value_parser = parse_duration)]
    ack_timeout: Duration,
    /// An event is parked after this many failed deliveries.
    #[arg(long, default_value_t = 10, value_name = "DELIVERIES", value_parser = clap::value_parser!(u32).range(1..))]
    max_attempts: u32,
    /// The delay after the first failed delivery; it doubles after each further failure.
    #[arg(long, default_value = "1s", value_name = "DURATION", value_parser = parse_duration)]
    shortest_backoff: Duration,
    /// The maximum delay between deliveries.
    #[arg(long, default_value = "5m", value_name = "DURATION", value_parser = parse_duration)]
    longest_backoff: Duration,
    /// Maximum number of events that are delivered but not settled, or wait for redelivery.
    #[arg(long, default_value_t = 1_000, value_name = "EVENTS", value_parser = clap::value_parser!(u32).range(1..))]
    max_in_flight: u32,
    /// Events with the same value of this field are delivered one at a time and in order.
    #[arg(long, value_name = "FIELD")]
    ordered_by: Option<String>,
    #[command(flatten)]
    loss: Loss,
}

/// Some of the parked events.
#[derive(Args, Debug)]
pub struct ParkedRange {
    /// Only the event at this position.
    #[arg(conflicts_with_all = ["from", "to"])]
    position: Option<PositionText>,
    /// Only from this position on.
    #[arg(long, value_name = "COMMIT/PREPARE")]
    from: Option<PositionText>,
    /// Only up to this position.
    #[arg(long, value_name = "COMMIT/PREPARE")]
    to: Option<PositionText>,
}

impl ParkedRange {
    fn first(&self) -> Option<Position> {
        self.position.or(self.from).map(Position::from)
    }

    fn last(&self) -> Option<Position> {
        self.position.or(self.to).map(Position::from)
    }
}

/// The parked events to purge.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("which").args(["position", "from", "to", "all"]).required(true).multiple(true)))]
pub struct PurgeArgs {
    #[command(flatten)]
    name: Name,
    #[command(flatten)]
    which: ParkedRange,
    /// Purges all parked events.
    #[arg(long, conflicts_with_all = ["position", "from", "to"])]
    all: bool,
    #[command(flatten)]
    loss: Loss,
}

/// Runs the command.
///
/// # Errors
/// The server refuses it or cannot be reached.
pub async fn run(client: &Client, command: GroupCommand, output: Output) -> Result<(), CliError> {
    match command {
        GroupCommand::Create(args) => {
            let created = client.create_group_reporting(creation(*args)?).await?;
            let group = created.group.unwrap_or_default();
            created.warning.lines().for_each(note);
            report(
                as_json(&group),
                &format!("group {} collects events", definition(&group).name),
                created.removes,
                output,
            )
        }
        GroupCommand::List { boundary } => {
            let groups = client.list_groups(boundary.clone().unwrap_or_default()).await?;
            list(boundary.as_deref(), &groups, output)
        }
        GroupCommand::Show(name) => {
            let group = client.get_group(&name.boundary, &name.name).await;
            show(&name.boundary, &group.map_err(|error| name.explain(error))?, output)
        }
        GroupCommand::Change(args) => changes::change(client, *args, output).await,
        GroupCommand::Skip(args) => changes::skip(client, args, output).await,
        GroupCommand::Rewind { name, target } => {
            let (after_position, since) = target.fields();
            let request = RewindGroupRequest {
                boundary: name.boundary.clone(),
                name: name.name.clone(),
                after_position,
                since,
            };
            let group = client.rewind_group(request).await.map_err(|error| name.explain(error))?;
            warn_of_start_time(&group, target.since_ms());
            show(&name.boundary, &group, output)
        }
        GroupCommand::Delete { name, loss } => {
            let request = DeleteGroupRequest {
                boundary: name.boundary.clone(),
                name: name.name.clone(),
                confirm: loss.yes,
            };
            let deleted =
                client.delete_group_reporting(request).await.map_err(|error| name.explain(error))?;
            let json = json!({"name": name.name, "deleted": true});
            report(json, &format!("group {} is deleted", name.name), deleted.removes, output)
        }
        GroupCommand::Parked { name, from, limit } => {
            let mut request = ListParkedRequest {
                boundary: name.boundary.clone(),
                group: name.name.clone(),
                from_position: from.map(Position::from),
                count: limit,
                consistency: None,
            };
            let mut rows = Vec::new();
            loop {
                let page = client.list_parked(request.clone()).await.map_err(|error| name.explain(error))?;
                for event in &page.events {
                    request.count = request.count.saturating_sub(1);
                    match output.form() {
                        Form::Json => output.json(&parked_json(event)?)?,
                        Form::Human => rows.push(parked_row(event)),
                    }
                }
                request.from_position = page.next_position;
                if request.count == 0 || page.next_position.is_none() {
                    break;
                }
            }
            if !rows.is_empty() {
                let mut table =
                    Table::new(["position", "parked", "attempts", "type", "event id", "reason"]).numeric([2]);
                rows.into_iter().for_each(|row| table.row(row));
                table.print(&output)?;
            }
            match request.from_position {
                Some(next) => note(format!("there are more: --from {}", shown(Some(&next)))),
                None if request.count == limit => note("nothing is parked"),
                None => {}
            }
            Ok(())
        }
        GroupCommand::Replay { name, which } => {
            let request = ReplayParkedRequest {
                boundary: name.boundary.clone(),
                group: name.name.clone(),
                first: which.first(),
                last: which.last(),
            };
            let answer = client.replay_parked(request).await.map_err(|error| name.explain(error))?;
            replayed(answer, output)
        }
        GroupCommand::Purge(PurgeArgs { name, which, loss, all: _ }) => {
            let request = PurgeParkedRequest {
                boundary: name.boundary.clone(),
                group: name.name.clone(),
                first: which.first(),
                last: which.last(),
                confirm: loss.yes,
            };
            let done = client.purge_parked_reporting(request).await.map_err(|error| name.explain(error))?;
            let text = format!("{} forgotten", counted(done.purged, "parked event"));
            report(json!({"purged": done.purged}), &text, done.removes, output)
        }
    }
}

impl Name {
    /// Of a consumer.
    pub fn new(boundary: &str, name: &str) -> Self {
        Self { boundary: boundary.to_owned(), name: name.to_owned() }
    }

    /// Adds to "not found" how to create the group.
    pub fn explain(&self, error: Error) -> CliError {
        match error {
            Error::Api(ApiError::NotFound { .. }) => {
                CliError::NoGroup { boundary: self.boundary.clone(), group: self.name.clone() }
            }
            error => error.into(),
        }
    }
}

/// Ordering by a field that no event has silently does nothing. Any field name is valid, so this only warns.
fn warn_of_unlikely_field(field: &str) {
    if !tidemark_proto::query_text::parse_field(field).is_ok_and(|(name, _)| field.starts_with(&name)) {
        warn(format!(
            "--ordered-by takes {field:?} literally, as the name of a root field of data or an attribute; \
             events without it come in any order"
        ));
    }
}

/// `--since` of a new group becomes part of its query, which no rewind changes. `rewound_to_ms` is that of the rewind.
fn warn_of_start_time(group: &Group, rewound_to_ms: Option<u64>) {
    let since_ms = definition(group).query.as_ref().and_then(time_span::since_ms);
    if let Some(since_ms) = since_ms.filter(|since_ms| rewound_to_ms < Some(*since_ms)) {
        warn(format!(
            "the group's query begins at {}, so it cannot deliver earlier events; for those, first run `tidemark group change --query`",
            moment(since_ms)
        ));
    }
}

fn creation(args: CreateArgs) -> Result<CreateGroupRequest, CliError> {
    if let Some(field) = args.ordered_by.as_deref().filter(|field| !field.is_empty()) {
        warn_of_unlikely_field(field);
    }
    let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
    let definition = GroupDefinition {
        name: args.name.name,
        query: args.times.narrow(args.query)?,
        ack_timeout_ms: ms(args.ack_timeout),
        max_attempts: args.max_attempts,
        shortest_backoff_ms: ms(args.shortest_backoff),
        longest_backoff_ms: ms(args.longest_backoff),
        max_in_flight: args.max_in_flight,
        ordered_by: args.ordered_by.unwrap_or_default(),
    };
    let start = (args.all || args.times.is_given()).then(Position::default);
    Ok(CreateGroupRequest {
        boundary: args.name.boundary,
        definition: Some(definition),
        after_position: args.after.map(Position::from).or(start),
        confirm: args.loss.yes,
    })
}

fn list(boundary: Option<&str>, groups: &[Group], output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        let with_boundary = |group: &Group| {
            let mut json = as_json(group);
            json["boundary"] = boundary.unwrap_or(&group.boundary).into();
            json
        };
        return output.json(&groups.iter().map(with_boundary).collect::<Vec<_>>());
    }
    if groups.is_empty() {
        note(format!("no groups: tidemark group create --boundary {} NAME", boundary.unwrap_or("BOUNDARY")));
        return Ok(());
    }
    let headings = ["name", "query", "behind", "for", "in flight", "retrying", "parked", "consumers"];
    let mut table = Table::new(headings).numeric([2, 3, 4, 5, 6, 7]);
    for group in groups {
        let definition = definition(group);
        table.row([
            if boundary.is_some() {
                definition.name
            } else {
                format!("{}/{}", group.boundary, definition.name)
            },
            or_dash(definition.query.as_ref().map(query_text).unwrap_or_default()),
            format!("{}{}", up_to(group.backlog, group.backlog_is_exact), grouped(group.backlog)),
            waited(group),
            grouped(group.in_flight),
            grouped(group.retrying),
            grouped(group.parked),
            group.consumers.len().to_string(),
        ]);
    }
    table.print(&output)
}

fn show(boundary: &str, group: &Group, output: Output) -> Result<(), CliError> {
    let blocked = health::blocked_group(boundary, group);
    if output.form() == Form::Json {
        return output.json(&as_json(group));
    }
    let definition = definition(group);
    let mut table = Table::new(["group", ""]);
    let mut row = |name: &str, value: String| table.row([name.to_owned(), value]);
    row("name", definition.name);
    row("query", or_dash(definition.query.as_ref().map(query_text).unwrap_or_default()));
    row("ordered by", or_dash(definition.ordered_by));
    row("ack timeout", exact_ms(definition.ack_timeout_ms));
    row("attempts", definition.max_attempts.to_string());
    let (shortest, longest) = (definition.shortest_backoff_ms, definition.longest_backoff_ms);
    row("backoff", format!("{} to {}", exact_ms(shortest), exact_ms(longest)));
    row("created", or_dash(group.created_at.as_ref().map(timestamp).unwrap_or_default()));
    row("settled up to", or_dash(shown(group.floor.as_ref())));
    row(
        "behind",
        format!("{}{}", up_to(group.backlog, group.backlog_is_exact), counted(group.backlog, "event")),
    );
    row("oldest waits for", waited(group));
    row("in flight", grouped(group.in_flight));
    row("retrying", grouped(group.retrying));
    row("limit of both", grouped(definition.max_in_flight.into()));
    row("parked", grouped(group.parked));
    row("delivered", grouped(group.delivered));
    row("redelivered", grouped(group.redelivered));
    table.print(&output)?;
    output.line("")?;
    if let Some(problem) = blocked {
        output.line_in(Tone::Warning, &problem.what)?;
        output.line(format!("  {}", problem.next))?;
    }
    if group.consumers.is_empty() {
        return output.line_in(Tone::Warning, "nobody is connected");
    }
    let mut table = Table::new(["consumer", "node", "in flight"]).numeric([1, 2]);
    for consumer in &group.consumers {
        table.row([
            or_dash(consumer.name.clone()),
            consumer.node_id.to_string(),
            grouped(consumer.in_flight),
        ]);
    }
    table.print(&output)?;
    groups::differences(group).try_for_each(|text| output.line_in(Tone::Warning, text))
}

fn parked_row(parked: &ParkedEvent) -> [String; 6] {
    let event = parked.event.as_ref();
    [
        shown(parked.position.as_ref()),
        or_dash(parked.parked_at.as_ref().map(timestamp).unwrap_or_default()),
        parked.attempts.to_string(),
        event.map_or_else(|| "(expired)".to_owned(), |event| event.event_type.clone()),
        or_dash(event.map(|event| event.event_id.clone()).unwrap_or_default()),
        // A reason is whatever a program has said; a table has one line for it.
        or_dash(parked.reason.split_whitespace().collect::<Vec<_>>().join(" ")),
    ]
}

fn replayed(answer: ReplayParkedResponse, output: Output) -> Result<(), CliError> {
    let next = answer.next_position.map(|position| shown(Some(&position)));
    if output.form() == Form::Json {
        return output.json(&json!({"replayed": answer.replayed, "next_position": next}));
    }
    output.line(format!("{} to be delivered again", counted(answer.replayed, "event")))?;
    let Some(next) = next else { return Ok(()) };
    let text = format!("there is no room for more until some are settled: go on with --from {next}");
    output.line_in(Tone::Warning, &text)
}

fn definition(group: &Group) -> GroupDefinition {
    group.definition.clone().unwrap_or_default()
}

/// A setting that may be shorter than a second.
fn exact_ms(milliseconds: u64) -> String {
    if milliseconds.is_multiple_of(1_000) { duration_ms(milliseconds) } else { format!("{milliseconds}ms") }
}

fn waited(group: &Group) -> String {
    if group.oldest_unsettled_ms == 0 { "-".to_owned() } else { duration_ms(group.oldest_unsettled_ms) }
}

fn as_json(group: &Group) -> serde_json::Value {
    let definition = definition(group);
    let consumers = group.consumers.iter();
    json!({
        "name": definition.name,
        "query": definition.query.as_ref().map(query_text),
        "ack_timeout_ms": definition.ack_timeout_ms,
        "max_attempts": definition.max_attempts,
        "shortest_backoff_ms": definition.shortest_backoff_ms,
        "longest_backoff_ms": definition.longest_backoff_ms,
        "max_in_flight": definition.max_in_flight,
        "ordered_by": definition.ordered_by,
        "epoch": group.epoch,
        "created_at": group.created_at.as_ref().map(timestamp),
        "floor": group.floor.map(|position| shown(Some(&position))),
        "backlog": group.backlog,
        "backlog_is_exact": group.backlog_is_exact,
        "in_flight": group.in_flight,
        "retrying": group.retrying,
        "is_blocked_by_retries": health::blocked_group("", group).is_some(),
        "parked": group.parked,
        "oldest_unsettled_ms": group.oldest_unsettled_ms,
        "delivered": group.delivered,
        "redelivered": group.redelivered,
        "consumers": consumers
            .map(|one| json!({"name": one.name, "node_id": one.node_id, "in_flight": one.in_flight, "difference": one.difference}))
            .collect::<Vec<_>>(),
    })
}

/// The event is as `read` shows it, with its numbers as they are stored.
fn parked_json(parked: &ParkedEvent) -> Result<impl serde::Serialize, CliError> {
    #[derive(serde::Serialize)]
    struct Line {
        position: String,
        attempts: u32,
        reason: String,
        parked_at: Option<String>,
        event: Option<Box<RawValue>>,
    }
    let raw = |text| RawValue::from_string(text).map_err(|error| CliError::Output(error.into()));
    Ok(Line {
        position: shown(parked.position.as_ref()),
        attempts: parked.attempts,
        reason: parked.reason.clone(),
        parked_at: parked.parked_at.as_ref().map(timestamp),
        event: parked.event.as_ref().map(|event| raw(ndjson(event))).transpose()?,
    })
}
