//! An event is not sent under a read barrier that began after its settlement was confirmed. A new consumer is served
//! after such a barrier, so it never gets an event whose settlement was confirmed before it connected. Other consumers
//! get it only if it was sent shortly after the confirmation at the latest.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    history::{Answer, Consumed, Handled, History, Word},
    invariants::Verdict,
};

/// A barrier takes at most five seconds, and events are sent for a second after it.
const SENT_WITHIN: Duration = Duration::from_secs(6);

/// Looks for events that came again.
pub fn check(history: &History) -> Verdict {
    history
        .consumed
        .iter()
        .try_for_each(|group| settled_for_good(group).map_err(|why| format!("group {}: {why}", group.group)))
}

fn settled_for_good(group: &Consumed) -> Verdict {
    let mut settled = BTreeMap::new();
    for step in &group.steps {
        match step {
            Handled::Said(said) => {
                let is_settled = match (said.word, said.answer) {
                    (_, Some(Answer::Parked)) | (Word::Ack | Word::Park, Some(Answer::Done)) => true,
                    (Word::Nack, Some(Answer::Done)) | (_, Some(Answer::Stale) | None) => false,
                };
                if is_settled {
                    settled.entry(&said.event_id).or_insert(said);
                }
            }
            Handled::Delivered(delivery) => {
                let event_id = &delivery.event.event_id;
                if let Some(said) = settled.get(event_id)
                    && (delivery.is_behind(said.stream, said.ended)
                        || delivery.sent > said.ended + SENT_WITHIN)
                {
                    return Err(format!(
                        "the settlement of {event_id} was confirmed at {:?}, and it was sent again at {:?} on a stream \
                         of {:?}",
                        said.ended, delivery.sent, delivery.asked
                    ));
                }
            }
            Handled::Left { .. } => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    fn verdict(word: Word, answer: Option<Answer>, next: Handled) -> Verdict {
        let steps = vec![fixture::delivered(1, "a", 1, 10), fixture::said(1, "a", 1, word, answer, 20), next];
        check(&fixture::consumed(None, steps, &[]))
    }

    #[test]
    fn no_later_consumer_gets_what_is_settled() {
        let again = || fixture::delivered(2, "a", 1, 30);
        for (word, answer) in
            [(Word::Ack, Answer::Done), (Word::Park, Answer::Done), (Word::Nack, Answer::Parked)]
        {
            assert!(verdict(word, Some(answer), again()).unwrap_err().contains("was sent again"), "{word:?}");
        }
        for (word, answer) in
            [(Word::Ack, None), (Word::Ack, Some(Answer::Stale)), (Word::Nack, Some(Answer::Done))]
        {
            assert_eq!(verdict(word, answer, again()), Ok(()), "{word:?}, {answer:?}");
        }
        assert_eq!(verdict(Word::Ack, Some(Answer::Done), fixture::delivered(2, "b", 1, 30)), Ok(()));
    }

    #[test]
    fn what_was_sent_before_may_arrive_later_but_not_on_the_same_stream() {
        let done = Some(Answer::Done);
        assert_eq!(verdict(Word::Ack, done, fixture::delivered_late(2, "a", 1, 30)), Ok(()));
        assert!(verdict(Word::Ack, done, fixture::delivered_late(1, "a", 1, 30)).is_err());
        assert!(verdict(Word::Ack, done, fixture::delivered_late(2, "a", 1, 6_021)).is_err());
    }
}
