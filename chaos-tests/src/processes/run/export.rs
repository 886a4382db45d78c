//! The lines of `history.ndjson`, for other checkers. `docs/internals/nemeses.md` specifies them.

use std::time::Duration;

use serde_json::{Value, json};

use super::{nemesis::Fault, round::Round};
use crate::history::{Append, Handled, Lookup, Observation, Outcome, Query, Read, Said, SeenEvent, Tag};
use crate::invariants::liveness::{Account, Poll, Transfer};

/// What happened in a round, one operation or fault each.
pub(super) fn lines(number: usize, round: &Round) -> impl Iterator<Item = Value> {
    let history = &round.history;
    let steps = history.consumed.iter().flat_map(|of| of.steps.iter().map(|step| consumer(&of.group, step)));
    (round.faults.iter().map(fault))
        .chain(history.appends.iter().map(|one| append("decided", one)))
        .chain(round.steady.iter().map(|one| append("steady", one)))
        .chain(history.reads.iter().map(read))
        .chain(history.lookups.iter().map(lookup))
        .chain(steps)
        .chain(round.transfers.iter().map(transfer))
        .chain(round.polls.iter().flat_map(poll))
        .chain([log(history.final_events())])
        .map(move |mut line| {
            line["round"] = number.into();
            line
        })
}

fn fault(fault: &Fault) -> Value {
    json!({
        "kind": "fault", "nemesis": fault.nemesis, "what": fault.what,
        "began_us": micros(fault.began), "ended_us": micros(fault.ended),
    })
}

fn transfer(Transfer { what, needs, took, is_done }: &Transfer) -> Value {
    json!({"kind": "transfer", "what": what, "needs_us": micros(*needs), "took_us": micros(*took), "done": is_done})
}

fn poll(poll: &Poll) -> impl Iterator<Item = Value> {
    poll.nodes.iter().map(|(node, Account { status, is_ready, alerts })| {
        let status = status.as_ref().map(|status| {
            let problems = status.problems.iter().map(|one| format!("{:?}: {}", one.severity, one.what));
            json!({
                "term": status.term, "log": status.log_index, "committed": status.committed_index,
                "applied": status.applied_index, "problems": Value::from_iter(problems),
            })
        });
        json!({
            "kind": "poll", "node": node, "began_us": micros(poll.during.start), "ended_us": micros(poll.during.end),
            "status": status, "ready": is_ready, "alerts": alerts,
        })
    })
}

fn append(boundary: &str, append: &Append) -> Value {
    let observed =
        |one: &Observation| json!({"query": query(&one.query), "position": one.position.to_string()});
    let mut line = json!({
        "kind": "append", "boundary": boundary, "client": append.client,
        "began_us": micros(append.began), "ended_us": micros(append.ended), "events": append.event_ids,
        "key": append.idempotency_key, "observations": Value::from_iter(append.context.iter().map(observed)),
    });
    let (outcome, detail) = match &append.outcome {
        Outcome::Acknowledged { position } => ("acknowledged", position.to_string()),
        Outcome::Rejected { why } => ("rejected", why.clone()),
        Outcome::Conflict { observation, actual, .. } => {
            line["conflict"] = json!({"observation": observation, "actual": actual.to_string()});
            ("conflict", format!("{observation} is at {actual}"))
        }
        Outcome::Unknown => ("unknown", String::new()),
    };
    (line["outcome"], line["detail"]) = (outcome.into(), detail.into());
    line
}

fn read(read: &Read) -> Value {
    let add = |sum, event: &SeenEvent| {
        crc32c::crc32c_append(sum, format!("{} {}\n", event.position, event.event_id).as_bytes())
    };
    json!({
        "kind": "read", "client": read.client, "node": read.node, "level": format!("{:?}", read.level),
        "began_us": micros(read.began), "ended_us": micros(read.ended), "events": read.events.len(),
        "last": read.events.last().map(|event| event.position.to_string()), "checksum": read.events.iter().fold(0, add),
    })
}

fn lookup(lookup: &Lookup) -> Value {
    json!({
        "kind": "lookup", "level": format!("{:?}", lookup.level), "query": query(&lookup.query),
        "began_us": micros(lookup.began), "ended_us": micros(lookup.ended), "position": lookup.position.to_string(),
    })
}

fn consumer(group: &str, step: &Handled) -> Value {
    let (stream, at, what) = match step {
        Handled::Delivered(of) => {
            (of.stream, of.at, format!("{} delivered, attempt {}", of.event.event_id, of.attempt))
        }
        Handled::Said(Said { stream, at, event_id, attempt, word, answer, .. }) => {
            (*stream, *at, format!("{event_id}, attempt {attempt}: {word:?}, answer {answer:?}"))
        }
        Handled::Left { stream, at } => (*stream, *at, "left".to_owned()),
    };
    json!({"kind": "consumer", "group": group, "stream": stream, "began_us": micros(at), "what": what})
}

fn log(events: &[SeenEvent]) -> Value {
    let event = |SeenEvent { position, event_id, facts }: &SeenEvent| json!({"position": position.to_string(), "id": event_id, "type": facts.event_type, "fields": facts.fields});
    json!({"kind": "log", "log": Value::from_iter(events.iter().map(event))})
}

fn query(Query(criteria): &Query) -> Value {
    let criterion = |tags: &Vec<Tag>| Value::from_iter(tags.iter().map(|tag| json!([tag.key, tag.value])));
    criteria.iter().map(criterion).collect()
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
