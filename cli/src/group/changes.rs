//! `tidemark group change` and `tidemark group skip`.

use std::time::Duration;

use clap::Args;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::{
    text::{
        groups::{at_least, passed},
        retention::removal,
    },
    v1::{ChangeGroupQueryRequest, ChangeGroupRequest, Position, SkipBacklogRequest},
};

use super::{Name, show};
use crate::{
    arguments::{
        position::{PositionText, shown},
        query::QueryText,
        time::parse_duration,
    },
    exit::CliError,
    output::{Output, note, warn},
    retention::{preview_json, report},
};

/// What to change of which group.
#[derive(Args, Debug)]
pub struct ChangeArgs {
    #[command(flatten)]
    name: Name,
    #[command(flatten)]
    settings: Settings,
    /// Goes ahead although the new query drops events of the backlog. Without this flag, the command fails and says how many.
    #[arg(long, requires = "query")]
    yes: bool,
}

/// The settings to change. The others stay.
#[derive(Args, Debug)]
#[group(required = true)]
struct Settings {
    /// The new query, or * for all events. It counts for the events that the group has not passed yet.
    #[arg(long, short, value_name = "QUERY")]
    query: Option<QueryText>,
    /// How long a consumer has to settle an event before it is redelivered.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    ack_timeout: Option<Duration>,
    /// An event is parked after this many failed deliveries.
    #[arg(long, value_name = "DELIVERIES", value_parser = clap::value_parser!(u32).range(1..))]
    max_attempts: Option<u32>,
    /// The delay after the first failed delivery; it doubles after each further failure.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    shortest_backoff: Option<Duration>,
    /// The maximum delay between deliveries.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    longest_backoff: Option<Duration>,
    /// Maximum number of events that are delivered but not settled, or wait for redelivery.
    #[arg(long, value_name = "EVENTS", value_parser = clap::value_parser!(u32).range(1..))]
    max_in_flight: Option<u32>,
}

/// The backlog to give up.
#[derive(Args, Debug)]
pub struct SkipArgs {
    #[command(flatten)]
    name: Name,
    /// Only up to this position, inclusive [default: the newest event].
    #[arg(long, value_name = "COMMIT/PREPARE")]
    to: Option<PositionText>,
    /// Skips the events.
    #[arg(long)]
    yes: bool,
}

pub(super) async fn change(client: &Client, args: ChangeArgs, output: Output) -> Result<(), CliError> {
    let ChangeArgs { name, settings, yes } = args;
    // The query comes first, so that its refusal leaves the settings as they are.
    if let Some(QueryText(query)) = settings.query {
        let request = ChangeGroupQueryRequest {
            boundary: name.boundary.clone(),
            name: name.name.clone(),
            query: Some(query),
            confirm: yes,
        };
        let changed = client.change_group_query(request).await.map_err(|error| name.explain(error))?;
        changed.warning.lines().for_each(note);
        if changed.dropped > 0 {
            note(format!("dropped {} from the backlog", at_least(changed.dropped, changed.is_exact)));
        }
        passed(&name.boundary, &name.name, changed.passed, changed.is_exact).into_iter().for_each(warn);
    }
    let ms = |time: Option<Duration>| time.unwrap_or_default().as_millis() as u64;
    let request = ChangeGroupRequest {
        boundary: name.boundary.clone(),
        name: name.name.clone(),
        ack_timeout_ms: ms(settings.ack_timeout),
        max_attempts: settings.max_attempts.unwrap_or(0),
        shortest_backoff_ms: ms(settings.shortest_backoff),
        longest_backoff_ms: ms(settings.longest_backoff),
        max_in_flight: settings.max_in_flight.unwrap_or(0),
    };
    show(&name.boundary, &client.change_group(request).await.map_err(|error| name.explain(error))?, output)
}

pub(super) async fn skip(client: &Client, args: SkipArgs, output: Output) -> Result<(), CliError> {
    let SkipArgs { name, to, yes } = args;
    let mut request = SkipBacklogRequest {
        boundary: name.boundary.clone(),
        name: name.name.clone(),
        until_position: to.map(Position::from),
        confirm: false,
    };
    let preview = client.skip_backlog(request.clone()).await.map_err(|error| name.explain(error))?;
    if yes {
        // With the position of the preview, a repeated attempt skips no later events.
        (request.until_position, request.confirm) = (preview.until_position, true);
        client.skip_backlog(request).await.map_err(|error| name.explain(error))?;
    }
    let (events, to) = (at_least(preview.skipped, preview.is_exact), shown(preview.until_position.as_ref()));
    let mut json =
        json!({"skipped": preview.skipped, "is_exact": preview.is_exact, "to": to, "is_done": yes});
    if yes {
        return report(
            json,
            &format!("group {} has skipped {events}, up to {to}", name.name),
            preview.removes,
            output,
        );
    }
    let mut text = format!("group {} would skip {events}", name.name);
    if let Some(removes) = &preview.removes {
        json["removes"] = preview_json(removes);
        text += &format!(", and retention could then remove {}", removal(removes));
    }
    output.result(&json, format!("{text}. Nothing was changed: add --to {to} --yes"))
}
