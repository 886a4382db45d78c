//! Audits the deadlines against the events in the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde::Deserialize;
use tidemark_client::{Client, v1};
use v1::get_scheduled_outcome_response::Outcome;

use crate::{ANSWERS, Deadline, DeadlineError, OVERDUE, Plan, SCHEDULED, outcomes};

/// What the audits found. Each list is empty if its audit holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Report {
    /// Flights that were scheduled.
    pub flights: usize,
    /// Flights that are overdue.
    pub overdue: usize,
    /// Flights that are overdue and have departed or were cancelled, or the other way round.
    pub wrong: Vec<String>,
    /// Flights that are overdue more than once.
    pub repeated: Vec<String>,
    /// Deadlines whose outcome is not what the log says.
    pub wrong_reasons: Vec<String>,
}

impl Report {
    /// Whether every audit holds.
    pub fn holds(&self) -> bool {
        self.wrong.is_empty() && self.repeated.is_empty() && self.wrong_reasons.is_empty()
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} flights, {} of them overdue", self.flights, self.overdue)?;
        let mut line = |audit: &str, found: &[String]| match found {
            [] => writeln!(f, "{audit:<8} ok"),
            [first, ..] => writeln!(f, "{audit:<8} FAILED {} times, first: {first}", found.len()),
        };
        line("overdue", &self.wrong)?;
        line("once", &self.repeated)?;
        line("reasons", &self.wrong_reasons)
    }
}

/// Reads all events and the outcomes of the deadlines, and audits them.
pub async fn audit(client: &Client, plan: &Plan, deadlines: &[Deadline]) -> Result<Report, DeadlineError> {
    let request = v1::ReadEventsRequest { boundary: plan.boundary.clone(), ..Default::default() };
    let (mut reader, mut events) = (client.read_events(request), Vec::new());
    while let Some(event) = reader.next().await? {
        events.push(event);
    }
    let outcomes = outcomes(client, plan, deadlines).await?;
    let outcomes = outcomes.into_iter().map(|found| found.outcome);
    Ok(audit_events(&events, &deadlines.iter().cloned().zip(outcomes).collect::<Vec<_>>())?)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct OfFlight {
    flight_id: String,
}

/// A position that can be looked up.
type Place = (i64, i64);

fn place(position: Option<&v1::Position>) -> Place {
    position.map_or((-1, -1), |at| (at.commit_position, at.prepare_position))
}

fn audit_events(
    events: &[v1::Event],
    deadlines: &[(Deadline, Option<Outcome>)],
) -> Result<Report, serde_json::Error> {
    let mut scheduled = BTreeSet::new();
    let (mut answered, mut overdue) = (BTreeMap::new(), BTreeMap::new());
    let mut report = Report::default();
    for event in events {
        let OfFlight { flight_id } = serde_json::from_slice(&event.data)?;
        let at = place(event.position.as_ref());
        match event.event_type.as_str() {
            SCHEDULED => {
                scheduled.insert(flight_id);
            }
            OVERDUE => {
                let earlier = overdue.insert(flight_id.clone(), at);
                report.repeated.extend(earlier.map(|_| flight_id));
            }
            answer if ANSWERS.contains(&answer) => {
                answered.insert(flight_id, at);
            }
            _ => {}
        }
    }
    (report.flights, report.overdue) = (scheduled.len(), overdue.len());
    let is_wrong = |flight: &&String| answered.contains_key(*flight) == overdue.contains_key(*flight);
    report.wrong = scheduled.iter().filter(is_wrong).cloned().collect();
    for (deadline, outcome) in deadlines {
        let (at, log) = match outcome {
            Some(Outcome::Happened(position)) => (place(Some(position)), &overdue),
            Some(Outcome::Dropped(dropped)) => (place(dropped.actual.as_ref()), &answered),
            Some(Outcome::Pending(_) | Outcome::Cancelled(_)) | None => ((-1, -1), &answered),
        };
        if log.get(&deadline.flight) != Some(&at) {
            report.wrong_reasons.push(deadline.flight.clone());
        }
    }
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(prepare_position: i64) -> v1::Position {
        v1::Position { commit_position: 1, prepare_position }
    }

    fn event(number: i64, event_type: &str, flight: &str) -> v1::Event {
        v1::Event {
            position: Some(at(number)),
            event_type: event_type.to_owned(),
            data: format!(r#"{{"flightId":"{flight}"}}"#).into(),
            ..Default::default()
        }
    }

    /// One flight departs, one is cancelled, one does neither.
    fn good() -> (Vec<v1::Event>, Vec<(Deadline, Option<Outcome>)>) {
        let events = vec![
            event(1, SCHEDULED, "a"),
            event(2, SCHEDULED, "b"),
            event(3, SCHEDULED, "c"),
            event(4, "FlightDeparted", "a"),
            event(5, "FlightCancelled", "b"),
            event(6, "FlightArrived", "a"),
            event(7, OVERDUE, "c"),
        ];
        let dropped =
            |number| Outcome::Dropped(v1::ContextConflict { actual: Some(at(number)), ..Default::default() });
        let outcomes = [("a", dropped(4)), ("b", dropped(5)), ("c", Outcome::Happened(at(7)))];
        let deadline = |flight: &str| Deadline { flight: flight.to_owned(), handle: 1 };
        (events, outcomes.map(|(flight, outcome)| (deadline(flight), Some(outcome))).to_vec())
    }

    #[test]
    fn the_right_flights_pass() {
        let (events, deadlines) = good();
        let report = audit_events(&events, &deadlines).expect("readable");
        assert!(report.holds(), "{report}");
        assert_eq!((report.flights, report.overdue), (3, 1));
    }

    #[test]
    fn each_audit_can_fail() {
        let (events, deadlines) = good();
        let missing = audit_events(&events[..6], &deadlines).expect("readable");
        assert_eq!((missing.wrong, missing.wrong_reasons), (vec!["c".to_owned()], vec!["c".to_owned()]));
        let false_alarm = [&events[..], &[event(8, OVERDUE, "a")]].concat();
        assert_eq!(audit_events(&false_alarm, &deadlines).expect("readable").wrong, ["a"]);
        let twice = [&events[..], &[event(8, OVERDUE, "c")]].concat();
        assert_eq!(audit_events(&twice, &deadlines).expect("readable").repeated, ["c"]);
        let mut undecided = deadlines;
        undecided[0].1 = None;
        assert_eq!(audit_events(&events, &undecided).expect("readable").wrong_reasons, ["a"]);
    }
}
