//! Checks linearizability: whether overlapping operations could have happened one after another, each between its start
//! and its end.
//!
//! The search of Wing and Gong (Testing and Verifying Concurrent Objects, 1993) with the improvement of Lowe (Testing for
//! Linearizability, 2017): the same operations are never tried again in the same state of the object.

use std::{collections::HashSet, hash::Hash, time::Duration};

/// What the object would do if operations came one after the other.
pub trait Object {
    /// Its state.
    type State: Clone + Eq + Hash;

    /// An operation together with its answer.
    type Operation;

    /// The state after the operation; `None` if this answer is impossible in this state.
    fn apply(state: &Self::State, operation: &Self::Operation) -> Option<Self::State>;
}

/// An operation of a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Call<O> {
    /// It has no effect before this.
    pub began: Duration,
    /// It has taken effect by then; `None`: the outcome is unknown, and it may have no effect.
    pub ended: Option<Duration>,
    /// What was asked and answered.
    pub operation: O,
}

/// Looks for an order in which everything could have happened, beginning with `state`.
///
/// # Errors
///
/// The place in `calls` of the operation that no order had room for at the deepest point of the search.
pub fn check<T: Object>(state: T::State, calls: &[Call<T::Operation>]) -> Result<(), usize> {
    let mut search = Search::<T>::new(state, calls);
    while search.to_finish > 0 {
        search.step()?;
    }
    Ok(())
}

/// A moment of the history. Places in the list are those of `Search::moments`, from 1: 0 is before the first one.
#[derive(Clone, Copy)]
enum Moment {
    Begins(usize),
    Ends(usize),
}

struct Search<'c, T: Object> {
    calls: &'c [Call<T::Operation>],
    moments: Vec<Moment>,
    /// Where each call ends, if it does.
    ends: Vec<Option<usize>>,
    next: Vec<usize>,
    previous: Vec<usize>,
    at: usize,
    state: T::State,
    /// What has happened, as a set of bits.
    happened: Vec<u64>,
    /// Calls that ended and have not happened yet.
    to_finish: usize,
    /// Where each of those that happened begins, and the state before it.
    order: Vec<(usize, T::State)>,
    tried: HashSet<(Vec<u64>, T::State)>,
    /// The most that has happened, and what had no place then.
    deepest: (usize, usize),
}

impl<'c, T: Object> Search<'c, T> {
    fn new(state: T::State, calls: &'c [Call<T::Operation>]) -> Self {
        let begins = calls.iter().enumerate().map(|(call, it)| (it.began, 0, Moment::Begins(call)));
        let ends = calls.iter().enumerate().filter_map(|(call, it)| Some((it.ended?, 1, Moment::Ends(call))));
        let mut moments: Vec<_> = begins.chain(ends).collect();
        // What ends when something else begins overlaps with it.
        moments.sort_by_key(|(at, order, _)| (*at, *order));
        let moments: Vec<Moment> = moments.into_iter().map(|(_, _, moment)| moment).collect();
        let mut ends = vec![None; calls.len()];
        for (place, moment) in (1..).zip(&moments) {
            if let Moment::Ends(call) = moment {
                ends[*call] = Some(place);
            }
        }
        let count = moments.len() + 1;
        Self {
            calls,
            to_finish: ends.iter().flatten().count(),
            ends,
            next: (1..=count).map(|next| next % count).collect(),
            previous: (0..count).map(|place| (place + count - 1) % count).collect(),
            at: if moments.is_empty() { 0 } else { 1 },
            moments,
            state,
            happened: vec![0; calls.len().div_ceil(64)],
            order: Vec::new(),
            tried: HashSet::new(),
            deepest: (0, 0),
        }
    }

    fn step(&mut self) -> Result<(), usize> {
        match self.moments[self.at - 1] {
            Moment::Begins(call) => {
                if let Some(state) = T::apply(&self.state, &self.calls[call].operation) {
                    self.flip(call);
                    if self.tried.insert((self.happened.clone(), state.clone())) {
                        self.take(call, state);
                        return Ok(());
                    }
                    self.flip(call);
                }
                self.at = self.next[self.at];
                // After the last moment everything that ended would have happened.
                debug_assert!(self.at != 0, "a call that ended is still to happen");
                Ok(())
            }
            // It had to happen before: whatever came last was wrong.
            Moment::Ends(call) => {
                if self.order.len() >= self.deepest.0 {
                    self.deepest = (self.order.len(), call);
                }
                self.take_back().ok_or(self.deepest.1)
            }
        }
    }

    fn flip(&mut self, call: usize) {
        self.happened[call / 64] ^= 1 << (call % 64);
    }

    fn take(&mut self, call: usize, state: T::State) {
        let before = std::mem::replace(&mut self.state, state);
        self.order.push((self.at, before));
        self.unlink(self.at);
        if let Some(end) = self.ends[call] {
            self.unlink(end);
            self.to_finish -= 1;
        }
        self.at = self.next[0];
    }

    /// Undoes the call that happened last and continues after it; `None` if there is none.
    fn take_back(&mut self) -> Option<()> {
        let (place, before) = self.order.pop()?;
        let Moment::Begins(call) = self.moments[place - 1] else { unreachable!("only beginnings are taken") };
        self.state = before;
        self.flip(call);
        if let Some(end) = self.ends[call] {
            self.link(end);
            self.to_finish += 1;
        }
        self.link(place);
        self.at = self.next[place];
        Some(())
    }

    fn unlink(&mut self, place: usize) {
        let (previous, next) = (self.previous[place], self.next[place]);
        self.next[previous] = next;
        self.previous[next] = previous;
    }

