//! Measures how the removal of a large boundary delays saves to another one.

use std::time::Duration;

use tidemark_client::{ApiError, Client, Error as ClientError, EventToSave, SaveRequest, v1};
use tokio::time::{Instant, sleep};

use super::{Error, PATIENCE, say};
use crate::processes::measure::latencies::{milliseconds, saves_during};

/// The boundary that is removed.
const LARGE: &str = "large";

/// The boundary that is saved to.
const STEADY: &str = "steady";

/// Events of one save while the large one is filled.
const BATCH: u64 = 1_000;

/// How long saves are measured before the removal.
const QUIET: Duration = Duration::from_secs(20);

/// After the last batch, until the nodes have done what is left to do.
const REST: Duration = Duration::from_secs(3);

/// Between two looks whether the large boundary is gone.
const GONE_PAUSE: Duration = Duration::from_millis(50);

/// Fills one boundary, removes it, and gives by how much the longest save to another one took longer meanwhile.
pub(super) async fn measure(client: &Client, events: u64) -> Result<Duration, Error> {
    provision(client).await?;
    fill(client, events).await?;
    sleep(REST).await;
    let quiet = saves_during(client, STEADY, sleep(QUIET)).await?.0;
    say(&format!("{} saves in quiet: {}", quiet.count(), quiet.shown()));
    let began = Instant::now();
    let (busy, removed) = saves_during(client, STEADY, remove(client)).await?;
    removed?;
    say(&format!("{} saves during the removal: {}", busy.count(), busy.shown()));
    say(&format!("removal of {events} events: {:.1} s", began.elapsed().as_secs_f64()));
    let stall = busy.max().saturating_sub(quiet.max());
    say(&format!("stall by the removal: {:.1} ms", milliseconds(stall)));
    Ok(stall)
}

/// Creates both boundaries and waits until they take events: just after a start, the duty may have no holder yet.
async fn provision(client: &Client) -> Result<(), Error> {
    let began = Instant::now();
    for name in [LARGE, STEADY] {
        let definition =
            v1::BoundaryDefinition { name: name.to_owned(), ..v1::BoundaryDefinition::default() };
        client.create_boundary(definition).await?;
        client.save(SaveRequest::new(name).event(EventToSave::new("Provisioned", &b"{}"[..]))).await?;
    }
    say(&format!("first boundaries after the start: active after {:.1} s", began.elapsed().as_secs_f64()));
    Ok(())
}

async fn fill(client: &Client, events: u64) -> Result<(), Error> {
    let began = Instant::now();
    for batch in 0..events / BATCH {
        let event = |number| EventToSave::new("Filled", format!("{{\"number\":{}}}", batch * BATCH + number));
        client.save(SaveRequest::new(LARGE).events((0..BATCH).map(event))).await?;
    }
    say(&format!("filled with {events} events in {:.1} s", began.elapsed().as_secs_f64()));
    Ok(())
}

/// Deletes the large boundary and waits until nothing of it is left.
async fn remove(client: &Client) -> Result<(), Error> {
    let began = Instant::now();
    client.delete_boundary(LARGE).await?;
    while began.elapsed() < PATIENCE {
        match client.get_boundary(LARGE).await {
            Err(ClientError::Api(ApiError::BoundaryUnknown { .. })) => return Ok(()),
            Err(error) => return Err(error.into()),
            Ok(_) => sleep(GONE_PAUSE).await,
        }
    }
    Err(Error::Late { what: "the removal of the large boundary".to_owned(), patience: PATIENCE })
}
