//! No write under an epoch is accepted after the grant of a later epoch. The epoch of a grant is its event id, so the
//! log shows which writes came after it.

use crate::{
    history::{EPOCH_KEY, History},
    invariants::Verdict,
};

/// Looks for effects of an epoch that was over.
pub fn check(history: &History) -> Verdict {
    let mut grants: Vec<u64> = history.held.iter().map(|held| held.epoch).collect();
    grants.sort_unstable();
    for event in &history.duties {
        let epoch = event.facts.fields.get(EPOCH_KEY).and_then(|epoch| epoch.parse::<u64>().ok());
        let Some(epoch) = epoch else { return Err(format!("{} names no epoch", event.event_id)) };
        let id = event.position.prepare_position as u64;
        // The next grant that a holder used.
        let next = grants.get(grants.partition_point(|grant| *grant <= epoch));
        if id <= epoch || next.is_some_and(|next| id > *next) {
            return Err(format!("{} was written as {id}; the next epoch is {next:?}", event.event_id));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Held, SeenEvent};
    use crate::invariants::fixture;

    fn done(id: i64, epoch: u64) -> SeenEvent {
        let mut event = fixture::fact(&format!("duty-{epoch}-{id}"), id, "Done", "");
        event.position.prepare_position = id;
        event.facts.fields.insert(EPOCH_KEY.to_owned(), epoch.to_string());
        event
    }

    #[test]
    fn an_effect_after_the_next_grant_is_found() {
        let mut history = fixture::good();
        history.held = vec![Held { node: 1, epoch: 5 }, Held { node: 2, epoch: 9 }];
        history.duties = vec![done(6, 5), done(8, 5), done(10, 9)];
        assert_eq!(check(&history), Ok(()));
        history.duties.push(done(11, 5));
        assert!(check(&history).unwrap_err().contains("duty-5-11"));
    }
}