    /// In the opposite order of `unlink`.
    fn link(&mut self, place: usize) {
        let (previous, next) = (self.previous[place], self.next[place]);
        self.next[previous] = place;
        self.previous[next] = place;
    }
}

#[cfg(test)]
mod tests {
    use rand::{RngExt, SeedableRng, rngs::SmallRng};

    use super::*;

    /// A register with read, write and compare-and-swap.
    struct Register;

    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    enum Operation {
        Read(u32),
        Write(u32),
        Exchange { expected: u32, new: u32 },
    }

    impl Object for Register {
        type State = u32;
        type Operation = Operation;

        fn apply(state: &u32, operation: &Operation) -> Option<u32> {
            match *operation {
                Operation::Read(value) => (value == *state).then_some(value),
                Operation::Write(value) => Some(value),
                Operation::Exchange { expected, new } => (expected == *state).then_some(new),
            }
        }
    }

    use Operation::{Exchange, Read, Write};

    fn call(began: u64, ended: impl Into<Option<u64>>, operation: Operation) -> Call<Operation> {
        Call {
            began: Duration::from_millis(began),
            ended: ended.into().map(Duration::from_millis),
            operation,
        }
    }

    fn verdict(calls: &[Call<Operation>]) -> Result<(), usize> {
        check::<Register>(0, calls)
    }

    #[test]
    fn known_good_histories_are_good() {
        assert_eq!(verdict(&[]), Ok(()));
        assert_eq!(verdict(&[call(0, 10, Write(1)), call(11, 20, Read(1))]), Ok(()));
        // Both answers are right as long as the write goes on.
        let overlapping = [call(0, 100, Write(1)), call(10, 20, Read(0)), call(30, 40, Read(1))];
        assert_eq!(verdict(&overlapping), Ok(()));
        // From Herlihy and Wing's paper on linearizability: two writes that overlap, read in either order.
        for last in [1, 2] {
            let calls = [call(0, 10, Write(1)), call(5, 15, Write(2)), call(20, 30, Read(last))];
            assert_eq!(verdict(&calls), Ok(()), "{last}");
        }
        // The write's outcome is unknown; one reader sees it, and an earlier reader does not.
        let unknown = [call(0, None, Write(1)), call(10, 20, Read(0)), call(30, 40, Read(1))];
        assert_eq!(verdict(&unknown), Ok(()));
        assert_eq!(verdict(&unknown[..2]), Ok(()), "it may never happen");
    }

    #[test]
    fn known_bad_histories_are_bad() {
        assert_eq!(verdict(&[call(0, 10, Write(1)), call(11, 20, Read(0))]), Err(1), "stale");
        let back = [call(0, 100, Write(1)), call(10, 20, Read(1)), call(30, 40, Read(0))];
        assert_eq!(verdict(&back), Err(2), "a value that was there is gone again");
        assert_eq!(verdict(&[call(0, 10, Read(7))]), Err(0), "out of nowhere");
        let twice =
            [call(0, 10, Exchange { expected: 0, new: 1 }), call(5, 15, Exchange { expected: 0, new: 2 })];
        assert!(verdict(&twice).is_err(), "two winners");
        let seen_and_gone =
            [call(0, None, Write(1)), call(10, 20, Read(1)), call(30, 40, Read(0)), call(50, 60, Read(0))];
        assert!(verdict(&seen_and_gone).is_err());
    }

    /// The definition itself: every order of calls is tried.
    fn by_definition(state: u32, calls: &[Call<Operation>], left: u32) -> bool {
        let is_left = |call: &usize| left & (1 << call) != 0;
        let open: Vec<usize> = (0..calls.len()).filter(is_left).collect();
        if open.iter().all(|call| calls[*call].ended.is_none()) {
            return true;
        }
        open.iter().any(|first| {
            let is_first = open.iter().all(|other| {
                other == first || calls[*other].ended.is_none_or(|ended| calls[*first].began <= ended)
            });
            let next = Register::apply(&state, &calls[*first].operation).filter(|_| is_first);
            next.is_some_and(|next| by_definition(next, calls, left & !(1 << first)))
        })
    }

    #[test]
    fn the_search_agrees_with_the_definition() {
        let mut random = SmallRng::seed_from_u64(7);
        let (mut good, mut bad) = (0, 0);
        for _ in 0..5_000 {
            let calls: Vec<_> = (0..random.random_range(1..=7))
                .map(|_| {
                    let began = random.random_range(0..20);
                    let ended = random.random_bool(0.85).then(|| began + random.random_range(0..12));
                    let mut value = || random.random_range(0..3);
                    let (one, other) = (value(), value());
                    let operation = match random.random_range(0..4) {
                        0 => Write(one),
                        1 => Exchange { expected: one, new: other },
                        _ => Read(one),
                    };
                    call(began, ended, operation)
                })
                .collect();
            let expected = by_definition(0, &calls, (1 << calls.len()) - 1);
            assert_eq!(verdict(&calls).is_ok(), expected, "{calls:?}");
            if expected { good += 1 } else { bad += 1 }
        }
        assert!(good > 500 && bad > 500, "{good} good and {bad} bad histories");
    }

    #[test]
    fn thousands_of_calls_of_a_few_clients_take_no_time() {
        let mut calls = Vec::new();
        for round in 0..2_000_u32 {
            let began = u64::from(round) * 10;
            calls.push(call(began, began + 12, Write(round)));
            calls.push(call(began + 1, began + 11, Read(round)));
        }
        assert_eq!(verdict(&calls), Ok(()));
    }
}
