//! Fills a boundary as fast as possible, and reads the events back in order.

use std::{
    ops::Range,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures::future::try_join_all;
use tidemark_client::{Client, Received, SaveRequest, Subscription, v1};
use tokio::time::Instant;

use crate::processes::Error;

/// Events of one save.
const BATCH: u64 = 1_000;

/// Saves at the same time.
const WRITERS: u64 = 8;

/// Saves events with the numbers from 0 on; `save` makes the save of some of them right before it is sent. How long it took.
pub(crate) async fn fill(
    client: &Client,
    events: u64,
    save: impl Fn(Range<u64>) -> SaveRequest,
) -> Result<Duration, Error> {
    let began = Instant::now();
    let next = AtomicU64::new(0);
    let writer = || async {
        loop {
            let first = next.fetch_add(BATCH, Ordering::Relaxed);
            if first >= events {
                return Ok::<_, Error>(());
            }
            client.save(save(first..events.min(first + BATCH))).await?;
        }
    };
    try_join_all((0..WRITERS).map(|_| writer())).await?;
    Ok(began.elapsed())
}

/// Receives the given number of events and checks that their positions increase.
pub(crate) async fn take(subscription: &mut Subscription, events: u64) -> Result<(), Error> {
    let key = |position: v1::Position| (position.commit_position, position.prepare_position);
    let began = Instant::now();
    let (mut taken, mut last) = (0, subscription.position().map(key));
    while taken < events {
        if let Received::Event(event) = subscription.next().await? {
            let position = event.position.map(key);
            if position <= last {
                return Err(Error::Late {
                    what: format!("event {taken} in its order"),
                    patience: began.elapsed(),
                });
            }
            last = position;
            taken += 1;
        }
    }
    Ok(())
}
