//! All values of one field of an event, ready for many comparisons.
//!
//! Several values are sorted once. Otherwise a query of 16,384 tags and an array of 100,000 elements would stop apply for
//! seconds.

use std::cmp::Ordering;

use crate::query::{
    Comparison,
    value::{Operand, Scalar},
};

/// The values of one field.
pub(super) enum Values<'a> {
    /// [`Scalar::Other`]: there is none.
    One(Scalar<'a>),
    /// Texts, numbers and booleans apart, each ascending.
    Several([Vec<Scalar<'a>>; 3]),
}

impl<'a> Values<'a> {
    pub(super) fn of(scalars: impl Iterator<Item = Scalar<'a>>) -> Self {
        let mut scalars = scalars.filter(|scalar| !matches!(scalar, Scalar::Other));
        let Some(first) = scalars.next() else { return Self::One(Scalar::Other) };
        let Some(second) = scalars.next() else { return Self::One(first) };
        let mut kinds = [Vec::new(), Vec::new(), Vec::new()];
        for scalar in [first, second].into_iter().chain(scalars) {
            let [texts, numbers, booleans] = &mut kinds;
            match scalar {
                Scalar::Text(_) => texts.push(scalar),
                Scalar::Number(_) => numbers.push(scalar),
                Scalar::Boolean(_) | Scalar::Other => booleans.push(scalar),
            }
        }
        kinds.iter_mut().for_each(|kind| kind.sort_unstable_by(within_kind));
        Self::Several(kinds)
    }

    /// Whether the values compare with `operand` as `comparison` says.
    pub(super) fn compare(&self, comparison: Comparison, operand: &Operand) -> bool {
        match self {
            Self::One(scalar) => scalar.compares(comparison, operand),
            Self::Several(_) if comparison == Comparison::Ne => !self.compare(Comparison::Eq, operand),
            Self::Several(kinds) => kinds.iter().any(|sorted| {
                // If any value compares so, then the smallest does, the largest, or the first that is not less.
                let nearest = sorted.partition_point(|scalar| scalar.order(operand) == Some(Ordering::Less));
                let deciding = [sorted.first(), sorted.get(nearest), sorted.last()];
                deciding.into_iter().flatten().any(|scalar| scalar.compares(comparison, operand))
            }),
        }
    }
}

fn within_kind(left: &Scalar<'_>, right: &Scalar<'_>) -> Ordering {
    match (left, right) {
        (Scalar::Text(left), Scalar::Text(right)) => left.cmp(right),
        (Scalar::Number(left), Scalar::Number(right)) => left.cmp(right),
        (Scalar::Boolean(left), Scalar::Boolean(right)) => left.cmp(right),
        _ => Ordering::Equal,
    }
}
