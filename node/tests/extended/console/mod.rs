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
mod first_questions;
mod fixture;
mod nginx;
mod operations;
mod page;

use fixture::Shop;
use http::Api;
use page::{Page, Visitor};
use serde_json::{Value, json};
use support::{Cluster, PATIENCE, wait_until};

use crate::{http, support};
