//! `tidemark archive verify`: names the damaged objects, and the restore points that they cost.

use std::path::PathBuf;

use serde_json::{Value, json};
use tidemark_proto::{text::archive as text, v1::ArchiveWindow};
use tidemark_raft::archive::{Costs, Restorable};
use tidemark_server::{config::Config, node};

use super::{interruptible, status};
use crate::{
    exit::CliError,
    output::{Form, Output, Tone, counted, waiting},
};

/// With a missing key, every object is a problem.
const SHOWN_MAX: usize = 1_000;

pub(super) async fn run(config: &Config, scratch: Option<PathBuf>, output: Output) -> Result<(), CliError> {
    crate::output::show_log();
    let bar = waiting("verifying");
    let found = interruptible(node::archive::verify(config, scratch.as_deref())).await;
    bar.finish_and_clear();
    let found = found?;
    let problems = Vec::from_iter(found.problems.values().map(ToString::to_string));
    let replayed = scratch.filter(|_| problems.is_empty()).map(|_| match found.replayed {
        0 => "; the log was replayed, and has no later base to compare with".to_owned(),
        bases => format!("; the replay has reproduced {}", counted(bases, "base")),
    });
    let summary = format!(
        "{} and {} are intact{}",
        counted(found.records, "record"),
        counted(found.bases, "base"),
        replayed.unwrap_or_default()
    );
    if output.form() == Form::Human && !problems.is_empty() {
        print_problems(&problems, output)?;
        print_costs(&found.costs, output)?;
    }
    let lost = Vec::from_iter(found.costs.lost.iter().copied().map(ArchiveWindow::from));
    let json = json!({
        "records": found.records, "bases": found.bases, "replayed": found.replayed, "problems": problems,
        "restorable": Vec::from_iter(found.costs.restorable.iter().map(restorable_json)),
        "lost": status::windows_json(&lost), "latest_is_restorable": found.costs.has_latest,
    });
    output.result(&json, summary)?;
    match (problems.is_empty(), found.bases) {
        (false, _) => Err(CliError::CheckFailed("the archive is damaged")),
        (true, 0) => {
            Err(CliError::CheckFailed("the archive has no complete base, so nothing can be restored"))
        }
        (true, _) => Ok(()),
    }
}

fn print_problems(problems: &[String], output: Output) -> Result<(), CliError> {
    problems.iter().take(SHOWN_MAX).try_for_each(|problem| output.line(problem))?;
    match problems.len().saturating_sub(SHOWN_MAX) {
        0 => Ok(()),
        more => output.line(format!("and {}, which --json lists", counted(more as u64, "further object"))),
    }
}

fn print_costs(costs: &Costs, output: Output) -> Result<(), CliError> {
    for lost in &costs.lost {
        output.line_in(Tone::Bad, &format!("lost {}", text::window(&(*lost).into())))?;
    }
    for Restorable { window, base, .. } in &costs.restorable {
        let base = base.map(|number| format!(", with --base {number}")).unwrap_or_default();
        output.line(format!("restorable {}{base}", text::window(&(*window).into())))?;
    }
    if costs.has_latest {
        output.line("the latest state can be restored; the damaged objects expire like all others")
    } else {
        output.line_in(
            Tone::Bad,
            "a point that is not listed as restorable is lost, unless the objects are put back",
        )?;
        output.line_in(
            Tone::Bad,
            "the latest state needs a damaged object: if the cluster runs, run `tidemark archive repair` now",
        )
    }
}

fn restorable_json(restorable: &Restorable) -> Value {
    let mut json = status::window_json(&restorable.window.into());
    json["base"] = restorable.base.into();
    json
}
