//! Bounds the work of a check by counting steps, so that all nodes stop at the same point.

/// Subschemas that may be entered at once.
const DEPTH_MAX: u32 = 512;

/// The steps that a check may still take. One takes some tens of nanoseconds.
#[derive(Debug)]
pub struct Budget {
    steps: usize,
    depth: u32,
}

/// A check was given up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("its validation takes too many steps; simplify the schema, or make the event smaller")]
#[non_exhaustive]
pub struct OverBudget;

impl Budget {
    /// Enough for usual requests of this size, and about as much work as it takes to receive them.
    pub fn quick(bytes: usize) -> Self {
        Self { steps: 4_000 + 2 * bytes, depth: 0 }
    }

    /// The limit for one event of this size.
    pub fn full(bytes: usize) -> Self {
        Self { steps: 2_000_000 + 32 * bytes, depth: 0 }
    }

    pub(crate) fn spend(&mut self, steps: usize) -> Result<(), OverBudget> {
        self.steps = self.steps.checked_sub(steps).ok_or(OverBudget)?;
        Ok(())
    }

    pub(crate) fn enter(&mut self) -> Result<(), OverBudget> {
        self.depth += 1;
        if self.depth > DEPTH_MAX { Err(OverBudget) } else { self.spend(1) }
    }

    pub(crate) fn leave(&mut self) {
        self.depth -= 1;
    }
}
