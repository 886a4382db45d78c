//! Prints what an erasure removes, and what it does not reach.

use serde_json::{Value, json};
use tidemark_proto::v1::{EraseResponse, Erasure, ErasureState};

use crate::{
    arguments::time::timestamp,
    exit::CliError,
    output::{Form, Output, Table, Tone, counted, grouped, printable},
};

pub(super) const NEEDS_YES: &str = "nothing was changed; add --yes to erase";
pub(super) const NEEDS_SCRUB: &str = "the members' files have the values until a scrub, which begins after storage.scrub_after, or now with: tidemark cluster scrub --wait";
const OUT_OF_REACH: &str = "not covered: NATS, projections, exports, the disks of removed members, and all backups that begin before the scrub has finished";

pub(super) fn print(response: EraseResponse, output: Output) -> Result<(), CliError> {
    let (erasure, report) = (response.erasure.unwrap_or_default(), response.report.unwrap_or_default());
    if output.form() == Form::Json {
        let mut all = json(&erasure);
        all["matches"] = report.matches.into();
        all["removed"] = report.removed.iter().map(|field| json!({"name": field.name, "events": field.events, "events_with_several": field.events_with_several})).collect();
        all["kept"] = report.kept.into();
        return output.json(&all);
    }
    let mut warnings = Vec::new();
    if report.matches == 0 {
        warnings.push("no event matches the query".to_owned());
    } else if report.removed.is_empty() {
        warnings.push(format!("found nothing to remove in {}", counted(report.matches, "matching event")));
    } else {
        let mut table = Table::new(["removed", "events", "with several values"]).numeric([1, 2]);
        for field in &report.removed {
            table.row([field.name.clone(), grouped(field.events), grouped(field.events_with_several)]);
        }
        table.print(&output)?;
        let is_unseen = |name: &&String| {
            name.chars().all(|c| c.is_alphanumeric() || "._-".contains(c))
                && !report.removed.iter().any(|field| {
                    field.name.starts_with(*name) || name.starts_with(&format!("{}.", field.name))
                })
        };
        warnings.extend(
            erasure
                .fields
                .iter()
                .filter(is_unseen)
                .map(|name| format!("no matching event has the field {name}")),
        );
    }
    if report.removed.iter().any(|field| field.events_with_several > 0) {
        warnings.push("where an event has several values, some may be other people's".to_owned());
    }
    warnings
        .extend(report.kept.iter().map(|place| format!("the {place} contains a removed value, and stays")));
    output.line(summary(&erasure))?;
    warnings.iter().try_for_each(|text| output.line(output.paint(Tone::Warning, &printable(text))))?;
    output.line(OUT_OF_REACH)?;
    match erasure.state() {
        ErasureState::Planned => output.line(NEEDS_YES),
        ErasureState::Finished => output.line(NEEDS_SCRUB),
        _ => Ok(()),
    }
}

pub(super) fn summary(erasure: &Erasure) -> String {
    let (changes, drops) = if erasure.state() == ErasureState::Planned {
        ("would change", "drop")
    } else {
        ("changed", "dropped")
    };
    let mut text = format!(
        "erasure {} in {} {changes} {}",
        erasure.id,
        erasure.boundary,
        counted(erasure.events, "event")
    );
    for (count, what) in [(erasure.contexts, "write context"), (erasure.parked_reasons, "parking reason")] {
        if count > 0 {
            text += &format!(", {}", counted(count, what));
        }
    }
    if erasure.dropped_events > 0 {
        text += &format!(", and {drops} {}", counted(erasure.dropped_events, "pending event"));
    }
    text
}

pub(super) fn json(erasure: &Erasure) -> Value {
    json!({
        "id": erasure.id,
        "boundary": erasure.boundary,
        "state": erasure.state().as_str_name().trim_start_matches("ERASURE_STATE_").to_lowercase(),
        "reference": erasure.reference,
        "fields": erasure.fields,
        "all_except": erasure.all_except,
        "release": erasure.release,
        "until": erasure.until.as_ref().map(timestamp),
        "finished_at": erasure.finished_at.as_ref().map(timestamp),
        "events": erasure.events,
        "contexts": erasure.contexts,
        "dropped_events": erasure.dropped_events,
        "parked_reasons": erasure.parked_reasons,
    })
}
