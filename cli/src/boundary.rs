//! `tidemark boundary`: creates, lists, shows, changes and deletes boundaries.

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::json;
use tidemark_client::{Client, Error};
use tidemark_proto::{
    ApiError,
    text::{
        event_types::{mode_name, mode_text},
        quota::used_bytes,
        retention::{conditions, holder, kept, of},
    },
    v1::{Boundary, BoundaryDefinition, BoundaryState, GetBoundaryResponse, Hold, Position, SchemaMode},
};
use tidemark_server::config::most_similar;
use tokio::time::{Instant, sleep};

use crate::{
    access::quota,
    api::Api,
    arguments::{invocation::Invocation, position::shown, time::parse_duration},
    exit::{CliError, advice::valid_name},
    explain::HINT_TIMEOUT,
    output::{Form, Output, Table, counted, duration_ms, grouped, note, waiting},
    retention::{self, ChangeArgs, RetentionArgs},
    transfer::PartsError,
};

const POLL: Duration = Duration::from_millis(50);

/// Manages boundaries: namespaces, each with one ordered log.
#[derive(Subcommand, Debug)]
pub enum BoundaryCommand {
    /// Creates a boundary and waits until it accepts events. Succeeds if it already exists with the same definition.
    Create(CreateArgs),
    /// Changes a boundary's retention, schema mode or description.
    Change(ChangeArgs),
    /// Lists all boundaries.
    List,
    /// Shows one boundary: its size, its retention, and what holds its events.
    Show {
        /// Name of the boundary.
        name: String,
    },
    /// Deletes a boundary with everything in it and waits until its data is removed. This cannot be undone.
    #[command(
        visible_alias = "drop",
        override_usage = "tidemark boundary delete [OPTIONS] --confirm <NAME> <NAME>"
    )]
    Delete(DeleteArgs),
    /// Shows or sets a boundary's quota. The leader refuses appends beyond it; clients retry those that exceed a rate.
    Quota(quota::QuotaArgs),
    /// Provisions a failed boundary again and waits until it accepts events.
    Retry {
        /// Name of the boundary.
        name: String,
        /// How long to wait until the boundary accepts events.
        #[arg(long, default_value_t = 30, value_name = "SECONDS")]
        wait: u64,
    },
}

/// What to delete.
#[derive(Args, Debug)]
pub struct DeleteArgs {
    /// Name of the boundary.
    name: String,
    /// The name again, to prevent deleting by mistake. Without it, the command only says how many events would go.
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    /// How long to wait until the data is removed; 0 does not wait.
    #[arg(long, default_value_t = 600, value_name = "SECONDS")]
    wait: u64,
}

/// The definition of a new boundary.
#[derive(Args, Debug)]
pub struct CreateArgs {
    /// The name: at most 63 letters, digits and underscores, not starting with a digit.
    name: String,
    /// A description of the boundary.
    #[arg(long, default_value = "")]
    description: String,
    /// Width of the time buckets of positions; cannot be changed later.
    #[arg(long, default_value_t = 1, value_name = "MILLISECONDS")]
    time_bucket_ms: u64,
    /// How long idempotency keys are kept, for example 12h or 30m.
    #[arg(long, default_value = "24h", value_name = "DURATION", value_parser = parse_duration)]
    idempotency_retention: Duration,
    #[command(flatten)]
    retention: RetentionArgs,
    /// How long to wait until the boundary accepts events.
    #[arg(long, default_value_t = 30, value_name = "SECONDS")]
    wait: u64,
}

/// Runs the command.
pub async fn run(api: &Client, command: BoundaryCommand, output: Output) -> Result<(), CliError> {
    match command {
        BoundaryCommand::Create(args) => create(api, args, output).await,
        BoundaryCommand::List => list(api, output).await,
        BoundaryCommand::Show { name } => {
            let found = api.get_boundary(&name).await?;
            show(&found, &retention::holds(api, &found.boundary.clone().unwrap_or_default()).await?, output)
        }
        BoundaryCommand::Change(args) => retention::change(api, args, output).await,
        BoundaryCommand::Delete(args) => delete(api, &args, output).await,
        BoundaryCommand::Quota(args) => quota::run(api, args, output).await,
        BoundaryCommand::Retry { name, wait } => {
            let boundary = api.retry_boundary(&name).await?;
            told(&until_active(api, boundary, Duration::from_secs(wait)).await?, output)
        }
    }
}

