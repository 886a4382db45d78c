//! The program that `scripts/lib/projectors.py` runs: `projector MODE FILE`. That script lists the modes.

#![allow(clippy::print_stdout, reason = "it is a program")]

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Instant,
};

use serde::{Deserialize, Serialize};
use tidemark_client::{Client, Options, v1};
use tidemark_eventsourcing::{
    Batch, BoxError, Cached, DomainEvent, Models, Projection,
    sqlite::{
        Sqlite,
        rusqlite::{Connection, Transaction},
    },
    testing::Fixture,
};

const ADD: &str = "INSERT INTO totals VALUES (?1, 1, ?2, ?2) ON CONFLICT DO UPDATE \
                   SET events = events + 1, total = total + ?2, digest = (digest * 31 + ?2) % 1000000007";

#[derive(Serialize, Deserialize)]
enum Event {
    Paid { account: String, amount: i64 },
}

impl DomainEvent for Event {}

fn apply(db: &Transaction<'_>, batch: Batch<Event>) -> Result<(), BoxError> {
    let mut add = db.prepare_cached(ADD)?;
    for (Event::Paid { account, amount }, _) in batch {
        add.execute((account, amount))?;
    }
    Ok(())
}

fn line() -> Result<String, BoxError> {
    Ok(std::io::stdin().lines().next().ok_or("the input has ended")??)
}

async fn command(client: &Client, store: &Sqlite<Event>) -> Result<(), BoxError> {
    let (request, folded) = (line()?, AtomicU64::new(0));
    let [account, version, key] = Vec::from_iter(request.split(' '))[..] else {
        return Err("expected ACCOUNT VERSION KEY".into());
    };
    let evolve = |(events, digest), Event::Paid { amount, .. }| {
        folded.fetch_add(1, Ordering::Relaxed);
        (events + 1, (digest * 31 + amount) % 1_000_000_007)
    };
    let of = |account: &str| Event::select(["Paid"]).with("account", account);
    let digest = match version.parse()? {
        0 => of(account).fold((0_u64, 0_i64), evolve),
        version => of(account).fold_cached(Cached::new("digest", version).snapshots(store), (0, 0), evolve),
    };
    let pay = (digest, of("other").latest(), of("other").fold(0, |count, _| count + 1)).decide(
        |((events, digest), ..)| {
            println!("{events} {digest} {}", folded.load(Ordering::Relaxed));
            Ok::<_, BoxError>(vec![
                Event::Paid { account: account.to_owned(), amount: line()?.parse()? }.encode()?,
            ])
        },
    );
    pay.execute_with(client, "payments", |options| options.idempotency_key(key)).await?;
    println!("done");
    Ok(())
}

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let [_, mode, file] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: projector MODE FILE".into());
    };
    let client = Client::connect(Options::from_environment()?).await?;
    let model = Sqlite::new(Connection::open(file)?, apply)?;
    if mode == "commands" {
        loop {
            command(&client, &model).await?;
        }
    }
    let projection = Projection::new(&client, "payments", "rust", Event::select(["Paid"]), model);
    let began = Instant::now();
    match mode.as_str() {
        "run" => match projection.run().await? {},
        "read" => {
            let mut reader = client
                .read_events(v1::ReadEventsRequest { boundary: "payments".into(), ..Default::default() });
            while reader.next().await?.is_some() {}
        }
        "session" => drop(Fixture::start().await),
        "tests" => {
            for _ in 0..100 {
                Fixture::start().await;
            }
        }
        _ => {
            projection.reset(|db| db.execute_batch("DELETE FROM totals")).await?;
            projection.catch_up().await?;
        }
    }
    println!("{}", began.elapsed().as_secs_f64());
    Ok(())
}
