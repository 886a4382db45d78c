//! `append --dry-run`: prints the events that an import would write.

use std::io::IsTerminal;

use async_trait::async_trait;
use tidemark_client::Error;
use tidemark_proto::v1::{
    GetEventsRequest, GetEventsResponse, Index, SaveEventsRequest, Tracking, WriteResult,
};

use super::{ImportOptions, destination::Destination, entries::Entries, plan::Planner, tally::LeftOut};
use crate::{
    exit::CliError,
    output::{self, Output, counted, event_lines::unsaved_ndjson},
};

/// A person looks at a few events; a pipe gets all.
const SHOWN_ON_TERMINAL: u64 = 10;

/// Reads the whole input, and writes nothing.
pub async fn run(
    destination: &dyn Destination,
    options: &ImportOptions,
    entries: Entries,
    output: Output,
) -> Result<(), CliError> {
    let shown = if std::io::stdout().is_terminal() { SHOWN_ON_TERMINAL } else { u64::MAX };
    let mut planner = Planner::new(destination, options, entries);
    let (mut events, mut left_out) = (0, LeftOut::default());
    while let Some(batch) = planner.next().await? {
        for event in &batch.events {
            if events < shown {
                output.record(unsaved_ndjson(event))?;
            }
            events += 1;
        }
        left_out.append(batch.left_out);
    }
    left_out.note(&options.label);
    let part = if events > shown { format!(", of which the first {shown} are shown") } else { String::new() };
    output::note(format!("nothing was written; without --dry-run: {}{part}", counted(events, "event")));
    left_out.require_valid(events + left_out.events(), options)
}

/// A boundary that has nothing, and takes nothing.
pub struct Empty;

#[async_trait]
impl Destination for Empty {
    async fn save(&self, _: SaveEventsRequest) -> Result<WriteResult, Error> {
        Err(Error::NoAddress)
    }

    async fn mark(&self, _: &str, _: &str) -> Result<Option<Tracking>, Error> {
        Ok(None)
    }

    async fn read(&self, _: GetEventsRequest) -> Result<GetEventsResponse, Error> {
        Ok(GetEventsResponse::default())
    }

    async fn indexes(&self, _: &str) -> Result<Vec<Index>, Error> {
        Ok(Vec::new())
    }
}
