//! What the suite does and sees with its own client, which goes to the nodes directly.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidemark_client::{Client, EventToSave, SaveRequest, v1};
use tidemark_proto::{ApiError, query_text::observed_text, v1::boundaries_client::BoundariesClient};

use super::{Problem, values::items};

pub(super) struct Admin {
    pub(super) client: Client,
    /// Of the other cluster.
    pub(super) other: Client,
    /// Where the drivers reach each node.
    pub(super) proxies: BTreeMap<u64, String>,
    /// What scenarios know of the nodes beside the cluster.
    pub(super) names: [(&'static str, Value); 2],
}

impl Admin {
    /// Runs a step that has `admin` and `boundary`.
    pub(super) async fn run(&self, step: &Value) -> Result<Value, Problem> {
        let done = self.call(step["admin"].as_str().unwrap_or_default(), step).await;
        done.map_err(|error| format!("the suite's own client: {error}"))
    }

    async fn call(&self, name: &str, step: &Value) -> Result<Value, tidemark_client::Error> {
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let client = if step["cluster"] == "other" { &self.other } else { &self.client };
        let (boundary, group) = (text(&step["boundary"]), text(&step["group"]));
        let definition = v1::BoundaryDefinition { name: boundary.clone(), ..Default::default() };
        match name {
            "create_boundary" => drop(client.create_boundary(definition).await?),
            "begin_boundary" => {
                let request = v1::CreateBoundaryRequest { definition: Some(definition), wait_ms: Some(0) };
                BoundariesClient::new(client.channel())
                    .create_boundary(request)
                    .await
                    .map_err(ApiError::from)?;
            }
            "delete_boundary" => client.delete_boundary(boundary).await?,
            "delete_group" => client.delete_group(boundary, group).await?,
            "save" => {
                let events = items(&step["events"])
                    .iter()
                    .map(|event| EventToSave::new(text(&event["type"]), text(&event["data"])));
                let written = client.save(SaveRequest::new(boundary).events(events)).await?;
                return Ok(json!({"position": observed_text(written.log_position.as_ref())}));
            }
            "keep_last_event" => {
                let request = v1::ChangeBoundaryRequest {
                    name: boundary,
                    max_events: Some(1),
                    partial_history: true,
                    confirm: true,
                    ..Default::default()
                };
                BoundariesClient::new(client.channel())
                    .change_boundary(request)
                    .await
                    .map_err(ApiError::from)?;
            }
            "view" => {
                let page = client
                    .get_events(v1::GetEventsRequest { boundary, count: 1, ..Default::default() })
                    .await?;
                return Ok(
                    json!({"has_token": page.read_state.is_some_and(|state| state.view_token.is_some())}),
                );
            }
            "leader" => {
                // After a linearizable read the node knows the present leader.
                client.list_leases().await?;
                return Ok(json!({"address": self.proxies.get(&client.cluster_info().await?.leader_id)}));
            }
            "groups" => {
                let shown = |group: &v1::Group| json!({"backlog": group.backlog, "in_flight": group.in_flight, "consumers": group.consumers.len()});
                return Ok(
                    json!({"groups": Value::from_iter(client.list_groups(boundary).await?.iter().map(shown))}),
                );
            }
            "parked" => {
                let page = client
                    .list_parked(v1::ListParkedRequest { boundary, group, count: 100, ..Default::default() })
                    .await?;
                let shown =
                    |parked: &v1::ParkedEvent| json!({"reason": parked.reason, "attempts": parked.attempts});
                return Ok(json!({"events": Value::from_iter(page.events.iter().map(shown))}));
            }
            "subscribers" => {
                let leases =
                    client.list_leases().await?.into_iter().filter(|lease| lease.boundary == boundary);
                return Ok(json!({"names": Value::from_iter(leases.map(|lease| lease.name))}));
            }
            _ => return Err(ApiError::invalid("admin", format!("cannot do {name:?}")).into()),
        }
        Ok(json!({}))
    }

    /// All events of a boundary, with the names that drivers use.
    pub(super) async fn events(&self, boundary: &str) -> Result<Vec<Value>, Problem> {
        let (mut reader, mut events) = (
            self.client
                .read_events(v1::ReadEventsRequest { boundary: boundary.to_owned(), ..Default::default() }),
            Vec::new(),
        );
        while let Some(event) =
            reader.next().await.map_err(|error| format!("the suite cannot read: {error}"))?
        {
            let (position, data) =
                (observed_text(event.position.as_ref()), String::from_utf8_lossy(&event.data));
            events.push(json!({"position": position, "type": event.event_type, "data": data, "write_id": event.write_id}));
        }
        Ok(events)
    }
}
