//! Limits, holds and problems of retention in words.

use super::figures::{bytes, counted, duration_in_words, duration_ms, grouped};
use crate::v1::{Boundary, Hold, HoldKind, Retention, RetentionPreview};

/// A hold is a problem once it has kept a limit exceeded for this long.
const HELD_MS_MAX: u64 = 60 * 60 * 1_000;

/// The retention of a boundary, if it removes events.
pub fn of(boundary: &Boundary) -> Option<Retention> {
    let removes = |kept: &Retention| {
        kept.until_settled || kept.max_age_ms.or(kept.max_events).or(kept.max_bytes).is_some()
    };
    boundary.definition.as_ref()?.retention.filter(removes)
}

/// Which events a boundary keeps, such as `for 30 days, at most 100 events`.
pub fn kept(boundary: &Boundary) -> String {
    of(boundary).map_or_else(|| "for ever".to_owned(), limits)
}

/// As [`kept`], of a retention that removes events.
pub fn limits(retention: Retention) -> String {
    let parts = [
        retention.max_age_ms.map(|age_ms| format!("for {}", duration_in_words(age_ms))),
        retention.max_events.map(|events| format!("at most {}", counted(events, "event"))),
        retention.max_bytes.map(|size| format!("at most {}", bytes(size))),
        retention.until_settled.then(|| "until all groups have settled them".to_owned()),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(", ") + if retention.paused { " (paused)" } else { "" }
}

/// The events that a request lets retention remove, such as `100 events (3.4 KiB), 7 of them undelivered`.
pub fn removal(preview: &RetentionPreview) -> String {
    let is_concealed = !preview.is_exact && preview.events > 0 && preview.bytes == 0;
    if is_concealed {
        let undelivered = if preview.undelivered > 0 { ", some or all of them undelivered" } else { "" };
        return format!("a number of events that only a caller with READ is told{undelivered}");
    }
    let at_least = if preview.is_exact { "" } else { "at least " };
    let undelivered = match preview.undelivered {
        0 => String::new(),
        undelivered => format!(", {} of them undelivered", grouped(undelivered)),
    };
    let scheduled = match preview.scheduled {
        0 => String::new(),
        scheduled => format!(" ({} still scheduled)", grouped(scheduled)),
    };
    format!(
        "{at_least}{} ({}){undelivered}{scheduled}",
        counted(preview.events, "event"),
        bytes(preview.bytes)
    )
}

/// What a boundary does with conditions, unless they see all events that it ever had.
pub fn conditions(boundary: &Boundary) -> Option<&'static str> {
    let retention = boundary.definition.as_ref()?.retention.unwrap_or_default();
    let is_accepted = retention.partial_history || retention.until_settled;
    (of(boundary).is_some() || boundary.removed_to.is_some()).then_some(if is_accepted {
        "see only the remaining events"
    } else {
        "are refused without --partial-history"
    })
}

/// Who has the hold, such as `subscriber billing`.
pub fn holder(hold: &Hold) -> String {
    let kind = match hold.kind() {
        HoldKind::Relay => return "the relay".to_owned(),
        HoldKind::Group => "group",
        HoldKind::Parked => "a parked event of group",
        HoldKind::Subscriber => "subscriber",
        HoldKind::ConditionalEvent => "the conditional event with handle",
        HoldKind::Unspecified => "hold",
    };
    format!("{kind} {}", hold.name)
}

/// Why the boundary keeps more than its limits allow at `now_ms`, and the command to run next. `hold` is its earliest, if known.
pub fn problem(boundary: &Boundary, hold: Option<&Hold>, now_ms: u64) -> Option<(String, String)> {
    let name = &boundary.definition.as_ref()?.name;
    if of(boundary)?.paused {
        let why = if boundary.paused_by_restore {
            ", because its age limit would remove restored events at once"
        } else if boundary.paused_by_clock {
            ", because the clock moved on by more than seven days at once"
        } else {
            ""
        };
        return Some((
            format!("retention of {name} is paused{why}"),
            format!("tidemark boundary change {name} --resume"),
        ));
    }
    let held_ms =
        now_ms.saturating_sub(u64::try_from(boundary.held_since?.seconds).ok()?.saturating_mul(1_000));
    let holder = hold.map_or_else(|| "a hold".to_owned(), holder);
    let what = format!("{holder} has kept {name} above its limit for {}", duration_ms(held_ms));
    (held_ms >= HELD_MS_MAX).then(|| (what, format!("tidemark boundary show {name}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::BoundaryDefinition;

    #[test]
    fn a_hold_becomes_a_problem_after_an_hour() {
        let retention = Some(Retention { max_events: Some(5), ..Default::default() });
        let boundary = Boundary {
            definition: Some(BoundaryDefinition { name: "clicks".into(), retention, ..Default::default() }),
            held_since: Some(prost_types::Timestamp { seconds: 1, nanos: 0 }),
            ..Default::default()
        };
        let hold = Hold { kind: HoldKind::Subscriber.into(), name: "billing".into(), position: None };
        assert_eq!(problem(&boundary, Some(&hold), 999 + HELD_MS_MAX), None);
        let (what, _) = problem(&boundary, Some(&hold), 1_000 + HELD_MS_MAX).unwrap();
        assert!(what.starts_with("subscriber billing has kept clicks above its limit for 1"), "{what}");
    }
}
