//! `tidemark cluster scrub`: requests a scrub, and may wait for its end.

use std::time::Duration;

use clap::Args;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::text::scrub::progress;

use crate::{
    exit::CliError,
    output::{Output, note},
};

const POLL: Duration = Duration::from_millis(500);

/// How to scrub.
#[derive(Args, Debug)]
pub struct ScrubArgs {
    /// Waits until all members have finished, including those that are down. Interrupting the command does not stop the scrub.
    #[arg(long)]
    wait: bool,
}

pub async fn run(client: &Client, args: &ScrubArgs, output: Output) -> Result<(), CliError> {
    let id = client.scrub().await?;
    let state = if args.wait {
        wait(client, id).await?;
        "finished; earlier backups still have the removed data"
    } else {
        "requested; tidemark cluster status shows its progress"
    };
    output.result(&json!({"scrub_id": id, "finished": args.wait}), format!("scrub {id} is {state}"))
}

async fn wait(client: &Client, id: u64) -> Result<(), CliError> {
    let mut told = None;
    loop {
        let info = client.cluster_info().await?;
        if info.scrub_finished >= id {
            return Ok(());
        }
        let text = progress(&info);
        if text != told {
            told = text.inspect(|text| note(text));
        }
        tokio::time::sleep(POLL).await;
    }
}
