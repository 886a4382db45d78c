//! Handlers fail, consumers leave with what they have, leaders are killed: each group settles every event once.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_client::{Client, Delivery, v1};
use tidemark_local_cluster::Cluster;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{
    Args, BOUNDARY, Error,
    consumers::take,
    create_group, fill_numbered,
    ledger::{Fate, Ledger},
    open,
};
use crate::processes::servers::{PATIENCE, START, client_of, client_of_all, say};

/// Nodes of the cluster.
const NODES: u64 = 3;

/// Deliveries without success until an event is parked.
const MAX_ATTEMPTS: u32 = 5;

/// An unsettled event is redelivered after this time.
const ACK_TIMEOUT_MS: u64 = 5_000;

/// Between two attempts that fail without a word.
const BACKOFF_MS: u64 = 20;

/// Events that a consumer has at a time.
const CREDIT: u32 = 100;

/// One in this many events always fails; likewise for events that fail at first, and for those ignored at first.
const POISON_EVERY: u32 = 500;
const FAILS_EVERY: u32 = 50;
const FORGOTTEN_EVERY: u32 = 1_000;

/// A consumer leaves after this many events, on average.
const STAY: u32 = 4_000;

/// How long a killed node stays down.
const ABSENCE: Duration = Duration::from_millis(1_500);

/// Between two looks at how far groups are.
const LOOK: Duration = Duration::from_millis(50);

/// How long to wait for wrongly redelivered events.
const REST: Duration = Duration::from_secs(2);

/// Events that are settled after the faults have ended. A consumer then sees every attempt, so the attempts of an event
/// that always fails can be counted.
const QUIET_EVENTS: u64 = 1_000;

/// One in this many of those always fails.
const QUIET_POISON_EVERY: u64 = 20;

/// What all consumers share.
struct Storm {
    ledgers: Vec<Mutex<Ledger>>,
    /// Consumers leave no more.
    is_over: AtomicBool,
}

pub(super) async fn run(args: &Args, seed: u64) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.start(NODES, &[], &[BOUNDARY]).await?;
    let client = client_of_all(&cluster).await?;
    fill_numbered(&client, 0, args.events).await?;
    let ledger = |group| Mutex::new(Ledger::new(MAX_ATTEMPTS, fates(args.events, seed ^ group)));
    let storm =
        Arc::new(Storm { ledgers: (0..args.groups).map(ledger).collect(), is_over: AtomicBool::new(false) });
    let began = Instant::now();
    let mut consuming = JoinSet::new();
    for group in 0..args.groups {
        create_group(&client, definition(group), Some(START)).await?;
        for consumer in 0..args.consumers {
            // Each has another node that it goes to first, so that followers carry some to the leader.
            let nodes = (0..NODES).map(|step| cluster.client_address((consumer + step) % NODES + 1));
            let random = SmallRng::seed_from_u64(seed ^ (group << 32) ^ (consumer << 16));
            consuming.spawn(consume(client_of(nodes).await?, Arc::clone(&storm), group, random));
        }
    }
    let settling = async {
        kill_leaders(&mut cluster, args, &storm).await?;
        wait_settled(&client, args).await?;
        say(&format!(
            "settle: {} groups with {} consumers each settled {} events in {:.1} s, and {} leaders were killed",
            args.groups,
            args.consumers,
            args.events,
            began.elapsed().as_secs_f64(),
            args.kills
        ));
        let (calm_since, term) = (Instant::now(), client.cluster_info().await?.term);
        fill_numbered(&client, args.events, QUIET_EVENTS).await?;
        wait_settled(&client, args).await?;
        // A busy machine may have caused an unplanned election.
        let is_calm = client.cluster_info().await?.term == term;
        Ok::<_, Error>(is_calm.then_some(calm_since))
    };
    let calm_since = tokio::select! {
        settled = settling => settled?,
        Some(ended) = consuming.join_next() => match ended.expect("it does not panic")? {},
    };
    // What comes too often comes now.
    sleep(REST).await;
    consuming.shutdown().await;
    let problems = judge(&client, &storm, calm_since).await?;
    cluster.kill_all().await?;
    Ok(problems)
}

fn name(group: u64) -> String {
    format!("group-{group}")
}

fn definition(group: u64) -> v1::GroupDefinition {
    v1::GroupDefinition {
        name: name(group),
        ack_timeout_ms: ACK_TIMEOUT_MS,
        max_attempts: MAX_ATTEMPTS,
        shortest_backoff_ms: BACKOFF_MS,
        ..Default::default()
    }
}

fn fates(events: u64, seed: u64) -> Vec<Fate> {
    let mut random = SmallRng::seed_from_u64(seed);
    let mut fate = || {
        if random.random_ratio(1, POISON_EVERY) {
            Fate::Poison
        } else if random.random_ratio(1, FORGOTTEN_EVERY) {
            Fate::ForgottenOnce
        } else if random.random_ratio(1, FAILS_EVERY) {
            Fate::SucceedsAfter(random.random_range(1..=2))
        } else {
            Fate::SucceedsAfter(0)
        }
    };
    let quiet = (0..QUIET_EVENTS).map(|number| match number % QUIET_POISON_EVERY {
        0 => Fate::Poison,
        _ => Fate::SucceedsAfter(0),
    });
    (0..events).map(|_| fate()).chain(quiet).collect()
}

