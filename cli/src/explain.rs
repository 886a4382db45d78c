//! `tidemark explain`: shows how a node answers a query.

use std::time::Duration;

use clap::Args;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::{
    query_text::name_text,
    v1::{Criterion, CriterionPlan, ExplainQueryRequest, ExplainQueryResponse, Query, Tag},
};
use tokio::time::timeout;

use crate::{
    arguments::{
        consistency::Consistency,
        query::{QueryArgs, criterion_text, observed_text},
    },
    exit::{CliError, advice::create_command},
    output::{Form, Output, Table, Tone, grouped, note},
};

/// A hint delays a command by at most this time.
pub const HINT_TIMEOUT: Duration = Duration::from_secs(2);

/// Shows which indexes a query uses, what it costs, and what to index
///
/// Runs the search for the latest match on one node, as the check of a condition does.
#[derive(Args, Debug)]
#[command(mut_group("any_query", |group| group.required(true)))]
pub struct ExplainArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    #[command(flatten)]
    query: QueryArgs,
}

/// Runs the command.
pub async fn run(client: &Client, mut args: ExplainArgs, output: Output) -> Result<(), CliError> {
    let request = ExplainQueryRequest {
        boundary: args.boundary.clone(),
        query: args.query.take().map(|query| query.0),
        consistency: None,
        ..Default::default()
    };
    let plan = client.explain_query(request).await?;
    hints(&plan).for_each(note);
    let latest = observed_text(plan.latest_position.as_ref());
    if output.form() == Form::Json {
        let criterion = |plan: &CriterionPlan| {
            json!({
                "criterion": plan.criterion.as_ref().map(criterion_text),
                "indexes": plan.indexes,
                "description": plan.description,
                "filters": filters_text(plan),
                "holds_events": plan.holds_events,
            })
        };
        return output.json(&json!({
            "plans": plan.plans.iter().map(criterion).collect::<Vec<_>>(),
            "keys_examined": plan.keys_examined,
            "budget_exceeded": plan.budget_exceeded,
            "latest": latest,
            "advised_fields": plan.advised_fields,
            "unseen_fields": plan.unseen_fields,
            "unseen_types": plan.unseen_types,
            "schema_warning": plan.schema_warning,
            "lookup_advice": plan.lookup_advice,
        }));
    }
    let mut table = Table::new(["criterion", "indexes", "how", "only filters"]);
    for plan in &plan.plans {
        table.row([
            plan.criterion.as_ref().map(criterion_text).unwrap_or_default(),
            if plan.indexes.is_empty() { "none".to_owned() } else { plan.indexes.join(", ") },
            plan.description.clone(),
            filters_text(plan),
        ]);
    }
    table.print(&output)?;
    let keys = grouped(plan.keys_examined);
    if plan.budget_exceeded {
        let text = format!("the search ended at the scan budget, after {keys} keys");
        output.line_in(Tone::Bad, &text)?;
    } else {
        output.line(format!("latest match: {latest}, after {keys} keys"))?;
    }
    if !plan.advised_fields.is_empty() && plan.schema_warning.is_empty() {
        let text =
            format!("it would be faster with: {}", create_command(&args.boundary, &plan.advised_fields));
        output.line_in(Tone::Warning, &text)?;
    }
    if !plan.lookup_advice.is_empty() {
        output.line(format!("{}: see --hold-events in tidemark index create --help", plan.lookup_advice))?;
    }
    Ok(())
}

fn filters_text(plan: &CriterionPlan) -> String {
    criterion_text(&Criterion { tags: plan.filters.clone() })
}

/// Says which names and event types of `queries` the newest events or the schemas lack, and which values look like lists.
/// The command goes on whether or not the node can tell.
pub async fn note_unseen<'q>(
    client: &Client,
    boundary: &str,
    queries: impl IntoIterator<Item = &'q Query>,
    consistency: Consistency,
) {
    let queries = Vec::from_iter(queries);
    note_lists(&queries);
    hints(&explain_names(client, boundary, &queries, consistency).await).for_each(note);
}

