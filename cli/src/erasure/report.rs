//! Prints what an erasure removes, and what it does not reach.

use serde_json::{Value, json};
use tidemark_proto::v1::{EraseResponse, Erasure, ErasureReport, ErasureState};
use tidemark_state_machine::erasure::KEPT_CONDITION;

use crate::{
    arguments::time::timestamp,
    exit::CliError,
    output::{Form, Output, Table, Tone, coded_warnings, counted, grouped},
};

pub(super) const NEEDS_YES: &str = "nothing was changed; add --yes to erase";
pub(super) const NEEDS_SCRUB: &str = "the members' files have the values until a scrub, which begins after storage.scrub_after, or now with: tidemark cluster scrub --wait";
const OUT_OF_REACH: &str = "not covered: other boundaries, NATS, projections, exports, the disks of removed members, and all backups that begin before the scrub has finished. An archive keeps the values until they expire, or until: tidemark cluster scrub --archive";

pub(super) fn print(response: EraseResponse, output: Output) -> Result<(), CliError> {
    let (erasure, report) = (response.erasure.unwrap_or_default(), response.report.unwrap_or_default());
    if output.form() == Form::Json {
        let mut all = json(&erasure);
        all["matches"] = report.matches.into();
        all["removed"] = report.removed.iter().map(|field| json!({"name": field.name, "events": field.events, "events_with_several": field.events_with_several})).collect();
        all["kept"] = report.kept.into();
        all["spared"] = report.spared.into();
        (all["other_names"], all["warnings"]) = (report.other_names.into(), report.warnings.into());
        all["coded_warnings"] = coded_warnings(&report.coded_warnings);
        return output.json(&all);
    }
    let mut warnings = Vec::new();
    if !report.removed.is_empty() {
        let mut table = Table::new(["removed", "events", "with several values"]).numeric([1, 2]);
        for field in &report.removed {
            table.row([field.name.clone(), grouped(field.events), grouped(field.events_with_several)]);
        }
        table.print(&output)?;
    }
    if report.removed.iter().any(|field| field.events_with_several > 0) {
        warnings.push("where an event has several values, some may be other people's".to_owned());
    }
    warnings.extend(left(&erasure, &report));
    warnings.extend_from_slice(&report.warnings);
    if !report.other_names.is_empty() {
        output
            .line(format!("because of renames, the request also means {}", report.other_names.join(", ")))?;
    }
    output.line(summary(&erasure))?;
    print_warnings(&warnings, output)?;
    output.line(OUT_OF_REACH)?;
    match erasure.state() {
        ErasureState::Planned => output.line(NEEDS_YES),
        ErasureState::Finished => output.line(NEEDS_SCRUB),
        _ => Ok(()),
    }
}

/// Prints what the replay of one erasure has done this time.
pub(super) fn print_replayed(response: EraseResponse, output: Output) -> Result<(), CliError> {
    let (mut erasure, report) = (response.erasure.unwrap_or_default(), response.report.unwrap_or_default());
    // The erasure itself has the sums of all times.
    if let Some(changed) = report.changed {
        (erasure.events, erasure.contexts) = (changed.events, changed.contexts);
        (erasure.dropped_events, erasure.parked_reasons) = (changed.dropped_events, changed.parked_reasons);
    }
    if output.form() == Form::Json {
        let mut all = json(&erasure);
        (all["kept"], all["spared"]) = (report.kept.into(), report.spared.into());
        return output.json(&all);
    }
    output.line(summary(&erasure))?;
    print_warnings(&[left(&erasure, &report), report.warnings].concat(), output)
}

/// What still has the values afterwards.
fn left(erasure: &Erasure, report: &ErasureReport) -> Vec<String> {
    let kept = report.kept.iter().map(|place| {
        let advice = if place.starts_with(KEPT_CONDITION) { "; --fields can name it" } else { "" };
        format!("the {place} contains a removed value, and stays{advice}")
    });
    let spared = (report.spared > 0).then(|| {
        format!(
            "spared {} appended after {}; to erase copies of earlier events, begin a new erasure",
            counted(report.spared, "matching event"),
            erasure.until.as_ref().map(timestamp).unwrap_or_default(),
        )
    });
    kept.chain(spared).collect()
}

fn print_warnings(warnings: &[String], output: Output) -> Result<(), CliError> {
    warnings.iter().try_for_each(|text| output.line_in(Tone::Warning, text))
}

fn summary(erasure: &Erasure) -> String {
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
