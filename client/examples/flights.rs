//! The program of the client's README: books seats, shows them, and sends tickets until Ctrl-C.

#![allow(clippy::print_stdout, reason = "it shows what it does")]

use serde_json::{Value, json};
use tidemark_client::{Client, Decision, EventToSave, Options, Received, event_type, tag, v1};

type Error = Box<dyn std::error::Error>;

async fn book(client: &Client, seat: u32, passenger: &str) -> Result<bool, Error> {
    let booking = client.decide("flights", event_type("SeatBooked").and(tag("seat").eq(seat)));
    // If somebody books the seat meanwhile, nothing is saved, and the closure runs again.
    let decided = booking.run(|seen| {
        if !seen.is_empty() {
            return Ok(Decision::nothing());
        }
        EventToSave::json("SeatBooked", &json!({"seat": seat, "by": passenger})).map(Decision::event)
    });
    Ok(decided.await?.written.is_some())
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let client = Client::connect(Options::from_environment()?).await?; // TIDEMARK_URL, or 127.0.0.1:7400
    client.create_boundary(v1::BoundaryDefinition { name: "flights".into(), ..Default::default() }).await?;
    for seat in 1..=30 {
        let is_booked = book(&client, seat, &format!("passenger {seat}")).await?;
        println!("{} {seat}", if is_booked { "booked" } else { "taken" });
    }

    let start = Some(v1::Position::default());
    let mut board = client.subscribe(v1::CatchUpSubscribeToEventsRequest {
        boundary: "flights".into(),
        subscriber_name: "board".into(),
        resume: true,
        after_position: start,
        ..Default::default()
    });
    while let Received::Event(event) = board.next().await? {
        println!("board shows {}", serde_json::from_slice::<Value>(&event.data)?["seat"]);
    }
    board.commit().await?;
    drop(board);

    client
        .worker("flights", "tickets")
        .or_create(v1::GroupDefinition::default(), start)
        .stop_when(async { _ = tokio::signal::ctrl_c().await })
        .run(|work| async move {
            let booking: Value = serde_json::from_slice(&work.event.data)?;
            println!("ticket for {}", booking["by"].as_str().ok_or("no passenger")?);
            Ok(()) // After an error the event comes again.
        })
        .await?;
    Ok(())
}
