//! Measures how many events per second one group receives and acknowledges.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tidemark_client::v1;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::{Args, BOUNDARY, Error, consumers::take, create_group, fill_numbered, open};
use crate::processes::servers::{PATIENCE, START, client_of_all, say};

/// Nodes, and events per second, at least.
const RATES_MIN: [(u64, f64); 2] = [(1, 20_000.0), (3, 10_000.0)];

const GROUP: &str = "counted";

/// Consumers, each with a connection of its own.
const CONSUMERS: usize = 4;

/// Events that a consumer has at a time.
const CREDIT: u32 = 1_000;

/// After the last save, until the nodes have done what is left to do.
const REST: Duration = Duration::from_secs(2);

/// Between two looks at how many are done.
const LOOK: Duration = Duration::from_millis(5);

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let mut problems = Vec::new();
    for (nodes, rate_min) in RATES_MIN {
        let rate = rate(args, nodes).await?;
        say(&format!("throughput: {nodes} nodes: {rate:.0} events/s delivered and acknowledged"));
        if rate < rate_min {
            problems.push(format!("throughput: {rate:.0} events/s on {nodes} nodes, not {rate_min:.0}"));
        }
    }
    Ok(problems)
}

async fn rate(args: &Args, nodes: u64) -> Result<f64, Error> {
    let (mut cluster, _scratch) = args.servers.start(nodes, &[], &[BOUNDARY]).await?;
    let client = client_of_all(&cluster).await?;
    fill_numbered(&client, 0, args.counted).await?;
    sleep(REST).await;
    let max_in_flight = CONSUMERS as u32 * CREDIT;
    let definition = v1::GroupDefinition { name: GROUP.to_owned(), max_in_flight, ..Default::default() };
    create_group(&client, definition, Some(START)).await?;
    let acked = Arc::<AtomicU64>::default();
    let mut consuming = JoinSet::new();
    let began = Instant::now();
    for _ in 0..CONSUMERS {
        let consumer = client_of_all(&cluster).await?.consume(open(GROUP, CREDIT));
        let acked = Arc::clone(&acked);
        let settle = move |delivery: tidemark_client::Delivery| {
            let acked = Arc::clone(&acked);
            async move {
                acked.fetch_add(u64::from(delivery.ack().await.is_ok()), Ordering::Relaxed);
            }
        };
        consuming.spawn(take(consumer, settle, || false));
    }
    while acked.load(Ordering::Relaxed) < args.counted {
        if began.elapsed() > PATIENCE {
            let what = format!("the acknowledgement of {} events", args.counted);
            return Err(Error::Late { what, patience: PATIENCE });
        }
        sleep(LOOK).await;
    }
    let rate = args.counted as f64 / began.elapsed().as_secs_f64();
    consuming.shutdown().await;
    cluster.kill_all().await?;
    Ok(rate)
}