/// The same before an append, where a strict boundary says it with its refusal.
pub async fn note_conditions<'q>(
    client: &Client,
    boundary: &str,
    queries: impl IntoIterator<Item = &'q Query>,
) {
    let queries = Vec::from_iter(queries);
    note_lists(&queries);
    let plan = explain_names(client, boundary, &queries, Consistency::Local).await;
    hints(&ExplainQueryResponse { schema_warning: String::new(), ..plan }).for_each(note);
}

/// For a read with results, of which a mistake may still have cost some.
pub async fn note_slip(client: &Client, boundary: &str, query: Option<&Query>) {
    let plan = explain_names(client, boundary, query.as_slice(), Consistency::Local).await;
    Some(plan.schema_warning).filter(|warning| !warning.is_empty()).into_iter().for_each(note);
}

fn note_lists(queries: &[&Query]) {
    let tags = queries.iter().flat_map(|query| &query.criteria).flat_map(|criterion| &criterion.tags);
    tags.filter(is_checked).filter_map(list_hint).for_each(note);
}

fn is_checked(tag: &&Tag) -> bool {
    !tag.field.is_empty() || tag.key == "__eventType"
}

async fn explain_names(
    client: &Client,
    boundary: &str,
    queries: &[&Query],
    consistency: Consistency,
) -> ExplainQueryResponse {
    let criteria = queries.iter().flat_map(|query| &query.criteria).filter_map(|criterion| {
        let mut tags = Vec::from_iter(criterion.tags.iter().filter(is_checked).cloned());
        // Only the names matter. No event is this old, so the node searches nothing.
        tags.push(Tag::new("__dateCreated", "lt", "1970-01-01T00:00:00.000Z"));
        (tags.len() > 1).then_some(Criterion { tags })
    });
    let query = Query::from_iter(criteria);
    if query.criteria.is_empty() {
        return ExplainQueryResponse::default();
    }
    let request = ExplainQueryRequest {
        boundary: boundary.to_owned(),
        query: Some(query),
        consistency: Some(consistency.into()),
        count: 1,
        ..Default::default()
    };
    timeout(HINT_TIMEOUT, client.explain_query(request)).await.ok().and_then(Result::ok).unwrap_or_default()
}

fn list_hint(tag: &Tag) -> Option<String> {
    let is_list = tag.value.contains(',') && !tag.value.contains(char::is_whitespace);
    (tag.operator == "eq" && is_list).then(|| {
        let (name, values) = (name_text(tag.name()), tag.value.replace(',', ", "));
        format!("{:?} is one value; for one of several write: {name} in ({values})", tag.value)
    })
}

fn hints(plan: &ExplainQueryResponse) -> impl Iterator<Item = String> {
    let hint = |what: &str, text: fn(&str) -> String, (unseen, nearest): (&String, &String)| {
        let meant =
            if nearest.is_empty() { String::new() } else { format!("; did you mean {}?", text(nearest)) };
        format!("none of the newest events has {what} {}{meant}", text(unseen))
    };
    let types = plan.unseen_types.iter().zip(&plan.nearest_types);
    let fields = plan.unseen_fields.iter().zip(&plan.nearest_fields);
    let types = types.map(move |names| hint("the type", str::to_owned, names));
    types
        .chain(fields.map(move |names| hint("a value of", name_text, names)))
        .chain(Some(plan.schema_warning.clone()).filter(|warning| !warning.is_empty()))
}

#[cfg(test)]
mod tests {
    use tidemark_proto::query_text::parse_query;

    use super::*;

    #[test]
    fn a_value_with_commas_is_answered_with_a_list() {
        let hint = |text: &str| list_hint(&parse_query(text).unwrap().criteria[0].tags[0]);
        assert_eq!(hint("id=A,B").unwrap(), "\"A,B\" is one value; for one of several write: id in (A, B)");
        assert_eq!(["id=A", "id>A,B", "name=\"Doe, Jo\""].map(hint), [None, None, None]);
    }
}
