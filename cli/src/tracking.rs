//! `tidemark tracking`: shows how far an external log has been imported.

use clap::Args;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::v1::{DeletePositionRequest, GetTrackingRequest, delete_position_request::Owner};

use crate::{
    exit::CliError,
    output::{Form, Output},
    subscription,
};

/// Shows how far an external source has been imported into a boundary
#[derive(Args, Debug)]
pub struct TrackingArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// Name of the source, as given in the tracking of its appends.
    source: String,
    /// Deletes the position. The boundary then accepts events of this source again that it already has.
    #[arg(long)]
    delete: bool,
}

/// Runs the command.
pub async fn run(client: &Client, args: TrackingArgs, output: Output) -> Result<(), CliError> {
    if args.delete {
        let request = DeletePositionRequest {
            boundary: args.boundary,
            owner: Some(Owner::Source(args.source)),
            confirm: false,
        };
        return subscription::delete(client, request, output).await;
    }
    let request =
        GetTrackingRequest { boundary: args.boundary, source: args.source.clone(), consistency: None };
    let position = client.get_tracking(request).await?.tracking.map(|tracking| tracking.position);
    match (output.form(), position) {
        (Form::Json, _) => output.json(&json!({"source": args.source, "position": position})),
        (Form::Human, Some(position)) => output.line(position.to_string()),
        (Form::Human, None) => output.line(format!("nothing of {} was taken over", args.source)),
    }
}
