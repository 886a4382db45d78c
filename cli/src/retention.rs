//! The retention of boundaries: its flags, `tidemark boundary change`, and its problems.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{ArgGroup, Args};
use serde_json::{Value, json};
use tidemark_client::{ApiError, Client, Error};
use tidemark_proto::{
    text::{figures::duration_in_words, retention},
    v1::{Boundary, BoundaryState, ChangeBoundaryRequest, Hold, Retention, RetentionPreview, SchemaMode},
};

use crate::{
    access::quota::size,
    arguments::{
        position::shown,
        time::{DurationError, moment, parse_duration},
    },
    boundary, event_type,
    exit::CliError,
    output::Output,
};

/// Which events a boundary keeps.
#[derive(Args, Debug)]
pub struct RetentionArgs {
    /// Removes events that are older than this, for example 30d; m is minutes. 0 means no limit.
    #[arg(long, value_name = "DURATION", value_parser = age_ms)]
    keep: Option<u64>,
    /// Removes the oldest events while there are more than this. 0 means no limit.
    #[arg(long, value_name = "EVENTS")]
    keep_events: Option<u64>,
    /// Removes the oldest events while they take more than this, for example 50GiB. 0 means no limit.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    keep_bytes: Option<u64>,
    /// Removes the events that all consumer groups have settled. Implies --partial-history.
    #[arg(long)]
    until_settled: bool,
    /// Allows conditions although they see only the remaining events. This cannot be undone.
    #[arg(long)]
    partial_history: bool,
}

fn age_ms(text: &str) -> Result<u64, DurationError> {
    if text == "0" { Ok(0) } else { parse_duration(text).map(|age| age.as_millis() as u64) }
}

impl RetentionArgs {
    /// The retention of a new boundary.
    pub fn to_message(&self) -> Option<Retention> {
        let [max_age_ms, max_events, max_bytes] =
            [self.keep, self.keep_events, self.keep_bytes].map(|limit| limit.filter(|limit| *limit > 0));
        let Self { until_settled, partial_history, .. } = *self;
        Some(Retention { max_age_ms, max_events, max_bytes, until_settled, partial_history, paused: false })
            .filter(|kept| *kept != Retention::default())
    }
}

/// For commands that end a hold.
#[derive(Args, Debug)]
pub struct Loss {
    /// Goes ahead although retention then removes undelivered events. Without this flag, the command fails and says how many.
    #[arg(long)]
    pub yes: bool,
}

const LIMITS: [&str; 4] = ["keep", "keep_events", "keep_bytes", "until_settled"];
const OTHER_CHANGES: [&str; 6] =
    ["partial_history", "keep_all", "pause", "resume", "description", "idempotency_retention"];

/// What to change. Everything else stays.
#[derive(Args, Debug)]
#[command(group(ArgGroup::new("change").args(LIMITS).args(OTHER_CHANGES).arg("schemas").required(true).multiple(true)))]
pub struct ChangeArgs {
    /// Name of the boundary.
    name: String,
    #[command(flatten)]
    retention: RetentionArgs,
    /// Lifts all limits, and --until-settled.
    #[arg(long, conflicts_with_all = LIMITS)]
    keep_all: bool,
    /// Removes nothing until --resume.
    #[arg(long, conflicts_with = "resume")]
    pause: bool,
    /// Ends a pause. All events beyond the limits are then removed; those beyond --keep only with --yes.
    #[arg(long)]
    resume: bool,
    /// A new description.
    #[arg(long)]
    description: Option<String>,
    /// How long the idempotency keys of later appends are kept, for example 12h.
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    idempotency_retention: Option<Duration>,
    /// What the schemas do: report counts the events that fit none, enforce refuses them, and strict also refuses undeclared types
    /// and misspelt conditions. It takes a command of its own.
    #[arg(long, value_name = "MODE", value_parser = event_type::mode_parser(), conflicts_with_all = LIMITS, conflicts_with_all = OTHER_CHANGES)]
    schemas: Option<SchemaMode>,
    /// Applies a tighter retention, or resumes one that removes old events. Without this flag, the command only reports what would
    /// be removed.
    #[arg(long)]
    yes: bool,
}

