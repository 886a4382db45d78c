//! The holder of a relay in mode `hint` stands still for longer than its lease runs: when it wakes up, at most the one hint
//! that was under way leaves.

use std::time::Duration;

use futures::StreamExt;
use rand::{RngExt, rngs::SmallRng};
use tidemark_local_cluster::{Keep, Scratch};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{ABSENCE, Args, BOUNDARY, Error, PATIENCE, QUIET_MAX, Relayed, say};
use crate::processes::process::{self, LookError, Signal};

/// Hints by holders of the past, for each pause, at most.
const LATE_MAX: u64 = 1;

/// What came so far.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    hints: u64,
    /// The latest epoch.
    epoch: u64,
    /// Hints of an epoch before the latest.
    late: u64,
}

pub(super) async fn run(args: &Args, random: &mut SmallRng) -> Result<Vec<String>, Error> {
    let scratch = Scratch::new(None, "hints", Keep::Remove)?;
    let mut relayed = Relayed::prepare(args, "hint", &scratch).await?;
    let seen = listen(&relayed.nats.address()).await?;
    let mut problems = Vec::new();
    for pause in 0..args.rounds {
        sleep(random.random_range(Duration::ZERO..QUIET_MAX)).await;
        let before = *seen.borrow();
        let holder = relayed.holder().await?;
        let pid = relayed.cluster.pid(holder).ok_or(LookError::NotRunning(holder))?;
        process::signal(pid, Signal::Stop)?;
        sleep(ABSENCE).await;
        process::signal(pid, Signal::Continue)?;
        // Whatever it still sends comes now, and the next holder's hints go on.
        let began = Instant::now();
        while seen.borrow().epoch == before.epoch {
            if began.elapsed() > PATIENCE {
                return Err(Error::Late { what: "a hint of another holder".to_owned(), patience: PATIENCE });
            }
            sleep(super::LOOK).await;
        }
        sleep(ABSENCE / 4).await;
        let late = seen.borrow().late - before.late;
        if late > LATE_MAX {
            problems
                .push(format!("pause {pause}: node {holder} sent {late} hints after it had been replaced"));
        }
    }
    let Seen { hints, late, .. } = *seen.borrow();
    say(&format!(
        "{} pauses of the holder: {hints} hints, {late} of them by a holder of before",
        args.rounds
    ));
    relayed.cluster.kill_all().await?;
    Ok(problems)
}

/// Counts hints as they come.
async fn listen(address: &str) -> Result<watch::Receiver<Seen>, Error> {
    let failed = |error: &dyn std::fmt::Display| Error::Nats(std::io::Error::other(error.to_string()));
    let client = async_nats::connect(address).await.map_err(|error| failed(&error))?;
    let subject = format!("tidemark.{BOUNDARY}.changed.v1");
    let mut hints = client.subscribe(subject).await.map_err(|error| failed(&error))?;
    let (sender, seen) = watch::channel(Seen::default());
    tokio::spawn(async move {
        // Dropped with the task.
        let _client = client;
        while let Some(hint) = hints.next().await {
            let epoch = hint.headers.as_ref().and_then(|headers| headers.get("Tidemark-Epoch"));
            let epoch: u64 = epoch.and_then(|epoch| epoch.as_str().parse().ok()).unwrap_or(0);
            sender.send_modify(|seen| {
                seen.hints += 1;
                seen.late += u64::from(epoch < seen.epoch);
                seen.epoch = seen.epoch.max(epoch);
            });
        }
    });
    Ok(seen)
}
