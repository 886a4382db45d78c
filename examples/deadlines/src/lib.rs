//! Deadlines over Tidemark: flights that neither depart nor are cancelled within a window are overdue.
//!
//! The application needs no timer. It saves each flight with a conditional event, which happens at the end of the
//! window only if the flight has neither departed nor been cancelled.

mod audit;
mod log;

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;
use tidemark_client::{Client, Error, EventToSave, NOTHING, SaveRequest, event_type, tag, v1};

pub use audit::{Report, audit};
pub use log::{LogError, Recorded, read_log};

/// The event type that starts a deadline.
pub const SCHEDULED: &str = "FlightScheduled";

/// The event types that meet a deadline.
pub const ANSWERS: [&str; 2] = ["FlightDeparted", "FlightCancelled"];

/// The event type of a missed deadline.
pub const OVERDUE: &str = "FlightOverdue";

/// Events that are saved together.
const BATCH: usize = 100;

/// Outcomes that are asked for at the same time.
const QUESTIONS: usize = 64;

/// How often to check whether all windows are over.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// What to do.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The boundary that the flights are replayed into.
    pub boundary: String,
    /// How long a flight has after it was scheduled.
    pub window: Duration,
}

/// The deadline of a flight, and the handle that it has until it is decided.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Deadline {
    /// The flight.
    pub flight: String,
    /// Names the event that may happen.
    pub handle: u64,
}

/// What can go wrong.
#[derive(Debug, thiserror::Error)]
pub enum DeadlineError {
    /// The cluster refused or did not answer.
    #[error(transparent)]
    Client(#[from] Error),
    /// An event cannot be written as JSON.
    #[error("an event cannot be written: {0}")]
    Event(#[from] serde_json::Error),
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Overdue<'a> {
    flight_id: &'a str,
}

/// Creates the boundary with an index on flights, by which deadlines are decided.
pub async fn open(client: &Client, plan: &Plan) -> Result<(), DeadlineError> {
    let name = plan.boundary.clone();
    client.create_boundary(v1::BoundaryDefinition { name, ..Default::default() }).await?;
    let field =
        v1::IndexField { json_key: "flightId".to_owned(), value_type: v1::IndexValueType::Text.into() };
    let by_flight =
        v1::IndexDefinition { name: "by_flight".to_owned(), fields: vec![field], ..Default::default() };
    client.create_index(plan.boundary.as_str(), by_flight).await?;
    Ok(())
}

/// Saves the recorded events in their order, each scheduled flight with its deadline. A repeat writes nothing again and
/// gives the same deadlines.
pub async fn replay(
    client: &Client,
    plan: &Plan,
    events: &[Recorded],
) -> Result<Vec<Deadline>, DeadlineError> {
    let mut deadlines = Vec::new();
    for (number, batch) in events.chunks(BATCH).enumerate() {
        let mut request = SaveRequest::new(plan.boundary.as_str()).idempotency_key(format!("batch {number}"));
        let mut flights = Vec::new();
        for recorded in batch {
            request = request.event(recorded.to_event()?);
            if recorded.event_type == SCHEDULED {
                request = request.event(deadline(recorded.flight(), plan.window)?);
                flights.push(recorded.flight().to_owned());
            }
        }
        let handles = client.save(request).await?.handles;
        let both = flights.into_iter().zip(handles);
        deadlines.extend(both.map(|(flight, handle)| Deadline { flight, handle }));
    }
    Ok(deadlines)
}

/// Happens when the window is over, unless the flight has departed or was cancelled by then.
fn deadline(flight: &str, window: Duration) -> Result<EventToSave, DeadlineError> {
    let [departed, cancelled] = ANSWERS.map(|answer| event_type(answer).and(tag("flightId").eq(flight)));
    let overdue = EventToSave::json(OVERDUE, &Overdue { flight_id: flight })?;
    Ok(overdue.delay(window).fire_if(departed.or(cancelled), NOTHING))
}

/// Waits until all windows are over.
pub async fn wait(client: &Client, plan: &Plan) -> Result<(), DeadlineError> {
    let request =
        v1::ListScheduledRequest { boundary: plan.boundary.clone(), count: 1, ..Default::default() };
    while !client.list_scheduled(request.clone()).await?.events.is_empty() {
        tokio::time::sleep(LOOK_AGAIN).await;
    }
    Ok(())
}

/// The outcome of each deadline, in the given order.
async fn outcomes(
    client: &Client,
    plan: &Plan,
    deadlines: &[Deadline],
) -> Result<Vec<v1::GetScheduledOutcomeResponse>, Error> {
    let ask = |deadline: &Deadline| client.scheduled_outcome(plan.boundary.as_str(), deadline.handle);
    stream::iter(deadlines.iter().map(ask)).buffered(QUESTIONS).try_collect().await
}
