//! Dispatchers who contradict each other on purpose: an aircraft cannot depart twice without arriving.
//!
//! In every round two dispatchers give one aircraft the same command at once: depart if it is on the ground, arrive if
//! it is in the air. Both read where it is and both find that the command makes sense, but only one of them can be
//! right. What they were told is then compared with what is there.

use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use futures::future::{join_all, try_join_all};
use serde::{Deserialize, Serialize};
use tidemark_client::{Client, DecideError, Decision, EventToSave, Facts, tag, v1::Event};
use tokio::{sync::watch, time::sleep};

use crate::exit::CliError;

/// Where the movements are stored.
pub const BOUNDARY: &str = "dispatch";

/// Of the flights; each has two dispatchers.
const AIRCRAFT: [&str; 4] = ["N14228", "N24211", "N619AA", "N804JB"];

/// Between two rounds of an aircraft, so that the import is not starved.
const PAUSE: Duration = Duration::from_millis(10);

const DEPARTED: &str = "AircraftDeparted";
const ARRIVED: &str = "AircraftArrived";

/// The data of an event: whose command it was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Movement {
    tailnum: String,
    round: u64,
    dispatcher: usize,
}

/// One aircraft, twice the same command.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Round {
    tailnum: &'static str,
    number: u64,
    /// The dispatchers that were told that they were right.
    winners: Vec<usize>,
}

/// All that dispatchers were told.
#[derive(Debug, Default)]
pub struct Dispatched {
    rounds: Vec<Round>,
    conflicts: u64,
}

/// The results of pairs of commands of which only one may succeed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Contest {
    /// Pairs of commands.
    pub pairs: u64,
    /// Pairs of which exactly one was told to have won, and whose only event is that one's.
    pub one_winner: u64,
    /// Saves that were refused because the facts had changed since they were read.
    pub conflicts: u64,
    /// Departures of an aircraft in the air and arrivals of one on the ground, among all events.
    pub impossible: u64,
}

impl Contest {
    /// Whether exactly one of each pair won. Without a single refusal nothing was contended, and nothing is proven.
    pub fn holds(&self) -> bool {
        self.pairs > 0 && self.one_winner == self.pairs && self.conflicts > 0 && self.impossible == 0
    }
}

/// Why a dispatcher gives up: the aircraft is already there.
#[derive(Debug, thiserror::Error)]
#[error("the other dispatcher was first")]
struct TooLate;

/// Moves all aircraft until `stop` says so, at least once each.
pub async fn dispatch(clients: &[Client], stop: watch::Receiver<bool>) -> Result<Dispatched, CliError> {
    let conflicts = AtomicU64::new(0);
    let aircraft = AIRCRAFT.map(|tailnum| {
        let (stop, conflicts) = (stop.clone(), &conflicts);
        async move {
            let mut rounds = Vec::new();
            loop {
                let number = rounds.len() as u64;
                let commands = clients.iter().enumerate().map(|(dispatcher, client)| {
                    let movement = Movement { tailnum: tailnum.to_owned(), round: number, dispatcher };
                    command(client, movement, conflicts)
                });
                let mut winners = Vec::new();
                for (dispatcher, won) in join_all(commands).await.into_iter().enumerate() {
                    if won? {
                        winners.push(dispatcher);
                    }
                }
                rounds.push(Round { tailnum, number, winners });
                if *stop.borrow() {
                    return Ok::<_, CliError>(rounds);
                }
                sleep(PAUSE).await;
            }
        }
    });
    let rounds = try_join_all(aircraft).await?.into_iter().flatten().collect();
    Ok(Dispatched { rounds, conflicts: conflicts.into_inner() })
}

/// Whether the command won.
async fn command(client: &Client, movement: Movement, conflicts: &AtomicU64) -> Result<bool, CliError> {
    let (from, to) = directions(movement.round);
    let event = EventToSave::json(to, &movement).expect("a movement is plain data");
    let decided = client
        .decide(BOUNDARY, Facts::latest(tag("tailnum").eq(movement.tailnum)))
        .run(|context| {
            if context.attempt() > 1 {
                conflicts.fetch_add(1, Ordering::Relaxed);
            }
            let last = context.events().next().map_or(ARRIVED, |event| &event.event_type);
            if last == from { Ok(Decision::event(event.clone())) } else { Err(TooLate) }
        })
        .await;
    match decided {
        Ok(_) => Ok(true),
        Err(DecideError::Refused(TooLate)) => Ok(false),
        Err(DecideError::Client(error)) => Err(error.into()),
        Err(DecideError::Contended { last, .. }) => Err(CliError::Client(last.into())),
        Err(_) => unreachable!("one event at most is read"),
    }
}

