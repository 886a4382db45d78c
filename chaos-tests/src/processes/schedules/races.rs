//! Events are cancelled at the moment at which they are due: each is cancelled or happens, as answered.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicI64, AtomicU64, Ordering},
    time::Duration,
};

use futures::future::try_join_all;
use tidemark_client::{ApiError, Client, Error as ClientError, EventToSave, Received, SaveRequest};
use tokio::time::{Instant, sleep, timeout_at};

use super::{Args, Error, SCHEDULED, everything};
use crate::processes::servers::{client_of, client_of_all, follower, say};

/// Races at the same time.
const RACERS: u64 = 64;

/// An event is due this long after it was saved, and up to [`DELAYS`] milliseconds more, and the time for a
/// cancellation.
const DELAY_MS_MIN: u64 = 10;

/// How many different delays there are.
const DELAYS: u64 = 16;

/// Each race's correction is divided by this, because all racers adjust the aim at the same time.
const LEARNED: i64 = RACERS as i64;

/// Each outcome must occur in at least this percentage of races; otherwise nothing was raced.
const PERCENT_MIN: u64 = 10;

/// How long to wait for cancelled events that wrongly happen.
const REST: Duration = Duration::from_secs(2);

/// When to cancel, so that both ends of a race have the same chance on a fast machine and on a slow one. Microseconds.
struct Aim {
    /// How long a cancellation takes.
    takes_us: AtomicI64,
    /// An extra delay; without it, a cancellation is sent `takes_us` before the event is due.
    later_us: AtomicI64,
}

impl Aim {
    fn learn(&self, answer: Answer, took: Duration) {
        let takes_us = self.takes_us.load(Ordering::Relaxed);
        let took_us = i64::try_from(took.as_micros()).unwrap_or(i64::MAX);
        // Racers may learn over each other: all of it is a guess.
        self.takes_us.store(takes_us + (took_us - takes_us) / LEARNED, Ordering::Relaxed);
        let step_us = 50 + takes_us / LEARNED;
        let later_us = self.later_us.load(Ordering::Relaxed);
        let later_us = if answer == Answer::Cancelled { later_us + step_us } else { later_us - step_us };
        let most_us = 1_000 * i64::try_from(DELAY_MS_MIN).unwrap_or(0) + takes_us;
        self.later_us.store(later_us.clamp(-most_us, most_us), Ordering::Relaxed);
    }
}

/// How a cancellation was answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    Cancelled,
    Happened,
}

pub(super) async fn run(args: &Args) -> Result<Vec<String>, Error> {
    let (mut cluster, _scratch) = args.servers.start(3, &[], &[SCHEDULED]).await?;
    let client = client_of_all(&cluster).await?;
    // Whatever was visible for a moment was seen.
    let mut watcher =
        client_of([cluster.client_address(follower(&cluster).await?)]).await?.subscribe(everything());
    let watching = tokio::spawn(async move {
        let mut seen = BTreeMap::<String, u64>::new();
        let mut until = None;
        loop {
            match timeout_at(until.unwrap_or_else(far_future), watcher.next()).await {
                Ok(received) => match received? {
                    // The last event ends the races.
                    Received::Event(event) if event.event_type == "Over" => {
                        until = Some(Instant::now() + REST)
                    }
                    Received::Event(event) => *seen.entry(event.event_id).or_default() += 1,
                    _ => {}
                },
                Err(_elapsed) => return Ok::<_, Error>(seen),
            }
        }
    });
    let (next, aim) = (AtomicU64::new(0), Aim { takes_us: AtomicI64::new(0), later_us: AtomicI64::new(0) });
    let racer = || async {
        let mut answers = Vec::new();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= args.races {
                return Ok::<_, Error>(answers);
            }
            answers.push((number.to_string(), race(&client, number, &aim).await?));
        }
    };
    let began = Instant::now();
    let answers: Vec<_> = try_join_all((0..RACERS).map(|_| racer())).await?.into_iter().flatten().collect();
    let took = began.elapsed();
    sleep(REST).await;
    client.save(SaveRequest::new(SCHEDULED).event(EventToSave::new("Over", &b"{}"[..]))).await?;
    let seen = watching.await.expect("it does not panic")?;
    let left = client.get_boundary(SCHEDULED).await?.statistics.unwrap_or_default().events;
    cluster.kill_all().await?;

    let happened = answers.iter().filter(|(_, answer)| *answer == Answer::Happened).count() as u64;
    say(&format!(
        "races: {} events were cancelled in time and {happened} happened, in {:.1} s",
        args.races - happened,
        took.as_secs_f64()
    ));
    let mut problems = judge(&answers, &seen);
    // The one that ended the races is there, too.
    if left != happened + 1 {
        problems.push(format!("races: {left} events are stored, not {}", happened + 1));
    }
    if happened.min(args.races - happened) * 100 < args.races * PERCENT_MIN {
        problems.push("races: nearly all ended the same way, so they prove little".to_owned());
    }
    Ok(problems)
}

/// Schedules an event and cancels it when it is due.
async fn race(client: &Client, number: u64, aim: &Aim) -> Result<Answer, Error> {
    let micros = |of: &AtomicI64| of.load(Ordering::Relaxed);
    let (takes_us, later_us) = (micros(&aim.takes_us), micros(&aim.later_us));
    let takes = Duration::from_micros(takes_us.unsigned_abs());
    let delay = Duration::from_millis(DELAY_MS_MIN + number % DELAYS) + 2 * takes;
    let event = EventToSave::new("Raced", &b"{}"[..]).event_id(number.to_string()).delay(delay);
    let saved = client.save(SaveRequest::new(SCHEDULED).event(event)).await?;
    let until_due_us = i64::try_from(delay.as_micros()).unwrap_or(i64::MAX);
    let pause_us = u64::try_from(until_due_us - takes_us + later_us).unwrap_or(0);
    sleep(Duration::from_micros(pause_us)).await;
    let began = Instant::now();
    let cancelled = client.cancel_scheduled(SCHEDULED, saved.log_position.unwrap_or_default()).await;
    let answer = match cancelled {
        Ok(()) => Answer::Cancelled,
        Err(ClientError::Api(ApiError::EventHappened { .. })) => Answer::Happened,
        Err(error) => return Err(error.into()),
    };
    aim.learn(answer, began.elapsed());
    Ok(answer)
}

fn judge(answers: &[(String, Answer)], seen: &BTreeMap<String, u64>) -> Vec<String> {
    let mut problems = Vec::new();
    for (event, answer) in answers {
        let times = seen.get(event).copied().unwrap_or(0);
        if times != u64::from(*answer == Answer::Happened) {
            problems.push(format!(
                "races: event {event} was answered with {answer:?} and happened {times} times"
            ));
        }
    }
    problems
}

fn far_future() -> Instant {
    Instant::now() + Duration::from_secs(3_600)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_that_does_not_hold_is_a_problem() {
        let answers = [("1".to_owned(), Answer::Cancelled), ("2".to_owned(), Answer::Happened)];
        let seen = |events: &[&str]| {
            let mut seen = BTreeMap::new();
            events.iter().for_each(|event| *seen.entry((*event).to_owned()).or_default() += 1);
            seen
        };
        assert!(judge(&answers, &seen(&["2"])).is_empty());
        assert_eq!(judge(&answers, &seen(&[])).len(), 1, "it did not happen");
        assert_eq!(judge(&answers, &seen(&["2", "2"])).len(), 1, "it happened twice");
        assert_eq!(judge(&answers, &seen(&["1", "2"])).len(), 1, "it was cancelled and happened");
    }
}
