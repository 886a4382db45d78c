//! `tidemark boundary quota`: shows and sets what a boundary takes.

use clap::Args;
use serde_json::{Value, json};
use tidemark_proto::v1::Quota;
use tidemark_server::config::parse_size;

use crate::{
    api::Api,
    exit::CliError,
    output::{Output, bytes, grouped},
};

/// The limits to change. Those that are not given stay, and 0 lifts one.
#[derive(Args, Debug)]
pub struct QuotaArgs {
    /// Name of the boundary.
    name: String,
    /// Events per second; a burst may have those of two seconds. 0 lifts the limit.
    #[arg(long, value_name = "EVENTS")]
    events_per_second: Option<u64>,
    /// Bytes per second, like 10MiB. 0 lifts the limit.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    bytes_per_second: Option<u64>,
    /// Bytes that the boundary may hold, like 50GiB. 0 lifts the limit.
    #[arg(long, value_name = "SIZE", value_parser = size)]
    stored_bytes: Option<u64>,
}

/// A size, or 0 for no limit.
pub fn size(text: &str) -> Result<u64, &'static str> {
    if text == "0" {
        Ok(0)
    } else {
        parse_size(text).ok_or("use a number of bytes, or one with KiB, MiB or GiB")
    }
}

/// Runs the command.
pub async fn run(api: &dyn Api, args: QuotaArgs, output: Output) -> Result<(), CliError> {
    let QuotaArgs { name, events_per_second, bytes_per_second, stored_bytes } = args;
    let given = [events_per_second, bytes_per_second, stored_bytes];
    // An operator may set a quota without any right in the boundary, but not read it.
    let known = if given.contains(&None) {
        let found = api.get_boundary(&name).await.map_err(|error| match error {
            tidemark_client::Error::Api(tidemark_client::ApiError::PermissionDenied { .. }) => {
                CliError::from(error).advise("give all three limits")
            }
            tidemark_client::Error::Api(tidemark_client::ApiError::BoundaryUnknown { .. }) => {
                CliError::from(error)
                    .advise("to change the quota that a deleted boundary has left, give all three limits")
            }
            error => error.into(),
        });
        found?.boundary.and_then(|boundary| boundary.quota).unwrap_or_default()
    } else {
        Quota::default()
    };
    let quota = Quota {
        events_per_second: events_per_second.unwrap_or(known.events_per_second),
        bytes_per_second: bytes_per_second.unwrap_or(known.bytes_per_second),
        stored_bytes: stored_bytes.unwrap_or(known.stored_bytes),
    };
    if given != [None; 3] {
        api.set_quota(&name, quota).await?;
    }
    output.result(&as_json(&quota), format!("the quota of {name}: {}", shown(&quota)))
}

pub fn shown(quota: &Quota) -> String {
    let parts = [
        (quota.events_per_second, format!("{} events/s", grouped(quota.events_per_second))),
        (quota.bytes_per_second, format!("{}/s", bytes(quota.bytes_per_second))),
        (quota.stored_bytes, format!("{} stored", bytes(quota.stored_bytes))),
    ];
    let parts: Vec<_> = parts.into_iter().filter(|(limit, _)| *limit > 0).map(|(_, text)| text).collect();
    if parts.is_empty() { "none".to_owned() } else { parts.join(", ") }
}

pub fn as_json(quota: &Quota) -> Value {
    json!({"events_per_second": quota.events_per_second, "bytes_per_second": quota.bytes_per_second, "stored_bytes": quota.stored_bytes})
}
