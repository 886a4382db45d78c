//! No subscriber is served under a name after another one took it over: epochs never decrease over time.

use crate::{
    history::History,
    invariants::{Verdict, leases::one_holder::in_order},
};

/// Looks for a subscriber that is served beside the next one.
pub fn check(history: &History) -> Verdict {
    in_order(&history.served)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Held;
    use crate::invariants::fixture;

    #[test]
    fn a_subscriber_of_the_past_is_found() {
        let served = |node, epoch| Held { node, epoch };
        let mut history = History { served: vec![served(1, 5), served(2, 9)], ..fixture::good() };
        assert_eq!(check(&history), Ok(()));
        history.served.push(served(1, 5));
        assert!(check(&history).is_err());
    }
}
