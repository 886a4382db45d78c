//! Saves are as fast with NATS stopped or slow as without it.

use std::{process::Stdio, time::Duration};

use tidemark_local_cluster::{Cluster, ClusterOptions, Keep, Scratch};
use tokio::process::Command;

use super::{Args, Error, NODES, PATIENCE, nats::NatsServer, say};
use crate::processes::{
    program,
    proxy::{Proxy, Way},
};

/// Runs of each kind, of which the median counts.
const RUNS: usize = 5;

/// How much slower saves may be.
const LOSS_MAX: f64 = 0.10;

/// Of a slow way to NATS, in each direction.
const DELAY: Duration = Duration::from_secs(5);

/// How long one run measures.
const SECONDS: &str = "4";

/// What there is of NATS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Never,
    Stopped,
    Slow,
}

const KINDS: [Kind; 3] = [Kind::Never, Kind::Stopped, Kind::Slow];

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let mut rates = [const { Vec::new() }; 3];
    for _ in 0..RUNS {
        for (kind, rates) in KINDS.iter().zip(&mut rates) {
            rates.push(run(args, *kind).await?);
        }
    }
    let mut medians = [0.0; 3];
    for ((kind, rates), median) in KINDS.iter().zip(&mut rates).zip(&mut medians) {
        rates.sort_by(f64::total_cmp);
        *median = rates[RUNS / 2];
        let all: Vec<String> = rates.iter().map(|rate| format!("{rate:.0}")).collect();
        say(&format!("NATS {kind:?}: median {median:.0} saves/s of {}", all.join(", ")));
    }
    let mut misses = Vec::new();
    for (kind, median) in KINDS.iter().zip(medians).skip(1) {
        if median < medians[0] * (1.0 - LOSS_MAX) {
            misses.push(format!("with NATS {kind:?}, {median:.0} saves/s instead of {:.0}", medians[0]));
        }
    }
    Ok(misses)
}

/// Saves per second of a fresh cluster.
async fn run(args: &Args, kind: Kind) -> Result<f64, Error> {
    let scratch = Scratch::new(None, "independence", Keep::Remove)?;
    let mut nats = NatsServer::start(&args.nats, &scratch.path().join("nats")).await?;
    let proxy = Proxy::start(nats.address(), Way::Open(DELAY)).map_err(Error::Nats)?;
    let url = match kind {
        Kind::Never => None,
        Kind::Stopped => {
            nats.kill().await?;
            Some(format!("nats://{}", nats.address()))
        }
        Kind::Slow => Some(format!("nats://{}", proxy.address())),
    };
    let mut arguments = vec!["--engine".to_owned(), args.engine.clone()];
    if let Some(url) = url {
        arguments.extend(["--nats-url".to_owned(), url, "--nats-mode".to_owned(), "event".to_owned()]);
    }
    let server = program(args.tidemark.as_deref())?;
    let mut cluster = Cluster::new(ClusterOptions {
        program: server.clone(),
        directory: scratch.path().join("nodes"),
        nodes: NODES,
        arguments,
    })?;
    cluster.start_all(PATIENCE).await?;
    let bench = Command::new(server)
        .args(["bench", "--json", "--nodes", "0", "--seconds", SECONDS, "--clients", "64", "--url"])
        .arg(cluster.client_addresses().join(","))
        .stdin(Stdio::null())
        .stderr(Stdio::null())
        .output()
        .await
        .map_err(Error::Nats)?;
    cluster.kill_all().await?;
    let report: serde_json::Value = serde_json::from_slice(&bench.stdout).unwrap_or_default();
    report["events_per_second"].as_f64().ok_or(Error::Late {
        what: format!("a report of tidemark bench, which ended with {}", bench.status),
        patience: PATIENCE,
    })
}
