//! `tidemark read`: the events of a boundary.

use std::str::FromStr;

use base64::prelude::{BASE64_STANDARD, Engine};
use clap::{Args, ValueEnum};
use serde_json::{json, value::RawValue};
use tidemark_client::Client;
use tidemark_proto::v1::{
    CatchUpSubscribeToEventsRequest, Direction, Event, GetEventsRequest, GetLatestByCriteriaRequest,
    GetLatestByCriteriaResponse, Linearizable, Local, Position, Query, ReadConsistency, attribute,
    read_consistency,
};

use super::{
    api::Api,
    exit::CliError,
    output::{Form, Output, Table},
    position::{PositionError, PositionText, shown},
    query::{self, QueryText, expectation_text, observed_text},
    subscribe,
    time::timestamp,
};

/// Events asked for at once; a page ends earlier when it is large.
const PAGE: u32 = 1_000;

/// Prints the events of a boundary, oldest first.
#[derive(Args, Debug)]
pub struct ReadArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    #[arg(long, short, value_name = "QUERY", help = format!("Only events that match, for example {:?}", query::EXAMPLE))]
    query: Option<QueryText>,
    /// Only the latest match of each criterion of the query.
    #[arg(long, requires = "query", conflicts_with_all = ["from", "limit", "descending"])]
    latest: bool,
    /// Prints, instead of events, the position of the latest match: what append --expect takes.
    #[arg(long, requires = "query", conflicts_with_all = ["from", "limit", "descending", "latest", "format"])]
    context: bool,
    /// The position to begin at, included [default: the oldest event; the newest with --descending].
    #[arg(long, value_name = "COMMIT/PREPARE")]
    from: Option<PositionText>,
    /// At most so many events.
    #[arg(long, value_name = "EVENTS")]
    limit: Option<u64>,
    /// Newest first.
    #[arg(long)]
    descending: bool,
    /// Goes on with what is still to come, as one JSON object per line.
    #[arg(long, conflicts_with_all = ["descending", "latest", "context", "format"])]
    follow: bool,
    /// How fresh: linearizable (everything acknowledged before), local (whatever the node has), or a position that
    /// the node must have.
    #[arg(long, default_value = "linearizable", value_name = "LEVEL")]
    consistency: Consistency,
    /// How events are printed.
    #[arg(long, value_enum, default_value = "ndjson")]
    format: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    /// One JSON object per line.
    Ndjson,
    /// For people.
    Table,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Consistency {
    Linearizable,
    Local,
    AtLeast(PositionText),
}

impl FromStr for Consistency {
    type Err = PositionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "linearizable" => Ok(Self::Linearizable),
            "local" => Ok(Self::Local),
            _ => text.parse().map(Self::AtLeast),
        }
    }
}

impl From<Consistency> for ReadConsistency {
    fn from(consistency: Consistency) -> Self {
        let level = match consistency {
            Consistency::Linearizable => read_consistency::Level::Linearizable(Linearizable {}),
            Consistency::Local => read_consistency::Level::Local(Local {}),
            Consistency::AtLeast(position) => read_consistency::Level::AtLeast(position.into()),
        };
        Self { level: Some(level) }
    }
}

/// Runs it.
pub async fn run(client: &Client, args: ReadArgs, output: Output) -> Result<(), CliError> {
    match &args.query {
        Some(query) if args.latest || args.context => {
            let latest = latest(client, &args, query.clone()).await?;
            if args.context {
                return print_context(&latest, output);
            }
            let events: Vec<Event> = latest.results.into_iter().filter_map(|found| found.event).collect();
            print(&events, &args, true, output)
        }
        _ if args.follow => follow(client, args, output).await,
        _ => print_all(client, args, output).await,
    }
}