/// What the last movement must be, and what the next one is: even rounds are departures.
fn directions(round: u64) -> (&'static str, &'static str) {
    if round.is_multiple_of(2) { (ARRIVED, DEPARTED) } else { (DEPARTED, ARRIVED) }
}

/// Compares what the dispatchers were told with all events of the boundary, in the order of positions.
pub fn judge(dispatched: &Dispatched, events: &[Event]) -> Contest {
    let mut stored: BTreeMap<(String, u64), Vec<usize>> = BTreeMap::new();
    let mut last: BTreeMap<String, &str> = BTreeMap::new();
    let mut contest = Contest {
        pairs: dispatched.rounds.len() as u64,
        conflicts: dispatched.conflicts,
        ..Contest::default()
    };
    for event in events {
        let Ok(movement) = serde_json::from_slice::<Movement>(&event.data) else {
            // No dispatcher has written it.
            contest.impossible += 1;
            continue;
        };
        let before = last.insert(movement.tailnum.clone(), &event.event_type).unwrap_or(ARRIVED);
        let follows = matches!((before, &*event.event_type), (ARRIVED, DEPARTED) | (DEPARTED, ARRIVED));
        contest.impossible += u64::from(!follows);
        stored.entry((movement.tailnum, movement.round)).or_default().push(movement.dispatcher);
    }
    for round in &dispatched.rounds {
        let there = stored.get(&(round.tailnum.to_owned(), round.number));
        contest.one_winner += u64::from(round.winners.len() == 1 && there == Some(&round.winners));
    }
    contest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn events(movements: &[(&str, u64, usize)]) -> Vec<Event> {
        let event = |&(event_type, round, dispatcher): &(&str, u64, usize)| {
            let movement = Movement { tailnum: AIRCRAFT[0].to_owned(), round, dispatcher };
            Event {
                event_type: event_type.to_owned(),
                data: serde_json::to_vec(&movement).unwrap().into(),
                ..Event::default()
            }
        };
        movements.iter().map(event).collect()
    }

    fn told(winners: &[&[usize]]) -> Dispatched {
        let round = |(number, winners): (usize, &&[usize])| Round {
            tailnum: AIRCRAFT[0],
            number: number as u64,
            winners: winners.to_vec(),
        };
        Dispatched { rounds: winners.iter().enumerate().map(round).collect(), conflicts: 1 }
    }

    fn contest(winners: &[&[usize]], movements: &[(&str, u64, usize)]) -> Contest {
        judge(&told(winners), &events(movements))
    }

    #[test]
    fn one_winner_of_each_pair_holds() {
        let fair = contest(&[&[1], &[0]], &[(DEPARTED, 0, 1), (ARRIVED, 1, 0)]);
        assert_eq!(fair, Contest { pairs: 2, one_winner: 2, conflicts: 1, impossible: 0 });
        assert!(fair.holds());
    }

    #[test]
    fn every_contradiction_is_found() {
        for (what, winners, movements) in [
            ("nothing was dispatched", &[][..], &[][..]),
            ("nobody won", &[&[][..]], &[]),
            ("nobody was told to have won", &[&[]], &[(DEPARTED, 0, 0)]),
            ("the winner's event is lost", &[&[0]], &[]),
            ("the other's event is there", &[&[0]], &[(DEPARTED, 0, 1)]),
            ("both won", &[&[0, 1]], &[(DEPARTED, 0, 0), (DEPARTED, 0, 1)]),
            ("the loser's event is there, too", &[&[0]], &[(DEPARTED, 0, 0), (DEPARTED, 0, 1)]),
            ("an arrival without a departure", &[&[0]], &[(ARRIVED, 0, 0)]),
            ("a departure in the air, of nobody", &[&[0]], &[(DEPARTED, 0, 0), (DEPARTED, 9, 0)]),
        ] {
            assert!(!contest(winners, movements).holds(), "{what}");
        }
        let fair = contest(&[&[1]], &[(DEPARTED, 0, 1)]);
        assert!(!Contest { conflicts: 0, ..fair }.holds(), "nothing was contended");
    }
}