/// Runs `tidemark boundary change`.
pub async fn change(client: &Client, args: ChangeArgs, output: Output) -> Result<(), CliError> {
    if let Some(mode) = args.schemas {
        return event_type::set_mode(client, &args.name, mode, output).await;
    }
    let (limits, lifted) = (&args.retention, args.keep_all.then_some(0));
    let request = ChangeBoundaryRequest {
        name: args.name.clone(),
        description: args.description,
        idempotency_retention_ms: args.idempotency_retention.map(|time| time.as_millis() as u64),
        max_age_ms: limits.keep.or(lifted),
        max_events: limits.keep_events.or(lifted),
        max_bytes: limits.keep_bytes.or(lifted),
        until_settled: (limits.until_settled || args.keep_all).then_some(limits.until_settled),
        partial_history: limits.partial_history,
        paused: (args.pause || args.resume).then_some(args.pause),
        confirm: args.yes,
    };
    let answer = client.change_boundary(request).await?;
    let boundary = answer.boundary.unwrap_or_default();
    let mut json = boundary::as_json(&boundary);
    json["applied"] = answer.preview.is_none().into();
    json["preview"] = json!(answer.preview.as_ref().map(preview_json));
    let Some(preview) = answer.preview else {
        let mut text =
            format!("boundary {} is changed; events are kept: {}", args.name, retention::kept(&boundary));
        if let Some(time) = args.idempotency_retention {
            text += &format!("; idempotency keys for {}", duration_in_words(time.as_millis() as u64));
        }
        return report(json, &text, answer.removes, output);
    };
    output.result(&json, dry_run(&preview, answer.wanted))?;
    // A script that resumes must not take a preview for its success.
    if args.resume {
        Err(CliError::Refused(format!("retention of {} was not resumed", args.name)))
    } else {
        Ok(())
    }
}

fn dry_run(preview: &RetentionPreview, wanted: Option<Retention>) -> String {
    let mut lines = vec![format!(
        "nothing was changed. With --yes, {} would be removed now, or once nothing holds them",
        retention::removal(preview)
    )];
    if let Some(wanted) = wanted {
        lines.push(format!("events would be kept: {}", retention::limits(wanted)));
        if wanted.max_age_ms.is_some() {
            lines
                .push(format!("ages count by the cluster's clock, which shows {}", moment(preview.clock_ms)));
        }
    }
    if preview.has_conditions {
        let text = "the boundary has conditions, which will see only the remaining events: a removed value becomes free again";
        lines.push(text.to_owned());
    }
    lines.join("\n")
}

/// Prints the result of a command, and the events that it lets retention remove.
pub fn report(
    mut json: Value,
    text: &str,
    removes: Option<RetentionPreview>,
    output: Output,
) -> Result<(), CliError> {
    let Some(removes) = removes else { return output.result(&json, text) };
    json["removes"] = preview_json(&removes);
    output.result(&json, format!("{text}; retention may now remove {}", retention::removal(&removes)))
}

pub(crate) fn preview_json(preview: &RetentionPreview) -> Value {
    let RetentionPreview { events, bytes, is_exact, undelivered, scheduled, has_conditions, clock_ms } =
        preview;
    json!({
        "events": events, "bytes": bytes, "is_exact": is_exact, "undelivered": undelivered,
        "scheduled": scheduled, "has_conditions": has_conditions, "clock_ms": clock_ms,
    })
}

/// The holds of a boundary that removes events, if the caller may see them.
pub async fn holds(client: &Client, boundary: &Boundary) -> Result<Vec<Hold>, Error> {
    if retention::of(boundary).is_none() || boundary.state() != BoundaryState::Active {
        return Ok(Vec::new());
    }
    match client.list_holds(boundary::name(boundary)).await {
        Err(Error::Api(ApiError::PermissionDenied { .. })) => Ok(Vec::new()),
        holds => holds,
    }
}

/// What is wrong with the retention of a boundary now, and the next command.
pub fn problem(boundary: &Boundary, holds: &[Hold]) -> Option<(String, String)> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    retention::problem(boundary, holds.first(), now.as_millis() as u64)
}

/// The pauses and long holds of all boundaries that the caller may see.
pub async fn problems(client: &Client) -> Result<Vec<String>, Error> {
    let mut problems = Vec::new();
    for boundary in client.list_boundaries().await?.iter().filter(|boundary| problem(boundary, &[]).is_some())
    {
        problems.extend(
            problem(boundary, &holds(client, boundary).await?).map(|(what, next)| format!("{what}: {next}")),
        );
    }
    Ok(problems)
}

/// Limits, pause and cut of a boundary.
pub fn as_json(boundary: &Boundary) -> Value {
    let kept = boundary.definition.as_ref().and_then(|definition| definition.retention).unwrap_or_default();
    json!({
        "max_age_ms": kept.max_age_ms,
        "max_events": kept.max_events,
        "max_bytes": kept.max_bytes,
        "until_settled": kept.until_settled,
        "partial_history": kept.partial_history || kept.until_settled,
        "paused": kept.paused,
        "removed_to": boundary.removed_to.map(|cut| shown(Some(&cut))),
    })
}

/// One hold.
pub fn hold_json(hold: &Hold) -> Value {
    let kind = hold.kind().as_str_name().trim_start_matches("HOLD_KIND_").to_lowercase();
    json!({"kind": kind, "name": hold.name, "position": shown(hold.position.as_ref())})
}
