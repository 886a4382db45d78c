//! A failed attempt is counted exactly once, across changes of the leader: the next delivery has a larger number, and
//! an event is parked after exactly its last attempt, or because a consumer said so.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    history::{Answer, Consumed, Delivered, Handled, History, Said, Word},
    invariants::Verdict,
};

/// Looks for attempts that were not counted, or more than once.
pub fn check(history: &History) -> Verdict {
    history
        .consumed
        .iter()
        .try_for_each(|group| counted(group).map_err(|why| format!("group {}: {why}", group.group)))
}

/// What is known of an event.
#[derive(Default)]
struct Known<'h> {
    delivered: Vec<&'h Delivered>,
    /// Failures that were confirmed.
    failed: Vec<&'h Said>,
    /// Attempts after which a consumer wanted it to be parked.
    parked_by_word: Vec<u32>,
}

fn counted(group: &Consumed) -> Verdict {
    let mut events = BTreeMap::<&str, Known<'_>>::new();
    for step in &group.steps {
        match step {
            Handled::Delivered(delivery) => {
                let event = events.entry(&delivery.event.event_id).or_default();
                event.check(delivery, group.max_attempts)?;
                event.delivered.push(delivery);
            }
            Handled::Said(said) => {
                let event = events.entry(&said.event_id).or_default();
                match (said.word, said.answer) {
                    (Word::Nack, Some(Answer::Done)) => event.failed.push(said),
                    (Word::Park, Some(Answer::Done) | None) => event.parked_by_word.push(said.attempt),
                    (Word::Ack | Word::Nack | Word::Park, _) => {}
                }
            }
            Handled::Left { .. } => {}
        }
    }
    for (event_id, attempts) in group.parked.iter().flatten() {
        let is_by_word =
            events.get(event_id.as_str()).is_some_and(|event| event.parked_by_word.contains(attempts));
        if *attempts != group.max_attempts && !is_by_word {
            return Err(format!("{event_id} was parked after {attempts} attempts, and nobody said so"));
        }
    }
    Ok(())
}

impl Known<'_> {
    fn check(&self, delivery: &Delivered, max_attempts: u32) -> Verdict {
        let (event_id, attempt) = (&delivery.event.event_id, delivery.attempt);
        if attempt == 0 || attempt > max_attempts {
            return Err(format!("attempt {attempt} of {event_id} was made"));
        }
        let before = self.delivered.iter().filter(|before| delivery.is_behind(before.stream, before.at));
        if let Some(before) =
            before.max_by_key(|before| before.attempt).filter(|before| before.attempt > attempt)
        {
            return Err(format!("attempt {attempt} of {event_id} came after attempt {}", before.attempt));
        }
        let mut failed = self.failed.iter().filter(|said| delivery.is_behind(said.stream, said.ended));
        if failed.clone().any(|said| said.attempt >= attempt) {
            return Err(format!("attempt {attempt} of {event_id} had failed before, and was made again"));
        }
        // A failure is confirmed again only if the event was settled meanwhile, and then it does not come again.
        let mut attempts = BTreeSet::new();
        match failed.find(|said| !attempts.insert(said.attempt)) {
            Some(said) => Err(format!("attempt {} of {event_id} failed twice", said.attempt)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    fn verdict(steps: Vec<Handled>, parked: &[(&str, u32)]) -> Verdict {
        check(&fixture::consumed(None, steps, parked))
    }

    fn failed(stream: u64, attempt: u32, at_ms: u64) -> [Handled; 2] {
        [
            fixture::delivered(stream, "a", attempt, at_ms),
            fixture::said(stream, "a", attempt, Word::Nack, Some(Answer::Done), at_ms + 5),
        ]
    }

    #[test]
    fn an_event_is_parked_after_exactly_its_last_attempt_or_by_word() {
        let last = [
            fixture::delivered(3, "a", 3, 30),
            fixture::said(3, "a", 3, Word::Nack, Some(Answer::Parked), 35),
        ];
        let steps = || [failed(1, 1, 10), failed(2, 2, 20), last.clone()].concat();
        assert_eq!(verdict(steps(), &[("a", 3)]), Ok(()));
        assert!(verdict(steps(), &[("a", 2)]).unwrap_err().contains("nobody said so"));
        let word = |answer| vec![fixture::said(1, "a", 1, Word::Park, answer, 15)];
        assert_eq!(verdict(word(None), &[("a", 1)]), Ok(()));
        assert_eq!(verdict(word(Some(Answer::Done)), &[("a", 1)]), Ok(()));
        assert!(verdict(word(Some(Answer::Stale)), &[("a", 1)]).is_err());
    }

    #[test]
    fn an_attempt_that_was_not_counted_is_found() {
        let again = |attempt| [&failed(1, 1, 10)[..], &[fixture::delivered(2, "a", attempt, 20)]].concat();
        assert_eq!(verdict(again(2), &[]), Ok(()));
        assert!(verdict(again(1), &[]).unwrap_err().contains("made again"));
        assert!(verdict(again(4), &[]).unwrap_err().contains("attempt 4"));
        // It was on its way when the failure was confirmed.
        let late = [&failed(1, 1, 10)[..], &[fixture::delivered_late(2, "a", 1, 20)]].concat();
        assert_eq!(verdict(late, &[]), Ok(()));
        let back = vec![fixture::delivered(1, "a", 2, 10), fixture::delivered(2, "a", 1, 20)];
        assert!(verdict(back, &[]).unwrap_err().contains("came after attempt 2"));
    }

    #[test]
    fn an_attempt_that_counts_twice_is_found() {
        let again = fixture::said(1, "a", 1, Word::Nack, Some(Answer::Done), 16);
        let twice = [&failed(1, 1, 10)[..], &[again]].concat();
        assert_eq!(verdict(twice.clone(), &[]), Ok(()), "it was settled meanwhile");
        let steps = [&twice[..], &[fixture::delivered(2, "a", 2, 20)]].concat();
        assert!(verdict(steps, &[]).unwrap_err().contains("failed twice"));
    }
}
