//! `tidemark context`: shows the facts that a save depended on.

use clap::Args;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::{
    query_text::expected_text,
    v1::{GetWriteContextRequest, Observation},
};

use crate::{
    arguments::query::{expectation_text, query_text},
    exit::CliError,
    output::{Form, Output, note},
};

/// Shows the conditions of an append, in the format of append --expect
#[derive(Args, Debug)]
pub struct ContextArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// The write id of the append; `tidemark read` prints it with each event.
    write_id: String,
}

/// Runs the command.
pub async fn run(client: &Client, args: ContextArgs, output: Output) -> Result<(), CliError> {
    let request = GetWriteContextRequest {
        boundary: args.boundary,
        write_id: args.write_id,
        consistency: None,
        ..Default::default()
    };
    let context = client.get_write_context(request).await?;
    if !context.erased_fields.is_empty() {
        note(format!(
            "an erasure has replaced the comparisons of {} by exists",
            context.erased_fields.join(", ")
        ));
    }
    if output.form() == Form::Json {
        let observation = |observation: &Observation| {
            json!({
                "query": observation.query.as_ref().map(query_text),
                "position": expected_text(observation),
            })
        };
        return output.json(&context.observations.iter().map(observation).collect::<Vec<_>>());
    }
    if context.observations.is_empty() {
        return output.line("the append was unconditional");
    }
    context.observations.iter().try_for_each(|observation| output.line(expectation_text(observation)))
}
