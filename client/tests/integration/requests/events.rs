//! The builders of saves, counts, dependents, and scheduled events.

use std::time::Duration;

use tidemark_client::v1::{
    self, attribute::Value, event_to_save::Delivery, get_scheduled_outcome_response::Outcome,
};
use tidemark_client::{EventToSave, SaveRequest, tag};

use super::{AnyMethod, not_found, removes, returns_answer, sends};
use crate::mock::{at, events};

#[test]
fn the_builders_fill_in_times_and_conditions() {
    let (event, paid) = (|| EventToSave::new("Due", "a"), || tag("paid").eq(true));
    let built = SaveRequest::new("shop").observe_after(paid(), at(1)).events([
        event().content_type("text/plain").text_attribute("by", "anna"),
        event().deliver_at_ms(5).fire_if(paid(), at(2)).fire_if_none_after(paid(), at(3)),
        event().delay(Duration::from_secs(6)),
    ]);

    let exactly = |number| message!(Observation, query: v1::Query::from(paid()), position: at(number));
    let after = |number| message!(Observation, query: v1::Query::from(paid()), after: at(number));
    let by = message!(Attribute, key: "by", value: Value::Text("anna".into()));
    let events = [
        message!(EventToSave, content_type: "text/plain", attributes: [by]),
        message!(EventToSave, delivery: Delivery::DeliverAtMs(5), fire_if: [exactly(2), after(3)]),
        message!(EventToSave, delivery: Delivery::DelayMs(6000)),
    ];
    let events = events.map(|rest| v1::EventToSave { event_type: "Due".into(), data: "a".into(), ..rest });
    let save = message!(SaveEventsRequest, boundary: "shop", consistency: [after(1)], events: events);
    assert_eq!(built, save.into());
}

#[tokio::test]
async fn a_count_adds_its_pages_up_to_the_head_of_the_first() {
    let node = AnyMethod::start();
    let counts = node.method("EventStore/CountEvents", v1::CountEventsResponse::default());
    counts.on(|before, _: &v1::CountEventsRequest| {
        let next = (before == 0).then(|| at(4));
        vec![Ok(message!(CountEventsResponse, count: 3_u64, next_position: next, head_position: at(9)))]
    });
    assert_eq!(node.client().count_events(Default::default()).await.unwrap().count, 6);
    assert_eq!(counts.asked()[1], message!(CountEventsRequest, from_position: at(4), until_position: at(9)));
}

#[tokio::test]
async fn the_dependents_of_an_event_are_read() {
    let get = message!(GetDependentsRequest, boundary: "shop", position: at(1));
    let answer = message!(GetDependentsResponse, dependents: [message!(Dependent, position: at(2))]);
    returns_answer("EventStore/GetDependents", get, answer, async |c, r| c.get_dependents(r).await).await;
}

const CANCEL: &str = "Schedules/CancelScheduled";
const RESCHEDULE: &str = "Schedules/RescheduleScheduled";

#[tokio::test]
async fn a_scheduled_event_is_listed_moved_and_cancelled() {
    let list = message!(ListScheduledRequest, boundary: "shop");
    let page = message!(ListScheduledResponse, events: events([1]));
    returns_answer("Schedules/ListScheduled", list, page, async |c, r| c.list_scheduled(r).await).await;

    let request = message!(RescheduleScheduledRequest, boundary: "shop", position: at(1), deliver_at_ms: 5);
    let moved = message!(RescheduleScheduledResponse, position: at(2));
    assert_eq!(
        sends(RESCHEDULE, request, moved, async |c| c.reschedule("shop", at(1), 5).await).await,
        at(2)
    );

    let cancel = message!(CancelScheduledRequest, boundary: "shop", position: at(2));
    removes(CANCEL, cancel, not_found(), async |c| c.cancel_scheduled("shop", at(2)).await).await;
}

#[tokio::test]
async fn a_conditional_event_is_named_by_its_handle() {
    let request = message!(RescheduleScheduledRequest, boundary: "shop", handle: 7_u64, deliver_at_ms: 5);
    sends(RESCHEDULE, request, (), async |c| c.reschedule_conditional("shop", 7, 5).await).await;

    let cancel = message!(CancelScheduledRequest, boundary: "shop", handle: 7_u64);
    removes(CANCEL, cancel, not_found(), async |c| c.cancel_conditional("shop", 7).await).await;

    let get = message!(GetScheduledOutcomeRequest, boundary: "shop", handle: 7_u64);
    let happened = message!(GetScheduledOutcomeResponse, outcome: Outcome::Happened(at(2)));
    returns_answer("Schedules/GetScheduledOutcome", get, happened, async |c, _| {
        c.scheduled_outcome("shop", 7).await
    })
    .await;
}