/// Consumes for ever, and now and then leaves with everything in hand and comes back.
async fn consume(
    client: Client,
    storm: Arc<Storm>,
    group: u64,
    mut random: SmallRng,
) -> Result<Infallible, Error> {
    loop {
        let consumer = client.consume(open(name(group), CREDIT));
        let settle = |delivery| settle(Arc::clone(&storm), group as usize, delivery);
        take(consumer, settle, || !storm.is_over.load(Ordering::Relaxed) && random.random_ratio(1, STAY))
            .await?;
    }
}

/// Settles an event according to its fate. Records the delivery before the first await.
fn settle(storm: Arc<Storm>, group: usize, delivery: Delivery) -> impl Future<Output = ()> {
    let event: usize = delivery.event.event_id.parse().expect("events are numbered");
    let attempt = delivery.attempt;
    let fate = {
        let mut ledger = storm.ledgers[group].lock();
        ledger.delivered(event, attempt);
        ledger.fate(event)
    };
    async move {
        let ledger = &storm.ledgers[group];
        match fate {
            Fate::ForgottenOnce if attempt == 1 => {}
            Fate::ForgottenOnce => ack(ledger, event, &delivery).await,
            Fate::SucceedsAfter(failures) if attempt > failures => ack(ledger, event, &delivery).await,
            Fate::SucceedsAfter(_) | Fate::Poison => {
                let result = delivery.nack_after(Duration::ZERO, "it was to fail").await;
                ledger.lock().failed(event, attempt, result);
            }
        }
    }
}

async fn ack(ledger: &Mutex<Ledger>, event: usize, delivery: &Delivery) {
    ledger.lock().acking(event, delivery.attempt);
    let result = delivery.ack().await;
    ledger.lock().acked(event, delivery.attempt, result);
}

/// Kills leaders while events are settled, then ends all faults.
async fn kill_leaders(cluster: &mut Cluster, args: &Args, storm: &Storm) -> Result<(), Error> {
    let all = args.events * args.groups;
    for kill in 1..=args.kills {
        wait_for(storm, all * kill * 8 / (args.kills + 1) / 10).await?;
        let leader = cluster.wait_leader(PATIENCE).await?;
        cluster.kill(leader).await?;
        sleep(ABSENCE).await;
        cluster.start(leader)?;
        cluster.wait_ready(leader, PATIENCE).await?;
    }
    wait_for(storm, all * 8 / 10).await?;
    storm.is_over.store(true, Ordering::Relaxed);
    Ok(())
}

/// Waits until all groups together have settled the given number of events.
async fn wait_for(storm: &Storm, events: u64) -> Result<(), Error> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        if storm.ledgers.iter().map(|ledger| ledger.lock().settled()).sum::<u64>() >= events {
            return Ok(());
        }
        sleep(LOOK).await;
    }
    Err(Error::Late { what: format!("the settlement of {events} events"), patience: PATIENCE })
}

/// Waits until no group has anything left to do.
async fn wait_settled(client: &Client, args: &Args) -> Result<(), Error> {
    let began = Instant::now();
    for group in 0..args.groups {
        loop {
            let known = client.get_group(BOUNDARY, name(group)).await?;
            if known.backlog + known.in_flight + known.retrying == 0 {
                break;
            }
            if began.elapsed() > PATIENCE {
                let what = format!("the end of {}: {known:?}", name(group));
                return Err(Error::Late { what, patience: PATIENCE });
            }
            sleep(LOOK).await;
        }
    }
    Ok(())
}

async fn judge(client: &Client, storm: &Storm, calm_since: Option<Instant>) -> Result<Vec<String>, Error> {
    if calm_since.is_none() {
        say("settle: an unplanned election took place, so the attempts of parked events are not checked");
    }
    let mut problems = Vec::new();
    for (group, ledger) in (0..).zip(&storm.ledgers) {
        let parked = parked(client, &name(group)).await?;
        let (sums, found) = ledger.lock().judge(&parked, calm_since);
        say(&format!(
            "settle: {}: {} deliveries, {} events acknowledged, {} settled without a confirmation, {} parked, {} of them \
             undisturbed",
            name(group),
            sums.deliveries,
            sums.acked,
            sums.unconfirmed,
            sums.parked,
            sums.undisturbed
        ));
        problems.extend(found.into_iter().map(|problem| format!("settle: {}: {problem}", name(group))));
    }
    Ok(problems)
}

/// How many attempts each parked event has had.
async fn parked(client: &Client, group: &str) -> Result<BTreeMap<usize, u32>, Error> {
    let mut request = v1::ListParkedRequest {
        boundary: BOUNDARY.to_owned(),
        group: group.to_owned(),
        from_position: None,
        count: 1_000,
        consistency: None,
    };
    let mut parked = BTreeMap::new();
    loop {
        let page = client.list_parked(request.clone()).await?;
        for of in page.events {
            let event = of.event.unwrap_or_default();
            parked.insert(event.event_id.parse().expect("events are numbered"), of.attempts);
        }
        request.from_position = page.next_position;
        if request.from_position.is_none() {
            return Ok(parked);
        }
    }
}
