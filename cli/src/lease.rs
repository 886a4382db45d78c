//! `tidemark lease`: lists leases and their holders.

use clap::Subcommand;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::v1::{Lease, LeaseKind, RelayMode, RelayState, RelayStatus};

use crate::{
    arguments::position::shown,
    exit::CliError,
    output::{Form, Output, Table, duration_ms, grouped, note, or_dash, up_to},
};

/// Shows leases: each lets one node at a time run a duty.
#[derive(Subcommand, Debug)]
pub enum LeaseCommand {
    /// Lists every lease with its purpose, holder and remaining time.
    List,
}

/// Runs the command.
///
/// # Errors
/// The server refuses it or cannot be reached.
pub async fn run(client: &Client, command: &LeaseCommand, output: Output) -> Result<(), CliError> {
    match command {
        LeaseCommand::List => list(&client.list_leases().await?, output),
    }
}

fn list(leases: &[Lease], output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        return output.json(&leases.iter().map(as_json).collect::<Vec<_>>());
    }
    if leases.is_empty() {
        note("no leases: no node has a duty at the moment");
        return Ok(());
    }
    let mut table = Table::new(["kind", "boundary", "name", "node", "epoch", "expires in", "held for"])
        .numeric([3, 4, 5, 6]);
    for lease in leases {
        table.row([
            kind(lease).to_owned(),
            or_dash(lease.boundary.clone()),
            or_dash(lease.name.clone()),
            lease.node_id.to_string(),
            lease.epoch.to_string(),
            duration_ms(lease.remaining_ms),
            duration_ms(lease.held_ms),
        ]);
    }
    table.print(&output)?;
    let relays: Vec<_> = leases.iter().filter_map(|lease| lease.relay.as_ref()).collect();
    if relays.is_empty() {
        return Ok(());
    }
    let mut table =
        Table::new(["relay", "mode", "state", "published up to", "behind", "for", "messages", "problem"])
            .numeric([4, 5, 6]);
    for relay in relays {
        table.row([
            relay.boundary.clone(),
            mode(relay).to_owned(),
            state(relay).to_owned(),
            or_dash(shown(relay.position.as_ref())),
            format!("{}{}", up_to(relay.lag_events, relay.lag_is_exact), grouped(relay.lag_events)),
            if relay.lag_events > 0 { duration_ms(relay.lag_ms) } else { "-".to_owned() },
            grouped(relay.published),
            or_dash(relay.last_error.clone()),
        ]);
    }
    output.line("")?;
    table.print(&output)
}

fn mode(relay: &RelayStatus) -> &'static str {
    match relay.mode() {
        RelayMode::Unspecified => "unknown",
        RelayMode::Hint => "hint",
        RelayMode::Event => "event",
    }
}

fn state(relay: &RelayStatus) -> &'static str {
    match relay.state() {
        RelayState::Unspecified => "unknown",
        RelayState::Connecting => "connecting",
        RelayState::Running => "running",
        RelayState::Retrying => "retrying",
        RelayState::Stopped => "stopped",
    }
}

fn kind(lease: &Lease) -> &'static str {
    match lease.kind() {
        LeaseKind::Unspecified => "unknown",
        LeaseKind::Duty => "duty",
        LeaseKind::Relay => "relay",
        LeaseKind::Subscriber => "subscriber",
    }
}

fn as_json(lease: &Lease) -> serde_json::Value {
    json!({
        "kind": kind(lease),
        "boundary": lease.boundary,
        "incarnation": lease.incarnation,
        "name": lease.name,
        "node_id": lease.node_id,
        "epoch": lease.epoch,
        "duration_ms": lease.duration_ms,
        "remaining_ms": lease.remaining_ms,
        "held_ms": lease.held_ms,
        "relay": lease.relay.as_ref().map(|relay| json!({
            "mode": mode(relay),
            "state": state(relay),
            "position": relay.position.as_ref().map(|position| shown(Some(position))),
            "lag_events": relay.lag_events,
            "lag_ms": relay.lag_ms,
            "lag_is_exact": relay.lag_is_exact,
            "published": relay.published,
            "last_error": relay.last_error,
        })),
    })
}
