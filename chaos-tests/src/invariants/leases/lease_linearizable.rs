//! A lease is linearizable: the answers to acquire, renew and release fit one order, in which no other contender gets
//! the lease before its last renewal has expired.
//!
//! Only answers are put in order. A request that was not answered counts where an answer shows what it did: to try it at every
//! place, or not at all, takes a time that doubles with each of them.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    history::{Contended, History, LeaseAnswer},
    invariants::Verdict,
    linearizability::{self, Call, Object},
};

/// A replicated clock that lags runs a tenth faster, and leaders count in whole milliseconds.
fn shortest(duration: Duration) -> Duration {
    (duration * 10 / 11).saturating_sub(Duration::from_millis(3))
}

/// What a lease does.
struct Lease;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Default)]
struct State {
    /// It is not earlier than this.
    now: Duration,
    /// The largest one that was ever seen.
    last_epoch: u64,
    grant: Option<Grant>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Grant {
    /// One of them has it.
    holders: Vec<u64>,
    epoch: u64,
    /// No other contender gets the lease before this time.
    free: Duration,
}

/// An answer, with what requests may have done by then that were not answered.
#[derive(Clone, Debug)]
struct Told {
    holder: u64,
    answer: LeaseAnswer,
    began: Duration,
    ended: Duration,
    /// How long the lease runs at least.
    runs: Duration,
    /// Who may have got the lease, and not before when.
    untold: BTreeMap<u64, Duration>,
    /// The grant that the answer is about may have been given back since then.
    given_back: Option<Duration>,
}

impl Object for Lease {
    type State = State;
    type Operation = Told;

    fn apply(state: &State, told: &Told) -> Option<State> {
        let State { now, last_epoch, grant } = state.clone();
        let (now, holder) = (now.max(told.began), told.holder);
        let is_untold = told.untold.contains_key(&holder);
        let runs = |epoch: u64, now: Duration| {
            let free = (now + told.runs).min(told.given_back.unwrap_or(Duration::MAX));
            Some(Grant { holders: vec![holder], epoch, free })
        };
        let is_held_as =
            |epoch: u64| grant.as_ref().is_some_and(|it| it.epoch == epoch && it.holders.contains(&holder));
        let (now, last_epoch, grant) = match told.answer {
            LeaseAnswer::Granted { epoch } if epoch > last_epoch => {
                // The holder may acquire it again.
                let others = grant.filter(|grant| !grant.holders.contains(&holder));
                let now = others.map_or(now, |grant| now.max(grant.free));
                (now, epoch, runs(epoch, now))
            }
            LeaseAnswer::Held { epoch } if grant.as_ref().is_some_and(|grant| grant.epoch == epoch) => {
                let mut grant = grant?;
                grant.holders.retain(|other| *other != holder);
                let is_held = !grant.holders.is_empty();
                (now, last_epoch, Some(is_held.then_some(grant)?))
            }
            LeaseAnswer::Held { epoch } if epoch > last_epoch => {
                let others = told.untold.iter().filter(|(other, _)| **other != holder);
                let (holders, since): (Vec<u64>, Vec<Duration>) = others.unzip();
                let since = since.into_iter().min()?;
                let before = grant.filter(|grant| !grant.holders.iter().any(|one| holders.contains(one)));
                let since = before.map_or(since, |grant| since.max(grant.free));
                (now.max(since), epoch, Some(Grant { holders, epoch, free: since + told.runs }))
            }
            LeaseAnswer::Renewed { epoch } if is_held_as(epoch) => (now, last_epoch, runs(epoch, now)),
            LeaseAnswer::Released { epoch } if is_held_as(epoch) => (now, last_epoch, None),
            LeaseAnswer::Lost { epoch } if is_held_as(epoch) => {
                // It has ended, or its holder has got it anew.
                let ended = grant.filter(|_| !is_untold).map_or(now, |grant| now.max(grant.free));
                (ended, last_epoch, None)
            }
            LeaseAnswer::Lost { .. } => (now, last_epoch, grant),
            LeaseAnswer::Granted { .. }
            | LeaseAnswer::MayBeGranted
            | LeaseAnswer::Held { .. }
            | LeaseAnswer::Renewed { .. }
            | LeaseAnswer::Released { .. } => return None,
        };
        (now <= told.ended).then_some(State { now, last_epoch, grant })
    }
}

/// An answer with what was not answered; nothing if it is none.
fn told(call: &Contended, contended: &[Contended]) -> Option<Told> {
    let Contended { holder, duration, began, ended, answer } = *call;
    let ended = ended?;
    let unanswered = || contended.iter().filter(|other| other.ended.is_none());
    let mut untold = BTreeMap::new();
    for other in
        unanswered().filter(|other| other.answer == LeaseAnswer::MayBeGranted && other.began <= ended)
    {
        let since = untold.entry(other.holder).or_insert(other.began);
        *since = other.began.min(*since);
    }
    // A renewal without an answer explains nothing: a lease may run for longer anyway.
    let given_back = match answer {
        LeaseAnswer::Granted { epoch } | LeaseAnswer::Renewed { epoch } => {
            let given_back = unanswered().filter(|other| other.answer == LeaseAnswer::Released { epoch });
            given_back.map(|other| other.began).min()
        }
        _ => None,
    };
    Some(Told { holder, answer, began, ended, runs: shortest(duration), untold, given_back })
}

/// Looks for such an order.
pub fn check(history: &History) -> Verdict {
    let contended = &history.contended;
    let told = contended.iter().filter_map(|call| told(call, contended));
    let calls: Vec<Call<Told>> =
        told.map(|told| Call { began: told.began, ended: Some(told.ended), operation: told }).collect();
    linearizability::check::<Lease>(State::default(), &calls).map_err(|call| {
        let Told { holder, answer, began, ended, .. } = &calls[call].operation;
        format!(
            "node {holder} was told {answer:?} between {began:?} and {ended:?}, which has no place among what else happened to \
             the lease"
        )
    })
}

#[cfg(test)]
mod tests {
    use LeaseAnswer::{Granted, Held, Lost, MayBeGranted, Released, Renewed};

