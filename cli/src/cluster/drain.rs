//! `tidemark cluster drain`: takes a member out of service.

use std::time::Duration;

use clap::Args;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::v1::DrainRequest;
use tokio::time::{Instant, sleep};

use crate::{
    exit::CliError,
    output::{Output, note},
};

const POLL: Duration = Duration::from_millis(500);

/// The member to drain.
#[derive(Args, Debug)]
pub struct DrainArgs {
    /// Id of the member.
    node_id: u64,
    /// Puts the member back into service. A restart does that too.
    #[arg(long)]
    undo: bool,
    /// How long to wait. The member keeps draining afterwards.
    #[arg(long, default_value_t = 60, value_name = "SECONDS", conflicts_with = "undo")]
    wait: u64,
}

pub(super) async fn run(client: &Client, args: &DrainArgs, output: Output) -> Result<(), CliError> {
    let DrainArgs { node_id, undo, wait } = *args;
    let (began, mut said) = (Instant::now(), String::new());
    loop {
        let waiting_for = client.drain(DrainRequest { node_id, undo }).await?.waiting_for;
        if waiting_for.is_empty() {
            let state = if undo { "serves clients again" } else { "is drained and can be stopped" };
            return output
                .result(&json!({"node_id": node_id, "drained": !undo}), format!("node {node_id} {state}"));
        }
        if waiting_for != said {
            note(format!("node {node_id} is draining; {waiting_for}"));
            said = waiting_for;
        }
        if began.elapsed().as_secs() >= wait {
            return Err(CliError::TimedOut { what: "the drain", seconds: wait });
        }
        sleep(POLL).await;
    }
}