fn show(found: &GetBoundaryResponse, holds: &[Hold], output: Output) -> Result<(), CliError> {
    let boundary = found.boundary.clone().unwrap_or_default();
    let held = found.statistics.unwrap_or_default();
    if output.form() == Form::Json {
        let mut json = as_json(&boundary);
        json["events"] = held.events.into();
        json["bytes"] = held.bytes.into();
        json["first_position"] = json!(held.first_position.map(|position| shown(Some(&position))));
        json["last_position"] = json!(held.last_position.map(|position| shown(Some(&position))));
        json["groups"] = held.groups.into();
        json["holds"] = holds.iter().map(retention::hold_json).collect();
        if let Some(limits) = &boundary.quota {
            json["quota"] = quota::as_json(limits);
            json["quota_bytes"] = used_bytes(&held).into();
        }
        return output.json(&json);
    }
    let definition = boundary.definition.clone().unwrap_or_default();
    let position =
        |position: Option<Position>| position.map_or_else(|| "-".to_owned(), |at| shown(Some(&at)));
    let mut table = Table::new(["boundary", ""]);
    let mut row = |name: &str, value: String| table.row([name.to_owned(), value]);
    row("name", definition.name);
    row("state", state_name(boundary.state()).to_owned());
    if !boundary.failure.is_empty() {
        row("failure", boundary.failure.clone());
    }
    if !definition.description.is_empty() {
        row("description", definition.description);
    }
    row("events", grouped(held.events));
    row("bytes", grouped(held.bytes));
    row("first position", position(held.first_position));
    row("last position", position(held.last_position));
    row("keeps events", kept(&boundary));
    if let Some(text) = conditions(&boundary) {
        row("conditions", text.to_owned());
    }
    if boundary.removed_to.is_some() {
        row("removed up to", position(boundary.removed_to));
    }
    for hold in holds {
        row("held after", format!("{} by {}", position(hold.position), holder(hold)));
    }
    if let Some((what, _)) = retention::problem(&boundary, holds) {
        row("warning", what);
    }
    if boundary.schema_mode() != SchemaMode::Off {
        row("schemas", mode_text(boundary.schema_mode()));
    }
    row("bucket", format!("{} ms", definition.time_bucket_ms));
    row("idempotency", duration_ms(retention_ms(definition.idempotency_retention_ms)));
    if let Some(limits) = &boundary.quota {
        row("quota", quota::shown(limits));
        if limits.stored_bytes > 0 {
            row("quota used", crate::output::bytes(used_bytes(&held)));
        }
    }
    row("incarnation", boundary.incarnation.to_string());
    table.print(&output)
}

async fn delete(api: &dyn Api, args: &DeleteArgs, output: Output) -> Result<(), CliError> {
    let found = api.get_boundary(&args.name).await.map(|found| found.statistics.unwrap_or_default().events);
    if args.confirm.as_ref() != Some(&args.name) {
        let usage = CliError::Usage("--confirm must repeat the name of the boundary; nothing was deleted");
        return Err(match found {
            Ok(events) => {
                usage.advise(format!("with it, {} would be removed for good", counted(events, "event")))
            }
            Err(_) => usage,
        });
    }
    let events = found?;
    api.delete_boundary(&args.name).await?;
    let give_up = Instant::now() + Duration::from_secs(args.wait);
    let progress = waiting("removing the data");
    let mut removed = false;
    while Instant::now() < give_up {
        match api.get_boundary(&args.name).await {
            Err(Error::Api(ApiError::BoundaryUnknown { .. })) => {
                removed = true;
                break;
            }
            Ok(_) => sleep(POLL).await,
            Err(error) => return Err(error.into()),
        }
    }
    progress.finish_and_clear();
    if !removed && args.wait > 0 {
        return Err(CliError::TimedOut { what: "the removal of the data", seconds: args.wait });
    }
    let state = if removed { "and its data are gone" } else { "is deleted; its data is being removed" };
    output.result(
        &json!({ "name": args.name, "removed": removed, "events": events }),
        format!("boundary {} {state} ({})", args.name, counted(events, "event")),
    )
}

fn told(boundary: &Boundary, output: Output) -> Result<(), CliError> {
    let mut text = format!("boundary {} is {}", name(boundary), state_name(boundary.state()));
    if of(boundary).is_some() {
        text += &format!("; events are kept: {}", kept(boundary));
    }
    output.result(&as_json(boundary), text)
}

async fn create(api: &dyn Api, args: CreateArgs, output: Output) -> Result<(), CliError> {
    let valid = valid_name(&args.name);
    let advice = (valid != args.name).then(|| format!("try: tidemark boundary create {valid}"));
    let definition = BoundaryDefinition {
        name: args.name,
        description: args.description,
        time_bucket_ms: args.time_bucket_ms,
        idempotency_retention_ms: args.idempotency_retention.as_millis() as u64,
        retention: args.retention.to_message(),
        ..BoundaryDefinition::default()
    };
    match (create_and_wait(api, definition, Duration::from_secs(args.wait)).await, advice) {
        (Err(error @ CliError::Client(Error::Api(ApiError::InvalidRequest { .. }))), Some(advice)) => {
            Err(error.advise(advice))
        }
        (created, _) => told(&created?, output),
    }
}

