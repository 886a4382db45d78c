//! `tidemark subscription`: lists subscriptions, and deletes or rewinds stored positions.

use clap::Subcommand;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::text::{health, times::timestamp};
use tidemark_proto::v1::{
    DeletePositionRequest, ListSubscriptionsResponse, RewindPositionRequest, Subscription,
    delete_position_request::Owner,
};

use crate::{
    arguments::{position::shown, query::query_text, rewind::RewindTarget},
    exit::CliError,
    output::{Form, Output, Table, Tone, duration_ms, grouped, note, or_dash, up_to},
    retention::{Loss, report},
};

/// Shows running subscriptions, and manages checkpoints.
#[derive(Subcommand, Debug)]
pub enum SubscriptionCommand {
    /// Lists the subscriptions on all nodes, with their lag and the position stored for each name.
    List {
        /// Only the subscriptions of this boundary.
        #[arg(long, short)]
        boundary: Option<String>,
    },
    /// Deletes a checkpoint, which releases the events that it holds. A connected subscriber stores it again.
    Delete {
        /// The boundary.
        #[arg(long, short)]
        boundary: String,
        /// Name of the subscriber.
        #[arg(required_unless_present = "relay")]
        name: Option<String>,
        /// Deletes the checkpoint of the boundary's NATS relay instead.
        #[arg(long, conflicts_with = "name")]
        relay: bool,
        #[command(flatten)]
        loss: Loss,
    },
    /// Moves a checkpoint back. Stop the subscriber first.
    Rewind {
        /// The boundary.
        #[arg(long, short)]
        boundary: String,
        /// Name of the subscriber.
        name: String,
        #[command(flatten)]
        target: RewindTarget,
    },
}

/// Runs the command.
///
/// # Errors
/// The server refuses it or cannot be reached.
pub async fn run(client: &Client, command: SubscriptionCommand, output: Output) -> Result<(), CliError> {
    match command {
        SubscriptionCommand::List { boundary } => {
            list(&client.list_subscriptions(boundary.unwrap_or_default()).await?, output)
        }
        SubscriptionCommand::Delete { boundary, name, relay, loss } => {
            let owner = Some(name.map_or(Owner::Relay(relay), Owner::SubscriberName));
            delete(client, DeletePositionRequest { boundary, owner, confirm: loss.yes }, output).await
        }
        SubscriptionCommand::Rewind { boundary, name, target } => {
            let (after_position, since) = target.fields();
            let request =
                RewindPositionRequest { boundary, subscriber_name: name.clone(), after_position, since };
            let position = shown(Some(&client.rewind_position(request).await?));
            output.result(
                &json!({"subscriber_name": name, "committed_position": position}),
                format!("subscriber {name} resumes after {position}"),
            )
        }
    }
}

/// Deletes a stored position.
pub async fn delete(client: &Client, request: DeletePositionRequest, output: Output) -> Result<(), CliError> {
    let deleted = client.delete_position_reporting(request).await?;
    report(json!({"deleted": true}), "the checkpoint is deleted", deleted.removes, output)
}

fn list(found: &ListSubscriptionsResponse, output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        let unanswered = found.unanswered.iter();
        return output.json(&json!({
            "subscriptions": found.subscriptions.iter().map(as_json).collect::<Vec<_>>(),
            "unanswered": unanswered
                .map(|node| json!({"node_id": node.node_id, "problem": node.problem}))
                .collect::<Vec<_>>(),
        }));
    }
    if found.subscriptions.is_empty() {
        note("there is no subscriber and no checkpoint");
    } else {
        table(&found.subscriptions).print(&output)?;
    }
    for problem in found.subscriptions.iter().filter_map(health::subscriber_failure) {
        output.line_in(Tone::Warning, &problem.what)?;
        output.line(format!("  {}", problem.next))?;
    }
    found.unanswered.iter().try_for_each(|node| {
        let text = format!(
            "node {} did not respond, so its subscriptions are not shown: {}",
            node.node_id, node.problem
        );
        output.line_in(Tone::Warning, &text)
    })
}

fn table(subscriptions: &[Subscription]) -> Table {
    let headings =
        ["boundary", "name", "node", "query", "position", "behind", "for", "committed", "events sent"];
    let mut table = Table::new(headings).numeric([2, 5, 6, 8]);
    for one in subscriptions {
        let lagging = one.lag_events > 0;
        table.row([
            one.boundary.clone(),
            or_dash(one.subscriber_name.clone()),
            if one.node_id == 0 { "-".to_owned() } else { one.node_id.to_string() },
            or_dash(one.query.as_ref().map(query_text).unwrap_or_default()),
            or_dash(shown(one.position.as_ref())),
            format!("{}{}", up_to(one.lag_events, one.lag_is_exact), grouped(one.lag_events)),
            if lagging { duration_ms(one.lag_ms) } else { "-".to_owned() },
            or_dash(shown(one.committed_position.as_ref())),
            grouped(one.events_sent),
        ]);
    }
    table
}

fn as_json(one: &Subscription) -> serde_json::Value {
    let position = |position: Option<&_>| position.map(|position| shown(Some(position)));
    json!({
        "boundary": one.boundary,
        "subscriber_name": one.subscriber_name,
        "node_id": one.node_id,
        "epoch": one.epoch,
        "query": one.query.as_ref().map(query_text),
        "position": position(one.position.as_ref()),
        "committed_position": position(one.committed_position.as_ref()),
        "lag_events": one.lag_events,
        "lag_ms": one.lag_ms,
        "lag_is_exact": one.lag_is_exact,
        "events_sent": one.events_sent,
        "failure": one.failure.as_ref().map(|failure| json!({
            "message": failure.message,
            "position": position(failure.position.as_ref()),
            "failed_at": failure.failed_at.as_ref().map(timestamp),
        })),
    })
}
