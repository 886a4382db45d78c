//! Measures the time from when an event is due until a subscriber on another node has it.
//!
//! When an event is due is decided by the replicated clock, and no client can read that one directly. But every save
//! has a stamp of it, and many stamps together determine it to about a millisecond. All figures are from the latest
//! time that it can have shown, so lateness is never underestimated.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidemark_client::{Client, EventToSave, Received, SaveRequest};
use tidemark_local_cluster::{Keep, Scratch};
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, sleep_until, timeout_at},
};

use super::{Args, Error, SCHEDULED, clocks::Offset, date_ms, everything, now_ms};
use crate::processes::{
    machine::other_clock::OtherClock,
    measure::latencies::{Latencies, milliseconds},
    servers::{self, PATIENCE, client_of, client_of_all, follower, say},
};

/// The median is below this.
const P50_MAX: Duration = Duration::from_millis(5);

/// And 99 of 100 are below this.
const P99_MAX: Duration = Duration::from_millis(20);

/// Nodes of the cluster.
const NODES: u64 = 3;

/// Between two saves, each of which schedules what comes due in such a time.
const SAVE_EVERY: Duration = Duration::from_millis(100);

/// Events are due this long after they were saved, or a little later.
const LEAD: Duration = Duration::from_secs(2);

/// After such a time without an event no more come.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// After this time, all that a killed node had made visible has arrived, and no other node leads yet.
const UNDER_WAY: Duration = Duration::from_millis(300);

/// By how much the clocks of the nodes are ahead, in milliseconds. All are wrong, so whichever leads first shows that
/// they are; and whether a later leader's clock shows a later or an earlier time is up to the election.
const AHEAD_MS: [i64; NODES as usize] = [5_000, -5_000, 10_000];

/// A clock that differs from this machine's by less is not one of those.
const AHEAD_SEEN_MS: i64 = 1_000;

/// What happens meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Case {
    Quiet,
    LeaderKilled,
    /// And the leader is killed.
    ClocksDiffer,
}

/// What an event says of itself.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Plan {
    /// Which save scheduled it.
    save: usize,
    delay_ms: u64,
}

/// When a save was sent and answered.
#[derive(Clone, Copy, Debug)]
struct Saved {
    sent: Duration,
    answered: Duration,
}

/// An event that a subscriber has.
#[derive(Clone, Copy, Debug)]
struct Happened {
    received: Duration,
    plan: Plan,
    appended_ms: i64,
    due_ms: i64,
}

pub(super) async fn measure(args: &Args) -> Result<Vec<String>, Error> {
    let time = Duration::from_secs(args.seconds);
    let mut problems = run(args, Case::Quiet, time, None).await?;
    problems.extend(run(args, Case::LeaderKilled, time / 3, None).await?);
    let directory = Scratch::new(None, "clock", Keep::Remove)?;
    match OtherClock::compile(directory.path()).await {
        Ok(clock) => problems.extend(run(args, Case::ClocksDiffer, time / 3, Some(clock)).await?),
        Err(error) => say(&format!("SKIPPED: lateness with clocks that differ: no C compiler: {error}")),
    }
    Ok(problems)
}

async fn run(
    args: &Args,
    case: Case,
    time: Duration,
    clock: Option<OtherClock>,
) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.prepare(NODES, &[])?;
    if let Some(clock) = clock {
        for (node, ahead_ms) in (1..).zip(AHEAD_MS) {
            cluster.set_variables(node, clock.variables(ahead_ms));
        }
    }
    servers::start(&mut cluster, &[SCHEDULED]).await?;
    let leader = cluster.wait_leader(PATIENCE).await?;
    let reader = client_of([cluster.client_address(follower(&cluster).await?)]).await?;
    let saves = usize::try_from(time.as_millis() / SAVE_EVERY.as_millis()).unwrap_or(usize::MAX);
    let per_save = args.rate * SAVE_EVERY.as_millis() as u64 / 1_000;
    let (began, began_ms) = (Instant::now(), now_ms());
    let writing = tokio::spawn(write(client_of_all(&cluster).await?, saves, per_save, began));
    let reading = tokio::spawn(read(reader, saves * per_save as usize, began));
    let killed = if case == Case::Quiet {
        None
    } else {
        sleep_until(began + LEAD + time / 2).await;
        cluster.kill(leader).await?;
        Some(began.elapsed())
    };
    let saved = writing.await.expect("it does not panic")?;
    let happened = reading.await.expect("it does not panic")?;
    cluster.kill_all().await?;
    let mut problems = judge(case, &saved, &happened, killed, began_ms);
    if happened.len() != saved.len() * per_save as usize {
        let all = saved.len() * per_save as usize;
        problems.push(format!("{case:?}: {} of {all} scheduled events happened", happened.len()));
    }
    Ok(problems)
}

