//! The program that `scripts/lib/projectors.py` runs: `projector MODE FILE`. That script lists the modes.

#![allow(clippy::print_stdout, reason = "it is a program")]

use std::time::Instant;

use serde::{Deserialize, Serialize};
use tidemark_client::{Client, Options, v1};
use tidemark_eventsourcing::{
    Batch, BoxError, DomainEvent, Projection,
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

#[tokio::main]
async fn main() -> Result<(), BoxError> {
    let [_, mode, file] = &Vec::from_iter(std::env::args())[..] else {
        return Err("usage: projector MODE FILE".into());
    };
    let client = Client::connect(Options::from_environment()?).await?;
    let model = Sqlite::new(Connection::open(file)?, apply)?;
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
