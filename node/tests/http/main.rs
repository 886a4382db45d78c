//! JSON, Connect and gRPC-Web on the port of real nodes.

#![allow(
    clippy::unwrap_used,
    reason = "the lint spares test functions, and here the helpers are test code too"
)]

mod dependents;
#[allow(dead_code)] // Each test binary uses a part of it.
#[path = "../support/http.rs"]
mod http;
mod languages;
mod lists;
mod port;
mod protocols;
#[path = "../support/skip.rs"]
mod skip;
#[allow(dead_code)]
#[path = "../support/mod.rs"]
mod support;

use http::{Api, JSON, send};
use serde_json::{Value, json};
use support::{Cluster, PATIENCE, wait_until};

async fn create(api: &Api, name: &str) {
    api.tell("Boundaries/CreateBoundary", json!({"definition": {"name": name}})).await;
}

/// What each item of a list has at `pointer`.
fn each(list: &Value, pointer: &str) -> Vec<Value> {
    let items = list.as_array().into_iter().flatten();
    items.map(|item| item.pointer(pointer).cloned().unwrap_or_default()).collect()
}