/// Schedules events, one after another at the same pace.
async fn write(client: Client, saves: usize, per_save: u64, began: Instant) -> Result<Vec<Saved>, Error> {
    let mut ticks = interval(SAVE_EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut saving = JoinSet::new();
    for save in 0..saves {
        ticks.tick().await;
        let delay = |number| LEAD + SAVE_EVERY.mul_f64(number as f64 / per_save as f64);
        let events = (0..per_save).map(|number| {
            let plan = Plan { save, delay_ms: delay(number).as_millis() as u64 };
            EventToSave::json("Due", &plan).expect("it is JSON").delay(delay(number))
        });
        let request = SaveRequest::new(SCHEDULED).events(events);
        let client = client.clone();
        saving.spawn(async move {
            let sent = began.elapsed();
            client.save(request).await.map(|_| (save, Saved { sent, answered: began.elapsed() }))
        });
    }
    let mut saved = Vec::new();
    while let Some(one) = saving.join_next().await {
        saved.push(one.expect("it does not panic")?);
    }
    saved.sort_unstable_by_key(|(save, _)| *save);
    Ok(saved.into_iter().map(|(_, saved)| saved).collect())
}

/// Receives the given number of events, or as many as arrive.
async fn read(client: Client, count: usize, began: Instant) -> Result<Vec<Happened>, Error> {
    let mut subscription = client.subscribe(everything());
    let (mut happened, mut last) = (Vec::with_capacity(count), Instant::now());
    while happened.len() < count {
        let event = match timeout_at(last + SILENCE_MAX, subscription.next()).await {
            Ok(received) => match received? {
                Received::Event(event) => event,
                _ => continue,
            },
            Err(_elapsed) => break,
        };
        last = Instant::now();
        happened.push(Happened {
            received: began.elapsed(),
            plan: serde_json::from_slice(&event.data).expect("it is as it was saved"),
            appended_ms: date_ms(event.date_appended),
            due_ms: date_ms(event.date_created),
        });
    }
    Ok(happened)
}

/// What the subscriber got against what was saved.
fn judge(
    case: Case,
    saved: &[Saved],
    happened: &[Happened],
    killed: Option<Duration>,
    began_ms: i64,
) -> Vec<String> {
    let offsets = offsets(saved, happened, killed);
    let leaderships = &offsets[..if killed.is_some() { 2 } else { 1 }];
    let Some(uncertain) = leaderships.iter().map(Offset::uncertainty).collect::<Option<Vec<_>>>() else {
        return vec![format!(
            "{case:?}: the clock did not run evenly: was another leader elected by itself?"
        )];
    };
    let mut problems = Vec::new();
    let ahead_ms = leaderships.iter().map(|offset| offset.latest_us(Duration::ZERO) / 1_000 - began_ms);
    let ahead_ms: Vec<i64> = ahead_ms.collect();
    if case == Case::ClocksDiffer && ahead_ms[0].abs() < AHEAD_SEEN_MS {
        problems.push(format!("{case:?}: the first leader goes by the clock of this machine"));
    }
    // Before and after the kill.
    let by_successor = |event: &Happened| killed.is_some_and(|killed| event.received > killed + UNDER_WAY);
    let first = happened.iter().find(|event| by_successor(event));
    let resumed_us = first.map_or(i64::MIN, |first| offsets[1].latest_us(first.received));
    let (mut lateness, mut waited) = (Vec::new(), Vec::new());
    let (mut early, mut moved) = (0, 0);
    for event in happened {
        let due_us = event.due_ms * 1_000;
        let late_us = offsets[usize::from(by_successor(event))].latest_us(event.received) - due_us;
        early += usize::from(late_us < 0);
        moved += usize::from(event.due_ms - event.appended_ms != event.plan.delay_ms as i64);
        if by_successor(event) && due_us < resumed_us {
            waited.push(event.received.saturating_sub(killed.unwrap_or_default()));
        } else {
            lateness.push(Duration::from_micros(u64::try_from(late_us).unwrap_or(0)));
        }
    }
    let lateness = Latencies::of(lateness);
    say(&format!(
        "lateness, {case:?}: {} over {} events; the clock is known to {:.2} ms and was ahead by {ahead_ms:?} ms",
        lateness.shown(),
        lateness.count(),
        milliseconds(uncertain.into_iter().max().unwrap_or_default())
    ));
    if let Some(longest) = waited.iter().max() {
        let count = waited.len();
        say(&format!(
            "lateness, {case:?}: {count} events were due without a leader, and the last of them came {:.2} s after the kill",
            longest.as_secs_f64()
        ));
    }
    if early > 0 {
        problems.push(format!("{case:?}: {early} events happened before they were due"));
    }
    if moved > 0 {
        problems.push(format!("{case:?}: {moved} events were due at another time than they were saved for"));
    }
    problems.extend(lateness.misses(&format!("{case:?}"), &[(50, P50_MAX), (99, P99_MAX)]));
    problems
}

/// What the clock was ahead by, before and after the kill. Saves that the kill interrupted tell nothing.
fn offsets(saved: &[Saved], happened: &[Happened], killed: Option<Duration>) -> [Offset; 2] {
    let mut offsets = [Offset::UNKNOWN; 2];
    for event in happened {
        let Some(save) = saved.get(event.plan.save) else { continue };
        let leadership = match killed {
            Some(killed) if save.sent > killed => 1,
            Some(killed) if save.answered > killed => continue,
            _ => 0,
        };
        offsets[leadership].narrow(save.sent, save.answered, event.appended_ms);
    }
    offsets
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    /// Saves every 100 ms with one event each, due after 2 s by a clock that began at `began_ms`, and received `late_ms`
    /// after that.
    fn quiet(began_ms: i64, late_ms: i64) -> (Vec<Saved>, Vec<Happened>) {
        let saved: Vec<_> =
            (0..100).map(|at| Saved { sent: ms(at * 100), answered: ms(at * 100 + 2) }).collect();
        let happened = (0..100).map(|save| {
            let appended_ms = began_ms + save * 100 + 1;
            let received = ms(u64::try_from(save * 100 + 1 + 2_000 + late_ms).expect("later"));
            let plan = Plan { save: save as usize, delay_ms: 2_000 };
            Happened { received, plan, appended_ms, due_ms: appended_ms + 2_000 }
        });
        (saved, happened.collect())
    }

    #[test]
    fn events_in_time_are_no_problem_and_early_or_late_ones_are() {
        for (late_ms, problems) in [(1, 0), (-10, 1), (30, 2)] {
            let (saved, happened) = quiet(1_000_000, late_ms);
            let found = judge(Case::Quiet, &saved, &happened, None, 1_000_000);
            assert_eq!(found.len(), problems, "{late_ms} ms late: {found:?}");
        }
    }

    #[test]
    fn clocks_that_were_to_differ_and_do_not_are_a_problem() {
        let (saved, happened) = quiet(1_000_000, 1);
        let found = judge(Case::ClocksDiffer, &saved, &happened, None, 1_000_000);
        assert!(found.iter().any(|problem| problem.contains("first leader")), "{found:?}");
        let found = judge(Case::ClocksDiffer, &saved, &happened, None, 1_005_000);
        assert!(found.is_empty(), "{found:?}");
    }

    #[test]
    fn what_was_due_without_a_leader_is_not_called_late() {
        let (saved, mut happened) = quiet(1_000_000, 1);
        // The leader is killed at 6 s, and the next one begins at 7.5 s.
        let killed = ms(6_000);
        for event in happened.iter_mut().filter(|event| event.received > killed) {
            event.received = event.received.max(ms(7_500));
        }
        let found = judge(Case::LeaderKilled, &saved, &happened, Some(killed), 1_000_000);
        assert!(found.is_empty(), "{found:?}");
        assert!(!judge(Case::Quiet, &saved, &happened, None, 1_000_000).is_empty());
    }
}