/// A read that does not end: `--from` is included, so it begins right before.
async fn follow(client: &Client, args: ReadArgs, output: Output) -> Result<(), CliError> {
    let from = args.from.map_or_else(Position::default, Position::from);
    let after = Position { prepare_position: (from.prepare_position - 1).max(0), ..from };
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

async fn print_all(client: &Client, args: ReadArgs, output: Output) -> Result<(), CliError> {
    let direction = if args.descending { Direction::Descending } else { Direction::Ascending };
    let mut pages = Pages::new(args.boundary.clone(), direction, args.consistency.into());
    pages.from = args.from.map(Position::from);
    pages.query = args.query.clone().map(|QueryText(query)| query);
    let mut left = args.limit.unwrap_or(u64::MAX);
    let mut first = true;
    while left > 0 {
        let count = u32::try_from(left).unwrap_or(u32::MAX).min(PAGE);
        let Some(events) = pages.next(client, count).await? else { break };
        left -= events.len() as u64;
        print(&events, &args, first, output)?;
        first = false;
    }
    Ok(())
}

fn print(events: &[Event], args: &ReadArgs, with_headings: bool, output: Output) -> Result<(), CliError> {
    if args.format == Format::Table && output.form() == Form::Human {
        print_table(events, with_headings, output)
    } else {
        events.iter().try_for_each(|event| output.line(ndjson(event)?))
    }
}

/// All events of a boundary, page by page.
#[derive(Debug)]
pub struct Pages {
    boundary: String,
    direction: Direction,
    consistency: ReadConsistency,
    query: Option<Query>,
    from: Option<Position>,
    done: bool,
}

impl Pages {
    /// Begins at the first event in this direction.
    pub fn new(boundary: String, direction: Direction, consistency: ReadConsistency) -> Self {
        Self { boundary, direction, consistency, query: None, from: None, done: false }
    }

    /// All events in order, as of everything acknowledged before each page.
    pub fn linearizable(boundary: &str) -> Self {
        Self::new(boundary.to_owned(), Direction::Ascending, Consistency::Linearizable.into())
    }

    /// The next page of at most `count` events; nothing after the last one. A page may be empty in the middle, when
    /// the server's scan budget ended it.
    pub async fn next(&mut self, api: &dyn Api, count: u32) -> Result<Option<Vec<Event>>, CliError> {
        if self.done {
            return Ok(None);
        }
        let request = GetEventsRequest {
            boundary: self.boundary.clone(),
            query: self.query.clone(),
            from_position: self.from,
            count,
            direction: self.direction.into(),
            consistency: Some(self.consistency),
        };
        let page = api.read(request).await?;
        // Without a next position there is nowhere to go on from, whatever `has_more` says.
        self.done = !page.has_more || page.next_position.is_none();
        self.from = page.next_position;
        Ok(Some(page.events))
    }
}

/// The event as one line: what `tidemark append` takes, and what the store set.
pub(super) fn ndjson(event: &Event) -> Result<String, CliError> {
    let failed = |error: serde_json::Error| CliError::Output(error.into());
    let attributes: serde_json::Map<String, serde_json::Value> = event
        .attributes
        .iter()
        .map(|attribute| {
            let value = match &attribute.value {
                Some(attribute::Value::Text(text)) => json!(text),
                Some(attribute::Value::Integer(number)) => json!(number),
                None => serde_json::Value::Null,
            };
            (attribute.key.clone(), value)
        })
        .collect();
    let text = |value: &str| serde_json::to_string(value).map_err(failed);
    let mut line = format!(
        "{{\"position\":{},\"event_id\":{},\"event_type\":{}{}",
        text(&shown(event.position.as_ref()))?,
        text(&event.event_id)?,
        text(&event.event_type)?,
        data_fields(event)?,
    );
    if !event.metadata.is_empty() {
        line.push_str(&format!(",\"metadata\":{}", payload(&event.metadata)?));
    }
    if !attributes.is_empty() {
        line.push_str(&format!(",\"attributes\":{}", serde_json::Value::Object(attributes)));
    }
    if let (Some(created), Some(expires)) = (&event.date_created, &event.expires_at) {
        let ms =
            |at: &prost_types::Timestamp| i128::from(at.seconds) * 1_000 + i128::from(at.nanos / 1_000_000);
        let ttl_ms = ms(expires) - ms(created);
        line.push_str(&format!(",\"ttl_ms\":{ttl_ms},\"expires_at\":{}", text(&timestamp(expires))?));
    }
    if let Some(condition) = &event.condition {
        let fire_if: Vec<_> = condition.fire_if.iter().map(expectation_text).collect();
        line.push_str(&format!(",\"handle\":{},\"fire_if\":{}", condition.handle, json!(fire_if)));
    }
    line.push_str(&format!(",\"write_id\":{},\"date\":{}}}", text(&event.write_id)?, text(&date(event))?));
    Ok(line)
}

/// The fields that hold the data, each after a comma. Other content types than JSON keep every byte in `data_base64`, and have
/// `data` too if they are text.
fn data_fields(event: &Event) -> Result<String, CliError> {
    let is_json = matches!(event.content_type.as_str(), "" | "application/json");
    let mut fields = String::new();
    if is_json || str::from_utf8(&event.data).is_ok() {
        fields = format!(",\"data\":{}", payload(&event.data)?);
    }
    if !is_json {
        let (content_type, encoded) = (json!(event.content_type), BASE64_STANDARD.encode(&event.data));
        fields.push_str(&format!(",\"content_type\":{content_type},\"data_base64\":\"{encoded}\""));
    }
    Ok(fields)
}

/// JSON on one line with its numbers as they are stored; payloads of other content types as a text.
fn payload(data: &[u8]) -> Result<String, CliError> {
    match serde_json::from_slice::<&RawValue>(data) {
        // Line breaks in JSON can stand between tokens only, where a blank means the same.
        Ok(raw) => Ok(raw.get().replace(['\n', '\r'], " ")),
        Err(_) => serde_json::to_string(&String::from_utf8_lossy(data))
            .map_err(|error| CliError::Output(error.into())),
    }
}

/// When the event happens.
pub(super) fn date(event: &Event) -> String {
    event.date_created.as_ref().map_or_else(String::new, timestamp)
}

fn print_table(events: &[Event], with_headings: bool, output: Output) -> Result<(), CliError> {
    let mut table = Table::new(["position", "date", "type", "event id", "data"]);
    for event in events {
        table.row([
            shown(event.position.as_ref()),
            date(event),
            event.event_type.clone(),
            event.event_id.clone(),
            payload(&event.data)?,
        ]);
    }
    let skipped = usize::from(!with_headings);
    table.lines().iter().skip(skipped).try_for_each(|line| output.line(line))
}

#[cfg(test)]
mod tests {
    use tidemark_proto::v1::Attribute;

    use super::*;

    fn event() -> Event {
        Event {
            position: Some(Position { commit_position: 3, prepare_position: 7 }),
            event_id: "e\"1".to_owned(),
            event_type: "T".to_owned(),
            data: (&b"{\"b\":1.50,\n\"a\":1e3}"[..]).into(),
            attributes: vec![Attribute { key: "n".to_owned(), value: Some(attribute::Value::Integer(-7)) }],
            write_id: "w".to_owned(),
            date_created: Some(prost_types::Timestamp { seconds: 1_356_998_400, nanos: 5_000_000 }),
            ..Event::default()
        }
    }

    #[test]
    fn a_line_has_position_write_id_and_date_and_keeps_numbers() {
        let expected = r#"{"position":"3/7","event_id":"e\"1","event_type":"T","data":{"b":1.50, "a":1e3},"attributes":{"n":-7},"write_id":"w","date":"2013-01-01T00:00:00.005Z"}"#;
        assert_eq!(ndjson(&event()).unwrap(), expected);
    }

    #[test]
    fn opaque_data_is_shown_as_text() {
        let opaque = Event { data: (&b"\xff\x00x"[..]).into(), ..event() };
        assert!(
            ndjson(&opaque).unwrap().contains(r#""data":"\ufffd"#)
                || ndjson(&opaque).unwrap().contains("\u{fffd}")
        );
    }

    #[test]
    fn consistency_is_a_level_or_a_position() {
        assert_eq!("local".parse(), Ok(Consistency::Local));
        assert_eq!("linearizable".parse(), Ok(Consistency::Linearizable));
        assert!(matches!("1/2".parse(), Ok(Consistency::AtLeast(_))));
        assert!("fresh".parse::<Consistency>().is_err());
    }
}
