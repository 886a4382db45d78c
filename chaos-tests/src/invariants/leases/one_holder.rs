//! No node acts as the holder of a lease after another node was granted it: epochs never decrease over time.

use crate::{
    history::{Held, History},
    invariants::Verdict,
};

/// Looks for a holder that acts under an epoch before the latest one.
pub fn check(history: &History) -> Verdict {
    in_order(&history.held)
}

/// Looks for an epoch that was used after a later one, or by two nodes.
pub(crate) fn in_order(held: &[Held]) -> Verdict {
    for pair in held.windows(2) {
        let [before, after] = pair else { continue };
        if after.epoch < before.epoch {
            return Err(format!(
                "node {} still held epoch {} after node {} held epoch {}",
                after.node, after.epoch, before.node, before.epoch
            ));
        }
        if after.epoch == before.epoch && after.node != before.node {
            return Err(format!("nodes {} and {} both held epoch {}", before.node, after.node, after.epoch));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    #[test]
    fn a_holder_of_the_past_is_found() {
        let mut history = fixture::good();
        let held = |node, epoch| Held { node, epoch };
        history.held = vec![held(1, 5), held(1, 5), held(2, 9)];
        assert_eq!(check(&history), Ok(()));
        history.held.push(held(1, 5));
        assert!(check(&history).unwrap_err().contains("node 1 still held epoch 5"));
    }

    #[test]
    fn two_holders_of_one_epoch_are_found() {
        let mut history = fixture::good();
        history.held = vec![Held { node: 1, epoch: 5 }, Held { node: 2, epoch: 5 }];
        assert!(check(&history).unwrap_err().contains("both held epoch 5"));
    }
}