/// Creates a boundary and waits until it is active.
///
/// # Errors
/// The server refuses it, cannot provision it, or does not in time.
pub async fn create_and_wait(
    api: &dyn Api,
    definition: BoundaryDefinition,
    wait: Duration,
) -> Result<Boundary, CliError> {
    let boundary = api.create_boundary(definition).await?;
    until_active(api, boundary, wait).await
}

async fn until_active(api: &dyn Api, mut boundary: Boundary, wait: Duration) -> Result<Boundary, CliError> {
    let wanted = name(&boundary).to_owned();
    let give_up = Instant::now() + wait;
    loop {
        match boundary.state() {
            BoundaryState::Active => return Ok(boundary),
            BoundaryState::Failed => {
                let failed = ApiError::BoundaryFailed { boundary: wanted, failure: boundary.failure };
                return Err(CliError::Client(failed.into()));
            }
            BoundaryState::Provisioning
            | BoundaryState::Importing
            | BoundaryState::Inactive
            | BoundaryState::Unspecified => {}
        }
        if Instant::now() >= give_up {
            return Err(CliError::TimedOut {
                what: "the activation of the boundary",
                seconds: wait.as_secs(),
            });
        }
        sleep(POLL).await;
        boundary = api.get_boundary(&wanted).await?.boundary.unwrap_or(boundary);
    }
}

async fn list(api: &dyn Api, output: Output) -> Result<(), CliError> {
    let boundaries = api.list_boundaries().await?;
    if output.form() == Form::Json {
        return output.json(&boundaries.iter().map(as_json).collect::<Vec<_>>());
    }
    let mut table = Table::new(["name", "state", "bucket ms", "idempotency", "description"]).numeric([2]);
    for boundary in &boundaries {
        let definition = boundary.definition.clone().unwrap_or_default();
        table.row([
            definition.name,
            state_name(boundary.state()).to_owned(),
            definition.time_bucket_ms.max(1).to_string(),
            duration_ms(retention_ms(definition.idempotency_retention_ms)),
            if boundary.failure.is_empty() { definition.description } else { boundary.failure.clone() },
        ]);
    }
    if boundaries.is_empty() {
        note("no boundaries: tidemark boundary create NAME");
        return Ok(());
    }
    table.print(&output)
}

/// 0 on the wire means a day.
fn retention_ms(on_wire: u64) -> u64 {
    if on_wire == 0 { 86_400_000 } else { on_wire }
}

/// Its name.
pub fn name(boundary: &Boundary) -> &str {
    boundary.definition.as_ref().map_or("", |definition| definition.name.as_str())
}

fn state_name(state: BoundaryState) -> &'static str {
    match state {
        BoundaryState::Unspecified => "unknown",
        BoundaryState::Provisioning => "provisioning",
        BoundaryState::Importing => "importing",
        BoundaryState::Active => "active",
        BoundaryState::Failed => "failed",
        BoundaryState::Inactive => "inactive",
    }
}

/// A boundary as `--json` prints it.
pub fn as_json(boundary: &Boundary) -> serde_json::Value {
    let definition = boundary.definition.clone().unwrap_or_default();
    json!({
        "name": definition.name,
        "description": definition.description,
        "state": state_name(boundary.state()),
        "time_bucket_ms": definition.time_bucket_ms.max(1),
        "idempotency_retention_ms": retention_ms(definition.idempotency_retention_ms),
        "incarnation": boundary.incarnation,
        "failure": boundary.failure,
        "retention": retention::as_json(boundary),
        "schemas": mode_name(boundary.schema_mode()),
    })
}

/// Names the boundary that an unknown one may be a misspelling of, among those that the caller may see.
pub async fn with_nearest_name(error: CliError, invocation: &Invocation) -> CliError {
    let boundary = match (&error, error.of_api()) {
        (_, Some(ApiError::BoundaryUnknown { boundary })) => boundary,
        // `restore` has the same error about its file.
        (CliError::Export { boundary, source }, _)
            if invocation.path == "export"
                && matches!(source.downcast_ref(), Some(PartsError::NoBoundary(_))) =>
        {
            boundary
        }
        _ => return error,
    };
    let nearest = async {
        let all = invocation.connection()?.client().await.ok()?.list_boundaries().await.ok()?;
        let names: Vec<_> = all.into_iter().filter_map(|known| Some(known.definition?.name)).collect();
        let in_other_case = names.iter().find(|name| name.eq_ignore_ascii_case(boundary)).cloned();
        in_other_case.or_else(|| most_similar(boundary, names.into_iter())).filter(|name| name != boundary)
    };
    let Ok(Some(nearest)) = tokio::time::timeout(HINT_TIMEOUT, nearest).await else { return error };
    CliError::Refused(format!(
        "boundary {boundary:?} does not exist; did you mean {nearest}? Otherwise run: tidemark boundary create {}",
        valid_name(boundary)
    ))
}
