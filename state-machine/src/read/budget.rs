//! Limits the number of rows that one search reads.
//!
//! Time is up to the caller: nothing in this crate reads a clock.

/// Bounds a search.
pub trait Budget {
    /// Takes note that one more row is to be looked at. `false` ends the search before it.
    fn spend(&mut self) -> bool;

    /// Announces about how many rows a long search will look at, for a report of its progress.
    fn expect(&mut self, _rows: u64) {}
}

/// A number of rows.
#[derive(Clone, Copy, Debug)]
pub struct RowBudget(pub u64);

impl Budget for RowBudget {
    fn spend(&mut self) -> bool {
        match self.0.checked_sub(1) {
            Some(left) => {
                self.0 = left;
                true
            }
            None => false,
        }
    }
}

/// No bound: for what apply does within bounds of its own, and for tests.
#[derive(Clone, Copy, Debug)]
pub struct Unlimited;

impl Budget for Unlimited {
    fn spend(&mut self) -> bool {
        true
    }
}
