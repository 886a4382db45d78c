//! `tidemark explain`: shows how a node answers a query.

use clap::Args;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::v1::ExplainQueryRequest;

use crate::{
    arguments::query::{self, QueryText, criterion_text, observed_text},
    exit::CliError,
    index::create_command,
    output::{Form, Output, Table, Tone, grouped},
};

/// Shows which indexes a query uses, what it costs, and what to index
///
/// Runs the search for the latest match on one node, as a consistency check does.
#[derive(Args, Debug)]
pub struct ExplainArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    #[arg(value_name = "QUERY", help = format!("For example {:?}", query::EXAMPLE))]
    query: QueryText,
}

/// Runs the command.
pub async fn run(client: &Client, args: ExplainArgs, output: Output) -> Result<(), CliError> {
    let QueryText(query) = args.query;
    let request = ExplainQueryRequest {
        boundary: args.boundary.clone(),
        query: Some(query),
        consistency: None,
        ..Default::default()
    };
    let plan = client.explain_query(request).await?;
    let latest = observed_text(plan.latest_position.as_ref());
    if output.form() == Form::Json {
        let criterion = |plan: &tidemark_proto::v1::CriterionPlan| {
            json!({
                "criterion": plan.criterion.as_ref().map(criterion_text),
                "indexes": plan.indexes,
                "description": plan.description,
            })
        };
        return output.json(&json!({
            "plans": plan.plans.iter().map(criterion).collect::<Vec<_>>(),
            "keys_examined": plan.keys_examined,
            "budget_exceeded": plan.budget_exceeded,
            "latest": latest,
            "advised_fields": plan.advised_fields,
        }));
    }
    let mut table = Table::new(["criterion", "indexes", "how"]);
    for plan in &plan.plans {
        table.row([
            plan.criterion.as_ref().map(criterion_text).unwrap_or_default(),
            if plan.indexes.is_empty() { "none".to_owned() } else { plan.indexes.join(", ") },
            plan.description.clone(),
        ]);
    }
    table.print(&output)?;
    let keys = grouped(plan.keys_examined);
    if plan.budget_exceeded {
        let text = format!("the search ended at the scan budget, after {keys} keys");
        output.line(output.paint(Tone::Bad, &text))?;
    } else {
        output.line(format!("latest match: {latest}, after {keys} keys"))?;
    }
    if !plan.advised_fields.is_empty() {
        let text =
            format!("it would be faster with: {}", create_command(&args.boundary, &plan.advised_fields));
        output.line(output.paint(Tone::Warning, &text))?;
    }
    Ok(())
}
