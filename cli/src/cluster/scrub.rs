//! `tidemark cluster scrub`: requests a scrub, and may wait for its end.

use std::time::Duration;

use clap::Args;
use indicatif::ProgressFinish;
use serde_json::json;
use tidemark_client::Client;
use tidemark_proto::{text::scrub::progress, v1::ArchiveState};

use crate::{
    archive::{
        NEEDS_YES,
        status::{print_lost, windows_json},
    },
    exit::CliError,
    output::{Form, Output, note, show_operations, waiting},
};

const POLL: Duration = Duration::from_millis(500);

/// How to scrub.
#[derive(Args, Debug)]
pub struct ScrubArgs {
    /// Waits until all members have finished, including those that are down. Interrupting the command does not stop the scrub.
    #[arg(long)]
    wait: bool,
    /// Also deletes all earlier restore points from the archive, after a new base. Without --yes, it only shows them.
    #[arg(long)]
    archive: bool,
    /// Copies all rows instead of rewriting single files. That needs room for a second database, and also compresses old files.
    #[arg(long, conflicts_with = "archive")]
    full: bool,
    /// Confirms --archive.
    #[arg(long, requires = "archive")]
    yes: bool,
}

pub async fn run(client: &Client, args: &ScrubArgs, output: Output) -> Result<(), CliError> {
    let (id, lost) = if args.archive {
        client.scrub_archive(args.yes).await.map(|response| (response.scrub_id, response.lost))?
    } else if args.full {
        (client.scrub_fully().await?, Vec::new())
    } else {
        (client.scrub().await?, Vec::new())
    };
    let mut json = json!({"scrub_id": id, "finished": args.wait && id > 0});
    if output.form() == Form::Human {
        print_lost(&lost, output)?;
    } else if args.archive {
        json["lost"] = windows_json(&lost);
    }
    if id == 0 {
        return output.result(&json, NEEDS_YES);
    }
    let state = if args.wait {
        wait(client, id, args.archive).await?;
        "finished; earlier backups still have the removed data"
    } else {
        "requested; tidemark cluster status shows its progress"
    };
    output.result(&json, format!("scrub {id} is {state}"))
}

async fn wait(client: &Client, id: u64, with_archive: bool) -> Result<(), CliError> {
    let (mut told, bar) = (None, waiting("").with_finish(ProgressFinish::AndClear));
    loop {
        let info = client.cluster_info().await?;
        let archive = info.archive.as_ref().filter(|archive| with_archive && archive.scrubbing);
        if archive.is_some_and(|archive| archive.state() != ArchiveState::Started) {
            return Err(CliError::CheckFailed("the archive was stopped before its scrub had finished"));
        } else if info.scrub_finished >= id && archive.is_none() {
            return Ok(());
        }
        let text = progress(&info)
            .or(archive.map(|_| "the archive takes a base, and deletes older objects".to_owned()));
        if text != told {
            told = text.inspect(|text| bar.suspend(|| note(text)));
        }
        show_operations(&bar, &info, "waiting");
        tokio::time::sleep(POLL).await;
    }
}
