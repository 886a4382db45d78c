//! Very many events expire and are removed, while others save and read.

use std::time::Duration;

use tidemark_client::{Client, EventToSave, SaveRequest, v1};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::{Args, Error, SCHEDULED, STEADY, date_ms, fill_for_a_moment, now_ms, until};
use crate::processes::{
    measure::latencies::{milliseconds, saves_during},
    servers::{PATIENCE, client_of, client_of_all, say},
};

/// Removal holds up the save of another event for no longer than this.
const STALL_MAX: Duration = Duration::from_millis(50);

/// How long saves are measured before the first event expires.
const QUIET: Duration = Duration::from_secs(10);

/// After the last save, until the nodes have done what is left to do.
const REST: Duration = Duration::from_secs(3);

/// Events expire over this many milliseconds, so that reads find some that have and some that have not.
const SPREAD_MS: u64 = 2_000;

/// Events of one read.
const PAGE_EVENTS: u32 = 100;

/// Between two reads of one reader.
const READ_PAUSE: Duration = Duration::from_millis(20);

/// Between two looks at what is left.
const LOOK: Duration = Duration::from_millis(100);

/// What a reader has found.
#[derive(Clone, Copy, Debug, Default)]
struct Read {
    pages: u64,
    /// Pages that held events, some of which have expired by now.
    telling: u64,
    /// Events that had expired by the clock of the very view that they came from.
    expired: u64,
    /// How long after its time, by this machine's clock, the latest event was asked for and still returned.
    latest_ms: i64,
}

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.start(3, &[], &[SCHEDULED, STEADY]).await?;
    let client = client_of_all(&cluster).await?;
    let moment_ms = fill_for_a_moment(&client, args.events, QUIET + REST, |boundary, numbers, moment_ms| {
        let ttl = until(moment_ms);
        let event = |number| {
            // As with a lifetime that all have in common: what was saved first expires first.
            let spread = Duration::from_millis(number * SPREAD_MS / args.events);
            EventToSave::new("Expiring", format!("{{\"number\":{number}}}")).ttl(ttl + spread)
        };
        SaveRequest::new(boundary).events(numbers.map(event))
    })
    .await?;
    let mut readers = Vec::new();
    for address in cluster.client_addresses() {
        readers.push(Reader(tokio::spawn(read(client_of([address]).await?, moment_ms))));
    }
    sleep(until(moment_ms).saturating_sub(QUIET)).await;
    let (quiet, ()) = saves_during(&client, STEADY, sleep(until(moment_ms))).await?;
    let removal = wait_gone(&client);
    let (busy, removed) = saves_during(&client, STEADY, removal).await?;
    removed?;
    let took_ms = now_ms() - moment_ms;
    let mut problems = Vec::new();
    let mut total = Read::default();
    for mut reader in readers {
        let read = (&mut reader.0).await.expect("it does not panic")?;
        total.pages += read.pages;
        total.telling += read.telling;
        total.expired += read.expired;
        total.latest_ms = total.latest_ms.max(read.latest_ms);
    }
    cluster.kill_all().await?;
    let stall = busy.max().saturating_sub(quiet.max());
    say(&format!(
        "expiry: {} events were gone {:.1} s after the first expired",
        args.events,
        took_ms as f64 / 1e3
    ));
    say(&format!("expiry: {} saves of others before: {}", quiet.count(), quiet.shown()));
    say(&format!("expiry: {} saves of others meanwhile: {}", busy.count(), busy.shown()));
    say(&format!(
        "expiry: {} reads, {} of them while events expired; the latest event was asked for {} ms after its time",
        total.pages, total.telling, total.latest_ms
    ));
    if stall > STALL_MAX {
        problems.push(format!("expiry: removal held up a save for {:.1} ms", milliseconds(stall)));
    }
    if total.expired > 0 {
        problems.push(format!("expiry: {} events were returned that had expired", total.expired));
    }
    if total.telling == 0 {
        problems
            .push("expiry: no read ran while events expired, so it is not known what is returned".to_owned());
    }
    Ok(problems)
}

/// Waits until nothing of the events is left.
async fn wait_gone(client: &Client) -> Result<(), Error> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        if client.get_boundary(SCHEDULED).await?.statistics.unwrap_or_default().events == 0 {
            return Ok(());
        }
        sleep(LOOK).await;
    }
    Err(Error::Late { what: "the removal of expired events".to_owned(), patience: PATIENCE })
}

struct Reader(JoinHandle<Result<Read, Error>>);

impl Drop for Reader {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Reads the first events, again and again, from before the first expires until none is left.
async fn read(client: Client, moment_ms: i64) -> Result<Read, Error> {
    sleep(until(moment_ms).saturating_sub(REST)).await;
    let request =
        v1::GetEventsRequest { boundary: SCHEDULED.to_owned(), count: PAGE_EVENTS, ..Default::default() };
    let mut read = Read::default();
    loop {
        let asked_ms = now_ms();
        let page = client.get_events(request.clone()).await?;
        read.pages += 1;
        let clock_ms = page.read_state.map_or(0, |state| i64::try_from(state.clock_ms).unwrap_or(i64::MAX));
        let expire_ms = page.events.into_iter().map(|event| date_ms(event.expires_at));
        let expire_ms: Vec<i64> = expire_ms.collect();
        read.expired += expire_ms.iter().filter(|expires_ms| **expires_ms <= clock_ms).count() as u64;
        let Some(first_ms) = expire_ms.iter().min() else { return Ok(read) };
        read.telling += u64::from(asked_ms > moment_ms);
        read.latest_ms = read.latest_ms.max(asked_ms - first_ms);
        sleep(READ_PAUSE).await;
    }
}
