//! A consumer group misses nothing: in the end each event is parked, or acknowledged by a consumer that received it. An
//! event that no consumer saw is parked if all its deliveries were lost; [`attempts_counted`](super::attempts_counted)
//! checks their number. An event whose acknowledgement was confirmed is not parked.

use std::collections::BTreeSet;

use crate::{
    history::{Answer, Consumed, Handled, History, Word},
    invariants::Verdict,
};

/// Looks for events that a group has lost, or did not get rid of in time.
pub fn check(history: &History) -> Verdict {
    history.consumed.iter().try_for_each(|group| {
        settled(&history.jobs, group).map_err(|why| format!("group {}: {why}", group.group))
    })
}

fn settled(jobs: &[String], group: &Consumed) -> Verdict {
    let parked = group.parked.as_ref().ok_or("there was something left to settle when the time was over")?;
    let (mut delivered, mut acknowledged) = (BTreeSet::new(), BTreeSet::new());
    // An event whose save had an unknown outcome may have come when everything else was over.
    let mut delivered_before = BTreeSet::new();
    for (number, step) in group.steps.iter().enumerate() {
        match step {
            Handled::Delivered(delivery) => {
                delivered.insert(&delivery.event.event_id);
                if number < group.steps_before {
                    delivered_before.insert(&delivery.event.event_id);
                }
            }
            // What was not answered may have counted.
            Handled::Said(said) if said.word == Word::Ack && said.answer != Some(Answer::Stale) => {
                if said.answer == Some(Answer::Done) && parked.contains_key(&said.event_id) {
                    return Err(format!("{} was confirmed as done, and is parked", said.event_id));
                }
                acknowledged.insert(&said.event_id);
            }
            Handled::Said(_) | Handled::Left { .. } => {}
        }
    }
    let lost = |event_id: &&&String| !acknowledged.contains(**event_id) && !parked.contains_key(**event_id);
    let unseen = |event_id: &&String| !delivered.contains(*event_id) && !parked.contains_key(*event_id);
    if let Some(event_id) = jobs.iter().find(unseen) {
        return Err(format!("{event_id} was saved and never delivered"));
    }
    match delivered_before.iter().find(|event_id| lost(event_id)) {
        Some(event_id) => Err(format!("no consumer acknowledged {event_id}, and it is not parked")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::fixture;

    fn verdict(steps: Vec<Handled>, parked: &[(&str, u32)]) -> Verdict {
        check(&History { jobs: vec!["a".to_owned()], ..fixture::consumed(None, steps, parked) })
    }

    #[test]
    fn an_event_is_acknowledged_or_parked() {
        let with = |word, answer| {
            vec![fixture::delivered(1, "a", 1, 10), fixture::said(1, "a", 1, word, answer, 20)]
        };
        assert_eq!(verdict(with(Word::Ack, Some(Answer::Done)), &[]), Ok(()));
        assert_eq!(verdict(with(Word::Ack, None), &[]), Ok(()), "it may have counted");
        assert_eq!(verdict(with(Word::Park, Some(Answer::Done)), &[("a", 1)]), Ok(()));
        assert!(verdict(with(Word::Park, Some(Answer::Done)), &[]).unwrap_err().contains("not parked"));
        assert!(verdict(with(Word::Ack, Some(Answer::Stale)), &[]).unwrap_err().contains("not parked"));
        assert_eq!(verdict(with(Word::Ack, Some(Answer::Parked)), &[("a", 3)]), Ok(()));
        assert!(verdict(with(Word::Ack, Some(Answer::Done)), &[("a", 3)]).unwrap_err().contains("confirmed"));
        assert!(verdict(Vec::new(), &[]).unwrap_err().contains("never delivered"));
        assert_eq!(verdict(Vec::new(), &[("a", 3)]), Ok(()), "its deliveries got lost on their way");
    }

    #[test]
    fn what_came_after_the_end_is_left_to_the_next_consumer() {
        let mut history = fixture::consumed(None, vec![fixture::delivered(1, "late", 1, 10)], &[]);
        assert!(check(&history).is_err());
        history.consumed[0].steps_before = 0;
        assert_eq!(check(&history), Ok(()));
        history.jobs = vec!["late".to_owned()];
        assert_eq!(check(&history), Ok(()), "it was delivered");
    }

    #[test]
    fn a_group_that_does_not_come_to_an_end_is_found() {
        let mut history = fixture::consumed(None, Vec::new(), &[]);
        assert_eq!(check(&history), Ok(()));
        history.consumed[0].parked = None;
        assert!(check(&history).unwrap_err().contains("something left"));
    }
}
