//! The rules of a whole history.

mod losses_announced;
mod readers;
mod rules_hold;
mod sites;
mod values_confined;

pub(crate) use self::sites::{SERVES_WITHIN, stops_within};
use super::{Meetings, Record};
use crate::invariants::Violation;

/// Judges a record, which may be unfinished, and counts the features that met in it.
///
/// # Errors
///
/// The first violation of each rule.
pub fn judge(record: &Record) -> Result<Meetings, Vec<Violation>> {
    let (steps, mut meetings) = (record.0.lock(), Meetings::default());
    let verdicts = [
        ("losses_announced", losses_announced::check(&steps, &mut meetings)),
        ("values_confined", values_confined::check(&steps)),
        ("rules_hold", rules_hold::check(&steps)),
        ("views_current", rules_hold::views_current(&steps)),
        ("replaced_site_stops", sites::replaced_site_stops(&steps)),
        ("promoted_site_serves", sites::promoted_site_serves(&steps)),
        ("erasures_last", sites::erasures_last(&steps)),
    ];
    let violations = Vec::from_iter(
        verdicts
            .into_iter()
            .filter_map(|(invariant, verdict)| Some(Violation { invariant, evidence: verdict.err()? })),
    );
    if violations.is_empty() { Ok(meetings) } else { Err(violations) }
}
