//! Audits the catalog's events: each boundary passed through its states once, and no former holder of the duty wrote
//! anything.

use std::collections::BTreeMap;

use futures::TryStreamExt;
use serde::Deserialize;
use tidemark_client::{Client, Error, Query, tag, v1};

/// The boundary whose events are the catalog.
const CATALOG: &str = "tidemark_admin";

/// The attribute with the name of the boundary that an event is about.
const NAME: &str = "boundary";

/// Events of one page.
const PAGE_EVENTS: u32 = 1_000;

/// The events of a boundary that was created.
pub(super) const CREATED: &[&str] = &["BoundaryCreated", "BoundaryActivated"];

/// The events of a boundary that was deleted.
pub(super) const DELETED: &[&str] =
    &["BoundaryCreated", "BoundaryActivated", "BoundaryDeactivated", "BoundaryDeleted"];

/// Events that the duty writes; all others come from requests.
const OF_DUTY: &[&str] = &["BoundaryActivated", "BoundaryProvisioningFailed", "BoundaryDeleted"];

/// What the duty adds to its events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct By {
    /// The node that wrote it.
    pub(super) node_id: u64,
    /// The grant under which it wrote.
    pub(super) epoch: u64,
}

/// An event that the duty wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ByDuty {
    id: u64,
    by: By,
}

/// Everything that happened to one boundary, in order.
pub(super) async fn of_boundary(client: &Client, name: &str) -> Result<Vec<v1::Event>, Error> {
    read(client, Some(Query::from(tag(NAME).eq(name)).into())).await
}

/// The whole catalog, in order.
pub(super) async fn everything(client: &Client) -> Result<Vec<v1::Event>, Error> {
    read(client, None).await
}

async fn read(client: &Client, query: Option<v1::Query>) -> Result<Vec<v1::Event>, Error> {
    let request = v1::GetEventsRequest {
        boundary: CATALOG.to_owned(),
        query,
        count: PAGE_EVENTS,
        consistency: Some(v1::ReadConsistency {
            level: Some(v1::read_consistency::Level::Linearizable(v1::Linearizable {})),
        }),
        ..v1::GetEventsRequest::default()
    };
    client.read_all(request).try_collect().await
}

/// Whether the events of a boundary are these, each once and in this order.
pub(super) fn wrong_life(events: &[v1::Event], expected: &[&str]) -> Option<String> {
    let types: Vec<&str> = events.iter().map(|event| event.event_type.as_str()).collect();
    (types != expected).then(|| format!("its history is {types:?}, not {expected:?}"))
}

/// By whom an event was written; nothing: by a request.
pub(super) fn by(event: &v1::Event) -> Option<By> {
    serde_json::from_slice(&event.metadata).ok()
}

/// The events of the duty, and those of them that do not say who wrote them.
pub(super) fn of_duty(events: &[v1::Event]) -> (Vec<ByDuty>, Vec<String>) {
    let (mut signed, mut problems) = (Vec::new(), Vec::new());
    let others = |event: &&v1::Event| OF_DUTY.contains(&event.event_type.as_str()) && !is_about_itself(event);
    for event in events.iter().filter(others) {
        let id = event.position.unwrap_or_default().prepare_position.unsigned_abs();
        match by(event) {
            Some(by) => signed.push(ByDuty { id, by }),
            None => problems.push(format!("{} at event id {id} does not say who wrote it", event.event_type)),
        }
    }
    (signed, problems)
}

/// The catalog's own boundary is begun by the first leader, before there is a duty.
fn is_about_itself(event: &v1::Event) -> bool {
    event.attributes.iter().any(|attribute| {
        attribute.key == NAME && attribute.value == Some(v1::attribute::Value::Text(CATALOG.to_owned()))
    })
}

/// Where events of the duty, in order of positions, contradict that one node at a time had it.
pub(super) fn fencing_violations(events: &[ByDuty]) -> Vec<String> {
    let mut problems = Vec::new();
    let mut begins = BTreeMap::new();
    for event in events {
        let begin = begins.entry(event.by.epoch).or_insert(event.id);
        *begin = event.id.min(*begin);
    }
    for pair in events.windows(2) {
        if pair[1].by.epoch < pair[0].by.epoch {
            problems.push(format!("epochs decrease from {:?} to {:?}", pair[0], pair[1]));
        }
    }
    for event in events {
        if event.by.epoch >= event.id {
            problems.push(format!("{event:?} is not younger than the grant it was written under"));
        }
        let later = begins.range(event.by.epoch + 1..).find(|(_, begin)| event.id > **begin);
        if let Some((epoch, begin)) = later {
            problems.push(format!("{event:?} comes after {begin}, where epoch {epoch} began"));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(id: u64, epoch: u64) -> ByDuty {
        ByDuty { id, by: By { node_id: 1, epoch } }
    }

    #[test]
    fn growing_epochs_are_in_order() {
        assert!(fencing_violations(&[event(5, 3), event(6, 3), event(9, 7)]).is_empty());
    }

    #[test]
    fn what_a_former_holder_writes_is_found_twice() {
        let problems = fencing_violations(&[event(5, 3), event(9, 7), event(10, 3)]);
        assert_eq!(problems.len(), 2, "{problems:?}");
    }

    #[test]
    fn an_event_before_its_grant_is_found() {
        assert_eq!(fencing_violations(&[event(5, 5)]).len(), 1);
    }

    #[test]
    fn an_event_that_came_twice_is_a_wrong_life() {
        let of = |event_type: &str| v1::Event { event_type: event_type.to_owned(), ..v1::Event::default() };
        let mut events = vec![of("BoundaryCreated"), of("BoundaryActivated")];
        assert_eq!(wrong_life(&events, CREATED), None);
        events.push(of("BoundaryActivated"));
        assert!(wrong_life(&events, CREATED).is_some());
    }

    #[test]
    fn an_event_of_the_duty_has_to_be_signed() {
        let of = |metadata: &'static str| v1::Event {
            event_type: "BoundaryActivated".to_owned(),
            metadata: metadata.as_bytes().into(),
            ..v1::Event::default()
        };
        let (signed, problems) = of_duty(&[of(r#"{"node_id":2,"epoch":7}"#), of("")]);
        assert_eq!(signed, [ByDuty { id: 0, by: By { node_id: 2, epoch: 7 } }]);
        assert_eq!(problems.len(), 1);
    }
}
