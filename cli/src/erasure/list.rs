//! `tidemark erasure list`: shows erasures, and what they wait for.

use clap::Subcommand;
use tidemark_client::Client;
use tidemark_proto::{
    text::{archive, erasure, scrub},
    v1::ErasureState,
};

use super::report;
use crate::{
    arguments::time::timestamp,
    exit::CliError,
    output::{Form, Output, Table, grouped, note, or_dash},
};

/// Shows erasures; `tidemark erase` makes them.
#[derive(Subcommand, Debug)]
pub enum ErasureCommand {
    /// Lists erasures with their states, the newest first.
    List {
        /// Only those in this boundary.
        #[arg(long, short)]
        boundary: Option<String>,
    },
}

/// Runs the command.
pub async fn list(
    client: &Client,
    ErasureCommand::List { boundary }: ErasureCommand,
    output: Output,
) -> Result<(), CliError> {
    let erasures = client.list_erasures(boundary.unwrap_or_default()).await?;
    if output.form() == Form::Json {
        let listed = erasures.iter().map(|one| {
            let mut json = report::json(one);
            json["archived"] = one.archived.into();
            json["archived_until"] = one.archived_until.as_ref().map(timestamp).into();
            json
        });
        return output.json(&Vec::from_iter(listed));
    } else if erasures.is_empty() {
        note("there are no erasures");
        return Ok(());
    }
    let mut table =
        Table::new(["id", "boundary", "state", "finished", "events", "reference", "fields"]).numeric([4]);
    for one in &erasures {
        let finished = or_dash(one.finished_at.as_ref().map(timestamp).unwrap_or_default());
        table.row([
            one.id.clone(),
            one.boundary.clone(),
            erasure::state(one).to_owned(),
            finished,
            grouped(one.events),
            or_dash(one.reference.clone()),
            erasure::fields(one),
        ]);
    }
    table.print(&output)?;
    for (one, until) in erasures.iter().filter_map(|one| Some((one, archive::erasure(one)?))) {
        output.line(format!("the archive keeps the values of {} {until}", one.id))?;
    }
    let has = |state| erasures.iter().any(|one| one.state() == state);
    if has(ErasureState::Interrupted) {
        output.line("to finish an interrupted erasure, repeat its command with --id, or run: tidemark erase --replay FILE --yes")?;
    }
    if has(ErasureState::Scrubbing) {
        scrub::progress(&client.cluster_info().await?).iter().try_for_each(|text| output.line(text))?;
    }
    Ok(())
}
