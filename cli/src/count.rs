//! `tidemark count`: prints the number of events that match.

use clap::Args;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::v1::CountEventsRequest;

use crate::{
    arguments::{consistency::Consistency, position::shown, query::QueryArgs, time_span::TimeSpan},
    exit::CliError,
    explain::{note_slip, note_unseen},
    output::{Form, Output, waiting},
};

/// Prints the number of events that match
///
/// With --json it also prints the head: the position up to which it counted, for --expect 'after POSITION: QUERY'.
#[derive(Args, Debug)]
pub struct CountArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    #[command(flatten)]
    query: QueryArgs,
    #[command(flatten)]
    times: TimeSpan,
    /// Read consistency: linearizable (includes every acknowledged append), local (the node's current state), or a
    /// position that the node must have reached.
    #[arg(long, default_value = "linearizable", value_name = "LEVEL")]
    consistency: Consistency,
}

/// Runs the command.
pub async fn run(client: &Client, mut args: CountArgs, output: Output) -> Result<(), CliError> {
    args.times.meet_cut(client, &args.boundary, args.consistency).await?;
    let query = args.times.narrow(args.query.take())?;
    let request = CountEventsRequest {
        boundary: args.boundary.clone(),
        query: query.clone(),
        consistency: Some(args.consistency.into()),
        ..Default::default()
    };
    let bar = waiting("counting");
    let counted = client.count_events(request).await;
    bar.finish_and_clear();
    let counted = counted?;
    if counted.count == 0 {
        note_unseen(client, &args.boundary, &query, args.consistency).await;
    } else {
        note_slip(client, &args.boundary, query.as_ref()).await;
    }
    match output.form() {
        Form::Json => {
            output.json(&json!({"count": counted.count, "head": shown(counted.head_position.as_ref())}))
        }
        Form::Human => output.line(counted.count.to_string()),
    }
}