    use super::*;

    /// Holders, times in milliseconds, and answers about a lease that runs for 1.1 s, so for one at least.
    fn verdict(calls: &[(u64, u64, u64, LeaseAnswer)]) -> Verdict {
        let call = |(holder, began, ended, answer): &(u64, u64, u64, LeaseAnswer)| Contended {
            holder: *holder,
            duration: Duration::from_millis(1_100),
            began: Duration::from_millis(*began),
            ended: (*ended > 0).then(|| Duration::from_millis(*ended)),
            answer: *answer,
        };
        check(&History { contended: calls.iter().map(call).collect(), ..History::default() })
    }

    /// The request got no answer.
    const NEVER: u64 = 0;

    #[test]
    fn known_good_histories_are_good() {
        let granted = (1, 0, 10, Granted { epoch: 5 });
        assert_eq!(verdict(&[]), Ok(()));
        let handed_over = [
            granted,
            (2, 20, 30, Held { epoch: 5 }),
            (1, 500, 510, Renewed { epoch: 5 }),
            (2, 1_100, 1_110, Held { epoch: 5 }),
            (1, 1_200, 1_210, Released { epoch: 5 }),
            (2, 1_211, 1_220, Granted { epoch: 9 }),
            (1, 1_230, 1_240, Lost { epoch: 5 }),
        ];
        assert_eq!(verdict(&handed_over), Ok(()));
        let ran_out = [granted, (2, 1_000, 1_010, Granted { epoch: 9 })];
        assert_eq!(verdict(&ran_out), Ok(()));
        let again = [granted, (1, 20, 30, Granted { epoch: 7 }), (1, 40, 50, Lost { epoch: 5 })];
        assert_eq!(verdict(&again), Ok(()), "who has it may ask again, and has it under another epoch");
        // The grant's answer was lost; other contenders may or may not see the grant.
        let unknown = [(1, 0, NEVER, MayBeGranted), (2, 20, 30, Held { epoch: 5 })];
        assert_eq!(verdict(&unknown), Ok(()));
        assert_eq!(verdict(&[unknown[0], (2, 20, 30, Granted { epoch: 5 })]), Ok(()));
        // A released lease is free, even if the answer to the release is lost.
        let given_back = (1, 20, NEVER, Released { epoch: 5 });
        assert_eq!(verdict(&[granted, given_back, (2, 40, 50, Granted { epoch: 9 })]), Ok(()));
        assert_eq!(verdict(&[granted, given_back, (2, 40, 50, Held { epoch: 5 })]), Ok(()));
        // A holder that acquires again and gets no answer may have lost the epoch that it knows.
        let again = (1, 20, NEVER, MayBeGranted);
        assert_eq!(verdict(&[granted, again, (1, 40, 50, Lost { epoch: 5 })]), Ok(()));
        assert_eq!(verdict(&[granted, again, (2, 40, 50, Held { epoch: 7 })]), Ok(()));
        // The renewal whose answer is lost counts, or does not.
        let renewed = (1, 500, NEVER, Renewed { epoch: 5 });
        assert_eq!(verdict(&[granted, renewed, (2, 1_400, 1_410, Held { epoch: 5 })]), Ok(()));
        assert_eq!(verdict(&[granted, renewed, (2, 1_100, 1_110, Granted { epoch: 9 })]), Ok(()));
    }

