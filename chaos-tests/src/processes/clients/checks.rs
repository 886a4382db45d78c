//! Compares what a driver was told and has said with the events that are stored.

use serde_json::{Value, json};

use super::{
    Problem,
    values::{expect, items, shown},
};

/// How many stored events have the type and the data of `event`.
pub(super) fn copies(stored: &[Value], event: &Value) -> usize {
    stored.iter().filter(|other| other["type"] == event["type"] && other["data"] == event["data"]).count()
}

/// Each event of each save is stored once, and the save's answer names its last one. The events must differ.
pub(super) fn written_once(stored: &[Value], saves: &[(&Value, &Value)]) -> Result<(), Problem> {
    for (command, answer) in saves {
        let events = items(&command["events"]);
        if let Some((event, copies)) =
            events.iter().map(|event| (event, copies(stored, event))).find(|(_, copies)| *copies != 1)
        {
            return Err(format!("{} is stored {copies} times", shown(event)));
        }
        let last = events.last().ok_or("the command saves no events")?;
        let named =
            stored.iter().find(|event| event["position"] == answer["position"]).unwrap_or(&Value::Null);
        let wanted = json!({"type": last["type"], "data": last["data"], "write_id": answer["write_id"]});
        expect(&wanted, named).map_err(|problem| format!("the event at the answer's position: {problem}"))?;
    }
    Ok(())
}

/// The facts of a decision all end with an event of the same save.
pub(super) fn one_state(seen: &Value) -> Result<(), Problem> {
    let saves =
        Vec::from_iter(items(seen).iter().map(|events| items(events).last().map(|last| &last["write_id"])));
    if saves.iter().all(|save| save.is_some() && *save == saves[0]) {
        return Ok(());
    }
    Err(format!("the facts end with different saves: {saves:?}"))
}

/// All stored events came, once and in order.
pub(super) fn received_once(stored: &[Value], received: Vec<Value>) -> Result<(), Problem> {
    if stored.is_empty() {
        return Err("no event is stored".to_owned());
    }
    expect(&stored.into(), &received.into()).map_err(|problem| format!("what was received: {problem}"))
}

/// Each stored event went to a handler once, in any order.
pub(super) fn handled_once(stored: &[Value], mut handled: Vec<Value>) -> Result<(), Problem> {
    handled
        .sort_by_cached_key(|event| stored.iter().position(|other| other["position"] == event["position"]));
    received_once(stored, handled)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn events(types: &str) -> Vec<Value> {
        types
            .chars()
            .map(|name| json!({"position": name, "type": name, "data": "{}", "write_id": "w"}))
            .collect()
    }

    #[test]
    fn a_missing_a_repeated_and_a_misplaced_event_are_found() {
        let (stored, command) = (events("abc"), json!({"events": events("ab")}));
        assert_eq!(written_once(&stored, &[(&command, &stored[1])]), Ok(()));
        for (stored, answer) in [("bc", 1), ("abb", 1), ("abc", 0)] {
            assert!(
                written_once(&events(stored), &[(&command, &events("abc")[answer])]).is_err(),
                "{stored}"
            );
        }
        for (came, is_in_order, is_once) in
            [("abc", true, true), ("acb", false, true), ("ab", false, false), ("abb", false, false)]
        {
            assert_eq!(received_once(&stored, events(came)).is_ok(), is_in_order, "{came}");
            assert_eq!(handled_once(&stored, events(came)).is_ok(), is_once, "{came}");
        }
    }
}
