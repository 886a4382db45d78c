//! `tidemark index`: creates, lists, shows and drops indexes.

use std::time::Duration;

use clap::{Args, Subcommand};
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::{
    text::index::{FieldText, condition_text, fields_text, type_name},
    v1::{Index, IndexDefinition, IndexField, IndexState, ListIndexesRequest},
};
use tokio::time::sleep;

use crate::{
    arguments::query::QueryText,
    exit::{CliError, advice::create_command},
    output::{self, Form, Output, Table, counted, grouped},
};

const POLL: Duration = Duration::from_millis(200);

/// Manages indexes: they make queries faster and never change their results.
#[derive(Subcommand, Debug)]
pub enum IndexCommand {
    /// Creates an index; existing events are indexed in the background. Succeeds if the same index already exists.
    Create(CreateArgs),
    /// Lists the indexes of a boundary.
    List {
        /// The boundary.
        #[arg(long, short)]
        boundary: String,
        /// Includes the built-in indexes on the event type and on attributes.
        #[arg(long)]
        all: bool,
    },
    /// Shows one index and its build progress on the node that responds.
    #[command(visible_alias = "show")]
    Get {
        /// The boundary.
        #[arg(long, short)]
        boundary: String,
        /// Name of the index.
        name: String,
    },
    /// Drops an index. Queries give the same results without it, only slower.
    #[command(visible_alias = "delete")]
    Drop {
        /// The boundary.
        #[arg(long, short)]
        boundary: String,
        /// Name of the index.
        name: String,
    },
}

/// The definition of a new index.
#[derive(Args, Debug)]
pub struct CreateArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// The name: at most 63 letters, digits and underscores, not starting with a digit.
    name: String,
    /// A name as in queries, for example orderId, customer.name or items.sku; an array needs no mark. Repeat the flag for more fields, the most significant first. Types: any
    /// (the default), text, number, boolean, time.
    #[arg(long = "field", value_name = "NAME[:TYPE]")]
    fields: Vec<FieldText>,
    /// Indexes only matching events. The index then serves queries that have all comparisons of one alternative of this one.
    #[arg(long = "where", value_name = "QUERY")]
    condition: Option<QueryText>,
    /// Stores a copy of each event in the index, so that a context is read with one search. This pays for contexts of several
    /// events that are rarely in a cache. It stores an event again for each of its entries, and slows appends down. An event whose
    /// copies would exceed 8 KiB is looked up as usual.
    #[arg(long)]
    hold_events: bool,
    /// Waits until existing events are indexed on the node that responds.
    #[arg(long)]
    wait: bool,
}

/// Runs the command.
pub async fn run(client: &Client, command: IndexCommand, output: Output) -> Result<(), CliError> {
    match command {
        IndexCommand::Create(args) => create(client, args, output).await,
        IndexCommand::List { boundary, all } => list(client, boundary, all, output).await,
        IndexCommand::Get { boundary, name } => print(&client.get_index(boundary, name).await?, output),
        IndexCommand::Drop { boundary, name } => {
            client.drop_index(boundary, name.as_str()).await?;
            match output.form() {
                Form::Json => output.json(&json!({"dropped": name})),
                Form::Human => output.line(format!("index {name} is dropped")),
            }
        }
    }
}

async fn create(client: &Client, args: CreateArgs, output: Output) -> Result<(), CliError> {
    if args.fields.is_empty() {
        // People give the field where the name of the index belongs.
        let command = create_command(&args.boundary, &[args.name]);
        return Err(CliError::Usage("an index needs a name and at least one --field")
            .advise(format!("try: {command}")));
    }
    if args.fields.iter().any(|field| field.value_type == tidemark_proto::v1::IndexValueType::Timestamptz) {
        output::note(tidemark_proto::text::times::HINT);
    }
    let fields = args
        .fields
        .into_iter()
        .map(|field| IndexField { json_key: field.key, value_type: field.value_type.into() });
    let definition = IndexDefinition {
        name: args.name.clone(),
        fields: fields.collect(),
        r#where: args.condition.map(|QueryText(query)| query),
        holds_events: args.hold_events,
        ..Default::default()
    };
    let mut index = client.create_index(args.boundary.as_str(), definition).await?;
    if args.wait {
        let bar = output::progress(Some(100), "percent");
        while index.state() != IndexState::Ready {
            bar.set_position(index.percent.into());
            sleep(POLL).await;
            index = client.get_index(args.boundary.as_str(), args.name.as_str()).await?;
        }
        bar.finish_and_clear();
    }
    print(&index, output)
}

