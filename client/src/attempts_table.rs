//! Writes down what this client does after each kind of failed attempt. The tests of the other clients read that table.

use base64::{Engine, prelude::BASE64_STANDARD};
use prost::Message;
use serde_json::{Value, json};
use tidemark_proto::v1::{self, LimitKind, Reason, UnknownCause, error::Detail};
use tidemark_proto::{ApiError, MIN_FREE_BYTES_LIMIT, QUOTA_STORED_BYTES_LIMIT};
use tokio::time::Instant;
use tonic::{Code, Status};

use crate::multiplexed::no_answer;
use crate::node::failure_of;
use crate::options::Options;
use crate::retry::{Attempts, Failure};
use crate::topology::Topology;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../clients/conformance/attempts.json");
const ASKED: &str = "asked.invalid:1";
const NEXT: &str = "next.invalid:1";
const HINTED: &str = "hinted.invalid:1";

/// The details that a reason may come with, by their names in the table.
fn details(reason: Reason) -> Vec<(String, Option<Detail>)> {
    let hint = |address: &str| Detail::LeaderHint(v1::LeaderHint { node_id: 3, address: address.to_owned() });
    let limit = |limit: &str, kind: LimitKind| {
        let exceeded = v1::LimitExceeded { limit: limit.to_owned(), kind: kind.into(), ..Default::default() };
        (format!(" of {limit}"), Some(Detail::LimitExceeded(exceeded)))
    };
    let cause = |cause: UnknownCause| {
        let unknown = v1::OutcomeUnknown { cause: cause.into() };
        (format!(" with {}", cause.as_str_name()), Some(Detail::OutcomeUnknown(unknown)))
    };
    let level = |feature_level| {
        let outdated = v1::MemberOutdated { feature_level, ..Default::default() };
        (format!(" at level {feature_level}"), Some(Detail::MemberOutdated(outdated)))
    };
    let somewhere = Some(v1::Position::default());
    let conflict = v1::ContextConflict { expected: somewhere, actual: somewhere, ..Default::default() };
    match reason {
        Reason::NotLeader => vec![
            (String::new(), None),
            (" with a hint".to_owned(), Some(hint(HINTED))),
            (" with a hint at itself".to_owned(), Some(hint(ASKED))),
            (" with a hint that is no address".to_owned(), Some(hint("nowhere"))),
        ],
        Reason::LimitExceeded => vec![
            limit("max_event_bytes", LimitKind::Size),
            limit("queue_requests", LimitKind::Queue),
            limit("connections", LimitKind::Queue),
            limit(MIN_FREE_BYTES_LIMIT, LimitKind::Queue),
            limit(QUOTA_STORED_BYTES_LIMIT, LimitKind::Queue),
        ],
        Reason::OutcomeUnknown => {
            [UnknownCause::LeadershipLost, UnknownCause::Deadline, UnknownCause::Stopping].map(cause).into()
        }
        Reason::OtherCluster => {
            vec![(String::new(), Some(Detail::Subject(v1::Subject { what: "0".repeat(32) })))]
        }
        Reason::MemberOutdated => vec![level(0), level(1)],
        _ => [
            None,
            Some(Detail::Subject(v1::Subject::default())),
            Some(Detail::BoundaryUnavailable(v1::BoundaryUnavailable::default())),
            Some(Detail::InvalidArgument(v1::InvalidArgument::default())),
            Some(Detail::ContextConflict(conflict)),
            Some(Detail::NotCaughtUp(v1::NotCaughtUp::default())),
            Some(Detail::TrackingNotAdvanced(v1::TrackingNotAdvanced::default())),
            Some(Detail::ScanBudgetExceeded(v1::ScanBudgetExceeded::default())),
            Some(Detail::SubscriberBusy(v1::SubscriberBusy::default())),
            Some(Detail::HistoryRemoved(v1::HistoryRemoved::default())),
            Some(Detail::HistoryLost(v1::HistoryLost::default())),
        ]
        .into_iter()
        .find(|detail| error(reason, detail.clone()).reason() == reason)
        .map(|detail| vec![(String::new(), detail)])
        .expect("each reason has one of these details"),
    }
}

fn error(reason: Reason, detail: Option<Detail>) -> ApiError {
    v1::Error { reason: reason.into(), detail, ..Default::default() }.into()
}

/// What follows if `failure` ends the first attempt of a call.
fn row(name: &str, mut row: Value, failure: &Failure) -> Value {
    let topology = Topology::new(Options::new([ASKED, NEXT, HINTED]), None).expect("the addresses are valid");
    let asked = topology.preferred();
    topology.learn_from(&asked, failure);
    let mut attempts = Attempts::until(Instant::now());
    row["name"] = name.into();
    row["again"] = match attempts.next_pause(failure.clone()) {
        Err(_) => "no",
        Ok(pause) if pause.is_zero() => "at once",
        Ok(_) => "after a pause",
    }
    .into();
    row["may_be_written"] = attempts.may_have_been_done().into();
    row["goes_to"] = topology.preferred().address().into();
    row["is_avoided"] = asked.is_avoided().into();
    row
}

fn refusal(name: &str, error: v1::Error) -> Value {
    // Without the message, so that better wording does not change the table.
    let error = v1::Error { message: String::new(), ..error };
    let sent = json!({"code": error.code, "error": BASE64_STANDARD.encode(error.encode_to_vec())});
    row(name, sent, &failure_of(&ApiError::from(error).into()))
}

fn table() -> String {
    let mut rows = vec![row("not sent", json!({}), &Failure::NotSent(no_answer()))];
    for code in (1..=16).map(Code::from_i32) {
        let status = Status::new(code, "");
        rows.push(row(&format!("status {code:?}"), json!({"code": code as i32}), &failure_of(&status)));
    }
    for reason in (1..).map_while(|number| Reason::try_from(number).ok()) {
        for (with, detail) in details(reason) {
            rows.push(refusal(&format!("{}{with}", reason.as_str_name()), error(reason, detail).into()));
        }
    }
    for code in [Code::FailedPrecondition, Code::Unavailable] {
        let unknown = v1::Error { code: code as i32, reason: 1000, ..Default::default() };
        rows.push(refusal(&format!("an unknown reason with {code:?}"), unknown));
    }
    let rows = Vec::from_iter(rows.into_iter().map(|mut row| {
        row.sort_all_objects();
        format!("  {row}")
    }));
    format!("{{\"nodes\": {}, \"attempts\": [\n{}\n]}}\n", json!([ASKED, NEXT, HINTED]), rows.join(",\n"))
}

#[tokio::test]
async fn the_table_for_the_other_clients_says_what_this_one_does() {
    if std::env::var_os("WRITE_ATTEMPTS").is_some() {
        std::fs::write(FILE, table()).expect("the working copy can be written");
    }
    let written = std::fs::read_to_string(FILE).expect("the working copy has the table");
    assert!(written == table(), "attempts.json is out of date: run make fix");
}
