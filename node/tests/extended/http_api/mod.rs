//! JSON, Connect and gRPC-Web on the port of real nodes.

#![allow(
    clippy::unwrap_used,
    reason = "the lint spares test functions, and here the helpers are test code too"
)]

mod dependents;
mod languages;
mod lists;
mod port;
mod protocols;

use http::{Api, JSON, send};
use serde_json::{Value, json};
use support::{Cluster, PATIENCE, wait_until};

use crate::{http, support};

async fn create(api: &Api, name: &str) {
    api.tell("Boundaries/CreateBoundary", json!({"definition": {"name": name}})).await;
}

/// What each item of a list has at `pointer`.
fn each(list: &Value, pointer: &str) -> Vec<Value> {
    let items = list.as_array().into_iter().flatten();
    items.map(|item| item.pointer(pointer).cloned().unwrap_or_default()).collect()
}
