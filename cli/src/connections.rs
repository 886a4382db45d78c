//! `tidemark connections`: shows who is connected to which node.

use std::cmp::Reverse;

use clap::Args;
use serde_json::{Value, json};
use tidemark_client::Client;
use tidemark_proto::v1::{ClientConnection, ConnectedReader};

use crate::{
    each_node::{ask_each, node_ids, unanswered_json},
    exit::CliError,
    output::{Form, Output, Table, duration_ms, grouped, or_dash, up_to},
};

/// Lists the client connections of all nodes, the most lagging first
///
/// Each is shown with its subscriptions and consumers.
#[derive(Args, Debug)]
pub struct ConnectionsArgs {
    /// Only the connections of this node.
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(u64).range(1..))]
    node: Option<u64>,
}

/// Runs the command.
pub async fn run(client: &Client, args: &ConnectionsArgs, output: Output) -> Result<(), CliError> {
    let nodes = match args.node {
        Some(node_id) => [node_id].into(),
        None => node_ids(&client.cluster_info().await?),
    };
    let (answered, failed) = ask_each(&nodes, async |node_id| client.list_connections(node_id).await).await?;
    let mut all =
        Vec::from_iter(answered.iter().flat_map(|(node_id, own)| own.iter().map(|one| (*node_id, one))));
    all.sort_by_cached_key(|(_, one)| Reverse(one.readers.iter().map(|reader| reader.lag_ms).max()));
    if output.form() == Form::Json {
        let connections = Value::from_iter(all.iter().map(|(node_id, one)| as_json(*node_id, one)));
        return output.json(&json!({"connections": connections, "unanswered": unanswered_json(&failed)}));
    }
    let mut table = Table::new(["node", "address", "user", "client", "age", "calls", "reads", "behind"])
        .numeric([0, 4, 5, 7]);
    for (node_id, one) in all {
        // Libraries append their own names and versions.
        let product = one.user_agent.split(' ').next().unwrap_or_default().to_owned();
        let cells = [
            node_id.to_string(),
            one.address.clone(),
            one.user.clone(),
            product,
            duration_ms(one.age_ms),
            grouped(one.calls),
        ];
        for reader in
            one.readers.iter().map(reader_cells).chain(one.readers.is_empty().then(Default::default))
        {
            table.row(cells.iter().cloned().chain(reader).map(or_dash));
        }
    }
    table.print(&output)
}

fn reader_cells(reader: &ConnectedReader) -> [String; 2] {
    let parts = [("", &reader.boundary), (" in group ", &reader.group), (" as ", &reader.name)];
    let what = parts
        .iter()
        .filter(|(_, text)| !text.is_empty())
        .flat_map(|(before, text)| [*before, text.as_str()])
        .collect();
    let lag = match reader.lag_events {
        _ if reader.subscription_id == 0 => String::new(),
        0 => "0".to_owned(),
        events => format!(
            "{}{}, {}",
            up_to(events, reader.lag_is_exact),
            grouped(events),
            duration_ms(reader.lag_ms)
        ),
    };
    [what, lag]
}

/// One connection, for programs.
pub fn as_json(node_id: u64, one: &ClientConnection) -> Value {
    let readers = one.readers.iter().map(|reader| match reader.subscription_id {
        0 => json!({"kind": "consumer", "boundary": reader.boundary, "name": reader.name, "group": reader.group}),
        _ => json!({
            "kind": "subscription", "boundary": reader.boundary, "name": reader.name,
            "lag_events": reader.lag_events, "lag_ms": reader.lag_ms, "lag_is_exact": reader.lag_is_exact,
        }),
    });
    json!({
        "node_id": node_id, "id": one.id, "address": one.address, "encrypted": one.encrypted, "user": one.user,
        "user_agent": one.user_agent, "age_ms": one.age_ms, "calls": one.calls, "readers": Value::from_iter(readers),
    })
}
