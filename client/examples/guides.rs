//! The Rust code of the manual. The argument names a page, such as `subscriptions`; run that page's commands first.
//!
//! `scripts/check/check-docs.py` runs each part, and checks that the pages quote it verbatim.

#![allow(clippy::print_stdout, reason = "it shows what it does")]

use std::time::Duration;

use serde_json::{Value, json};
use tidemark_client::{
    Client, Decision, EventToSave, NOTHING, NotDone, Options, Received, SaveRequest, event_type, tag, v1,
};

type Error = Box<dyn std::error::Error>;

#[tokio::main]
async fn main() -> Result<(), Error> {
    let connect = async || Client::connect(Options::from_environment()?).await;
    match std::env::args().nth(1).as_deref() {
        Some("getting-started") => getting_started().await,
        Some("conditional-appends") => conditional_appends(connect().await?).await,
        Some("subscriptions") => subscriptions(connect().await?).await,
        Some("consumer-groups") => consumer_groups(connect().await?).await,
        Some("scheduled-events") => scheduled_events(connect().await?).await,
        Some("nats") => nats(connect().await?).await,
        _ => Err("name `getting-started` or a page of docs/guides, such as `subscriptions`".into()),
    }
}

async fn getting_started() -> Result<(), Error> {
    let client = Client::connect(Options::from_environment()?).await?;
    let placed = EventToSave::json("OrderPlaced", &json!({"orderId": "o-2", "amount": 42}))?;
    client.save(SaveRequest::new("orders").event(placed)).await?;
    Ok(())
}

async fn conditional_appends(client: Client) -> Result<(), Error> {
    for order in ["o-2", "o-3", "o-4"] {
        let uses = event_type("CouponRedeemed").and(tag("code").eq("SPRING"));
        let decision = client.decide("orders", uses).run(|seen| {
            if seen.events().count() >= 2 {
                return Ok(Decision::nothing());
            }
            let data = json!({"code": "SPRING", "orderId": order});
            EventToSave::json("CouponRedeemed", &data).map(Decision::event)
        });
        println!("{order} {}", if decision.await?.written.is_some() { "redeemed" } else { "too late" });
    }
    Ok(())
}

async fn subscriptions(client: Client) -> Result<(), Error> {
    let mut sales = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
        boundary: "sales".into(),
        subscriber_name: "revenue".into(),
        resume: true,
        after_position: Some(v1::Position::default()), // Where to start without a checkpoint.
        ..Default::default()
    });
    while let Received::Event(event) = sales.next().await? {
        println!("amount {}", serde_json::from_slice::<Value>(&event.data)?["amount"]);
    }
    sales.commit().await?;
    Ok(())
}

async fn consumer_groups(client: Client) -> Result<(), Error> {
    let by_customer = v1::GroupDefinition { ordered_by: "customer".into(), ..Default::default() };
    client
        .worker("invoices", "mailer")
        .or_create(by_customer, Some(v1::Position::default()))
        .limit(2) // A service would use `stop_when` with its shutdown signal.
        .run(|work| async move {
            let invoice: Value = serde_json::from_slice(&work.event.data)?;
            let id = invoice["invoiceId"].as_str().ok_or_else(|| NotDone::park("no invoice id"))?;
            println!("mailed {id}");
            Ok(())
        })
        .await?;
    Ok(())
}

async fn scheduled_events(client: Client) -> Result<(), Error> {
    let booking = json!({"bookingId": "b-3"});
    let paid = event_type("Paid").and(tag("bookingId").eq("b-3"));
    let booked = EventToSave::json("Booked", &booking)?;
    let overdue =
        EventToSave::json("Overdue", &booking)?.delay(Duration::from_secs(900)).fire_if(paid, NOTHING);
    client.save(SaveRequest::new("bookings").events([booked, overdue])).await?;
    Ok(())
}

/// Builds the header from the first event, so that the example needs no NATS client.
async fn nats(client: Client) -> Result<(), Error> {
    let request = v1::GetEventsRequest { boundary: "parcels".into(), count: 1, ..Default::default() };
    let events = client.get_events(request).await?.events;
    let first = events.first().and_then(|event| event.position).ok_or("`parcels` is empty")?;
    let header = format!("1/{}/{}", first.commit_position, first.prepare_position);

    let [_incarnation, commit, prepare] = header.split('/').collect::<Vec<_>>()[..] else {
        return Err("invalid Tidemark-Position".into());
    };
    let position =
        Some(v1::Position { commit_position: commit.parse()?, prepare_position: prepare.parse()? });
    let request = v1::GetEventsRequest {
        boundary: "parcels".into(),
        from_position: position,
        count: 1,
        ..Default::default()
    };
    match client.get_events(request).await?.events.first() {
        Some(event) if event.position == position => println!("{}", String::from_utf8_lossy(&event.data)),
        _ => println!("the event has expired or was removed"),
    }
    Ok(())
}
