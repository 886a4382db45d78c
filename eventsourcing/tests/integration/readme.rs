//! The cached model, the deadline and the reaction that the README shows.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidemark_client::{EventToSave, NOTHING, NotDone, SaveRequest, v1};
use tidemark_eventsourcing::{
    BoxError, Cached, Command, DomainEvent, Model, Models, react, testing::Fixture,
};

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Event {
    Paid { booking: String, cents: u64 },
    Confirmed { booking: String },
    Overdue { booking: String },
    Cancelled { booking: String, refund: u64 },
}

impl DomainEvent for Event {}

fn paid(booking: &str) -> Model<'static, u64> {
    let payments = Event::select(["Paid"]).with("booking", booking);
    payments.fold_cached(Cached::new("paid", 1), 0, |total, event| match event {
        Event::Paid { cents, .. } => total + cents,
        _ => total,
    })
}

fn deadline(booking: &str, delay: Duration) -> Result<EventToSave, BoxError> {
    let confirmed = Event::select(["Confirmed"]).with("booking", booking);
    Ok(Event::Overdue { booking: booking.into() }.encode()?.delay(delay).fire_if(confirmed, NOTHING))
}

fn cancel(event: &v1::Event) -> Result<Option<Command<'static, BoxError>>, NotDone> {
    let Event::Overdue { booking } = Event::decode(event)? else { return Ok(None) };
    let cancelled = |booking, refund| Event::Cancelled { booking, refund }.encode();
    Ok(Some(paid(&booking).decide(move |cents| Ok(vec![cancelled(booking.clone(), cents)?]))))
}

#[tokio::test]
async fn a_booking_that_is_not_confirmed_in_time_is_refunded() {
    let test = Fixture::start().await;
    let (client, boundary) = (&test.client, test.boundary);
    test.given([Event::Confirmed { booking: "b-1".into() }]).await;
    test.given([300, 400].map(|cents| Event::Paid { booking: "b-2".into(), cents })).await;
    let deadlines = ["b-1", "b-2"].map(|booking| deadline(booking, Duration::from_millis(1)).unwrap());
    client.save(SaveRequest::new(boundary).events(deadlines)).await.unwrap();

    let group = v1::GroupDefinition { query: Some(Event::select(["Overdue"]).into()), ..Default::default() };
    let worker = client.worker(boundary, "cancellations").or_create(group, Some(v1::Position::default()));

    react(worker.limit(1), boundary, cancel).await.unwrap();
    let cancelled = Event::select(["Cancelled"]).latest().state(client, boundary).await.unwrap();
    assert_eq!(cancelled, Some(Event::Cancelled { booking: "b-2".into(), refund: 700 }));
}