async fn list(client: &Client, boundary: String, all: bool, output: Output) -> Result<(), CliError> {
    let request =
        ListIndexesRequest { boundary: boundary.clone(), include_built_in: all, ..Default::default() };
    let indexes = client.list_indexes(request).await?;
    if output.form() == Form::Json {
        return output.json(&indexes.iter().map(as_json).collect::<Vec<_>>());
    }
    if indexes.is_empty() {
        output::note(format!("no indexes: tidemark index create --boundary {boundary} NAME --field KEY"));
        return Ok(());
    }
    let mut table =
        Table::new(["name", "fields", "where", "state", "events scanned", "holds events"]).numeric([4]);
    for index in &indexes {
        let definition = index.definition.clone().unwrap_or_default();
        let state = state_text(index);
        table.row([
            definition.name.clone(),
            fields_text(&definition),
            condition_text(&definition),
            state,
            scanned(index).map_or_else(|| "-".to_owned(), grouped),
            if definition.holds_events { "yes" } else { "no" }.to_owned(),
        ]);
    }
    table.print(&output)
}

fn print(index: &Index, output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        return output.json(&as_json(index));
    }
    let definition = index.definition.clone().unwrap_or_default();
    let condition = match condition_text(&definition) {
        text if text.is_empty() => text,
        text => format!(" where {text}"),
    };
    let holding = if definition.holds_events { ", which holds its events," } else { "" };
    output.line(format!(
        "index {} on {}{condition}{holding} is {} on the node that responds{}",
        definition.name,
        fields_text(&definition),
        state_text(index),
        scanned(index).map(|events| format!(", {} looked at", counted(events, "event"))).unwrap_or_default(),
    ))
}

/// A node counts only while it builds the index.
fn scanned(index: &Index) -> Option<u64> {
    (index.state() == IndexState::Building).then_some(index.events_scanned)
}

fn state_text(index: &Index) -> String {
    match index.state() {
        IndexState::Ready => "ready".to_owned(),
        IndexState::Building => format!("building, {} %", index.percent),
        IndexState::Unspecified => "unknown".to_owned(),
    }
}

fn as_json(index: &Index) -> serde_json::Value {
    let definition = index.definition.clone().unwrap_or_default();
    let field = |field: &IndexField| json!({"key": field.json_key, "type": type_name(field.value_type())});
    let state = match index.state() {
        IndexState::Ready => "ready",
        IndexState::Building => "building",
        IndexState::Unspecified => "unknown",
    };
    json!({
        "name": definition.name,
        "fields": definition.fields.iter().map(field).collect::<Vec<_>>(),
        "where": condition_text(&definition),
        "holds_events": definition.holds_events,
        "built_in": index.built_in,
        "state": state,
        "events_scanned": index.events_scanned,
        "percent": index.percent,
    })
}

#[cfg(test)]
mod tests {
    use tidemark_proto::v1::ConditionCombinator;

    use super::*;

    #[test]
    fn a_condition_is_shown_as_it_was_written() {
        for (text, combinator) in
            [("a=1 and b>2", ConditionCombinator::And), ("a=1 or b>2", ConditionCombinator::Or)]
        {
            let QueryText(query) = text.parse().unwrap();
            let conditions = query.criteria.iter().flat_map(|criterion| criterion.tags.clone()).collect();
            let listed =
                IndexDefinition { conditions, condition_combinator: combinator.into(), ..Default::default() };
            let as_query = IndexDefinition { r#where: Some(query), ..Default::default() };
            assert_eq!([condition_text(&listed), condition_text(&as_query)], [text, text]);
        }
    }
}
