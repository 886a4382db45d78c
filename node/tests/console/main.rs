//! The console of real nodes, over HTTP and in a browser.

#![allow(
    clippy::unwrap_used,
    reason = "the lint spares test functions, and here the helpers are test code too"
)]

mod access;
mod browser;
mod chromium;
mod escaping;
mod events;
mod fixture;
#[allow(dead_code)] // Each test binary uses a part of it.
#[path = "../support/http.rs"]
mod http;
mod nginx;
mod operations;
mod page;
#[path = "../support/skip.rs"]
mod skip;
#[allow(dead_code)]
#[path = "../support/mod.rs"]
mod support;

use fixture::Shop;
use http::Api;
use page::{Page, Visitor};
use serde_json::{Value, json};
use support::{Cluster, PATIENCE, wait_until};