    #[test]
    fn a_lease_with_two_holders_is_found() {
        let granted = (1, 0, 10, Granted { epoch: 5 });
        let with = |more: &[(u64, u64, u64, LeaseAnswer)]| verdict(&[&[granted][..], more].concat());
        assert!(with(&[(2, 20, 30, Granted { epoch: 9 })]).is_err(), "another contender held it");
        assert!(with(&[(2, 900, 990, Granted { epoch: 9 })]).is_err(), "its time was not over");
        let renewed = (1, 500, 510, Renewed { epoch: 5 });
        assert!(with(&[renewed, (2, 1_400, 1_410, Granted { epoch: 9 })]).is_err(), "it was renewed");
        let taken_over = (2, 1_200, 1_210, Granted { epoch: 9 });
        let late = (1, 1_300, 1_310, Renewed { epoch: 5 });
        assert!(with(&[taken_over, late]).is_err(), "a renewal under an epoch that is over");
    }

    /// Each request without an answer once doubled the time of the search: seed 11 of the simulation did not come to an end.
    #[test]
    fn requests_without_answers_take_no_time() {
        let lost = (0..100).map(|number| (1 + number % 3, number, NEVER, MayBeGranted));
        let granted = [(4, 200, 210, Granted { epoch: 5 }), (5, 220, 230, Granted { epoch: 9 })];
        assert!(verdict(&lost.chain(granted).collect::<Vec<_>>()).is_err());
    }

    #[test]
    fn answers_that_contradict_each_other_are_found() {
        let granted = (1, 0, 10, Granted { epoch: 5 });
        let with = |more: &[(u64, u64, u64, LeaseAnswer)]| verdict(&[&[granted][..], more].concat());
        assert!(with(&[(1, 20, 30, Lost { epoch: 5 })]).is_err(), "it had the lease");
        assert!(with(&[(2, 20, 30, Held { epoch: 6 })]).is_err(), "no grant has that epoch");
        assert!(with(&[(1, 20, 30, Held { epoch: 5 })]).is_err(), "a holder does not block itself");
        let released = (1, 20, 30, Released { epoch: 5 });
        assert!(with(&[released, (2, 40, 50, Held { epoch: 5 })]).is_err(), "it was free");
        assert!(with(&[released, (2, 40, 50, Granted { epoch: 5 })]).is_err(), "an epoch comes once");
    }
}
