use super::{
    skipped::{CROWDED_AT, LINE_MIN},
    *,
};

impl DeliveryTracker {
    fn deliverable(&self, count_max: usize) -> Vec<Position> {
        self.offered(|_| true).take(count_max).collect()
    }

    /// The attempts that have failed by a timeout.
    fn expire(&mut self, now_ms: u64) -> Vec<(Position, u32)> {
        let overdue = self.overdue(now_ms).into_iter();
        overdue.filter_map(|(position, _)| Some((position, self.lose(position, Loss::Timeout)?))).collect()
    }

    /// The attempts that have failed by a crash.
    fn leave(&mut self, consumer: ConsumerId) -> Vec<(Position, u32)> {
        let held = self.events_of(consumer).into_iter();
        held.filter_map(|position| Some((position, self.lose(position, Loss::Crash(None))?))).collect()
    }
}

fn at(id: i64) -> Position {
    Position { commit_position: 1, prepare_position: id }
}

fn tracker(definition: GroupDefinition) -> DeliveryTracker {
    DeliveryTracker::new(definition, at(0))
}

/// A tracker that has found the events 1 to `count`, without a key.
fn found(definition: GroupDefinition, count: i64) -> DeliveryTracker {
    let mut tracker = tracker(definition);
    (1..=count).for_each(|id| tracker.found(at(id), None));
    tracker.fetched_to(at(count), []);
    tracker
}

fn usual() -> GroupDefinition {
    GroupDefinition::new("billing")
}

fn nack(attempt: u32, retry_at_ms: u64) -> Verdict {
    Verdict::Nack { attempt, retry_at_ms, reason: String::new() }
}

fn ack(tracker: &mut DeliveryTracker, id: i64, attempt: u32, consumer: ConsumerId) {
    assert_eq!(tracker.settle(at(id), attempt, consumer, &Verdict::Ack), Ruling::Propose);
    tracker.settled(at(id), &Verdict::Ack, SettleOutcome::Done, 0);
}

#[test]
fn an_event_is_with_one_consumer_until_it_fails() {
    let mut tracker = found(usual(), 2);
    assert_eq!(tracker.deliver(at(1), 1, 0), 1);
    assert_eq!(tracker.deliverable(10), [at(2)]);
    assert_eq!(tracker.settle(at(1), 1, 2, &Verdict::Ack), Ruling::Stale, "it is another one's");
    assert_eq!(tracker.settle(at(1), 2, 1, &Verdict::Ack), Ruling::Stale, "it is another attempt");
    assert_eq!(tracker.settle(at(1), 1, 1, &nack(1, 50)), Ruling::Propose);
    assert_eq!(tracker.settle(at(1), 1, 1, &Verdict::Ack), Ruling::Ask, "one is on its way");
    tracker.settled(at(1), &nack(1, 50), SettleOutcome::Done, 0);
    tracker.wake(49);
    assert_eq!((tracker.deliverable(10), tracker.next_ms()), (vec![at(2)], Some(50)));
    tracker.wake(50);
    assert_eq!(tracker.deliverable(10), [at(1), at(2)], "what was delivered before comes first");
    assert_eq!(tracker.deliver(at(1), 2, 50), 2);
}

#[test]
fn a_deferred_event_keeps_its_attempt_its_room_and_the_floor() {
    let mut tracker = found(GroupDefinition { max_in_flight: 1, ..usual() }, 2);
    for deferrals in 1..=3 {
        assert_eq!(tracker.deliver(at(1), 1, 0), 1);
        assert_eq!(tracker.defer(at(1), 1, 2, 50), Ruling::Stale, "it is another one's");
        assert_eq!(tracker.defer(at(1), 1, 1, 50), Ruling::Done);
        tracker.wake(49);
        assert_eq!((tracker.deliverable(10), tracker.advances()), (vec![], vec![]));
        tracker.wake(50);
        assert_eq!(
            (tracker.deliverable(10), tracker.deferrals(at(1)), tracker.deferred()),
            (vec![at(1)], deferrals, 1)
        );
    }
    tracker.deliver(at(1), 1, 50);
    ack(&mut tracker, 1, 1, 1);
    assert_eq!((tracker.deliverable(10), tracker.deferred()), (vec![at(2)], 0));
}

#[test]
fn a_doubted_retry_takes_no_room() {
    let mut tracker = tracker(GroupDefinition { max_in_flight: 1, ..usual() });
    tracker.waits(&Retry { position: at(1), attempts: 1, not_before_ms: 50 }, Some([1; 16]));
    tracker.found(at(2), Some([2; 16]));
    for (is_doubted, deliverable) in [(true, vec![at(2)]), (false, vec![])] {
        tracker.set_doubted(at(1), is_doubted);
        assert_eq!(tracker.deliverable(10), deliverable);
    }
}

#[test]
fn a_late_acknowledgement_counts_until_somebody_else_has_the_event() {
    let mut tracker = found(usual(), 1);
    tracker.deliver(at(1), 1, 0);
    assert_eq!(tracker.expire(29_999), []);
    assert_eq!(tracker.expire(30_000), [(at(1), 1)]);
    tracker.settled(at(1), &nack(1, 31_000), SettleOutcome::Done, 30_000);
    assert_eq!(tracker.settle(at(1), 1, 1, &Verdict::Ack), Ruling::Propose);
    tracker.settled(at(1), &Verdict::Ack, SettleOutcome::Done, 30_000);
    assert_eq!(tracker.settle(at(1), 1, 1, &Verdict::Ack), Ruling::Closed);
    assert_eq!((tracker.open(), tracker.rows(), tracker.next_ms()), (0, 0, None));
}

/// A consumer said that it had failed, and then that it was done after all. The log took both, the tracker only the
/// first, and the event was delivered again although it was settled.
#[test]
fn of_two_verdicts_on_one_delivery_the_log_decides() {
    let mut tracker = found(usual(), 2);
    tracker.deliver(at(1), 1, 0);
    assert_eq!(tracker.settle(at(1), 1, 1, &nack(1, 0)), Ruling::Propose);
    assert_eq!(tracker.settle(at(1), 1, 1, &Verdict::Ack), Ruling::Ask);
    tracker.settled(at(1), &nack(1, 0), SettleOutcome::Done, 0);
    tracker.asked(at(1), &Verdict::Ack, SettleOutcome::Done, 0);
    tracker.wake(0);
    assert_eq!(tracker.deliverable(10), [at(2)]);

    // The other way round, the second one has nothing to say any more, wherever the event is by then.
    tracker.deliver(at(2), 1, 0);
    assert_eq!(tracker.settle(at(2), 1, 1, &nack(1, 0)), Ruling::Propose);
    assert_eq!(tracker.settle(at(2), 1, 1, &nack(1, 0)), Ruling::Ask);
    tracker.settled(at(2), &nack(1, 0), SettleOutcome::Done, 0);
    tracker.wake(0);
    assert_eq!(tracker.deliver(at(2), 2, 0), 2);
    tracker.asked(at(2), &nack(1, 0), SettleOutcome::Rejected(SettleRejection::Stale { attempts: 1 }), 0);
    assert_eq!((tracker.held_by(2), tracker.deliverable(10)), (1, vec![]));
}

#[test]
fn time_can_be_extended_by_whoever_has_the_event() {
    let mut tracker = found(usual(), 1);
    tracker.deliver(at(1), 1, 0);
    assert_eq!(tracker.extend(at(1), 1, 2, 20_000), Ruling::Stale);
    assert_eq!(tracker.extend(at(1), 1, 1, 20_000), Ruling::Done);
    assert_eq!(tracker.expire(49_999), []);
    assert_eq!(tracker.expire(50_000), [(at(1), 1)]);
}

#[test]
fn what_is_in_flight_or_waits_is_bounded_and_what_waits_is_delivered_all_the_same() {
    let mut tracker = found(GroupDefinition { max_in_flight: 2, ..usual() }, 5);
    tracker.deliver(at(1), 1, 0);
    tracker.deliver(at(2), 1, 0);
    assert_eq!(tracker.deliverable(10), []);
    assert_eq!(tracker.settle(at(1), 1, 1, &nack(1, 5)), Ruling::Propose);
    tracker.settled(at(1), &nack(1, 5), SettleOutcome::Done, 0);
    assert_eq!(tracker.deliverable(10), []);
    tracker.wake(5);
    assert_eq!(tracker.deliverable(10), [at(1)]);
    tracker.deliver(at(1), 1, 5);
    ack(&mut tracker, 1, 2, 1);
    assert_eq!(tracker.deliverable(1), [at(3)]);
}

#[test]
fn the_floor_stops_in_front_of_the_first_open_event() {
    let mut tracker = found(usual(), 5);
    (1..=5).for_each(|id| assert_eq!(tracker.deliver(at(id), 1, 0), 1));
    assert_eq!(tracker.advances(), []);
    ack(&mut tracker, 2, 1, 1);
    assert_eq!(tracker.advances(), []);
    ack(&mut tracker, 1, 1, 1);
    let advance = Advance { after: None, to: at(2) };
    assert_eq!(tracker.advances(), [advance]);
    tracker.advanced(advance, at(2));
    assert_eq!(tracker.advances(), []);
    (3..=5).for_each(|id| ack(&mut tracker, id, 1, 1));
    assert_eq!(tracker.advances(), [Advance { after: None, to: at(5) }]);
}

/// A new leader knows at once which events wait for another delivery, and looks for all others from the floor on. When
/// everything was settled that it had found, the floor went up to the first that waited, over events that it had not
/// fetched. They were never delivered.
#[test]
fn the_floor_does_not_pass_what_was_not_looked_at() {
    let mut tracker = found(usual(), 2);
    let ahead = |id| Retry { position: at(id), attempts: 1, not_before_ms: 0 };
    tracker.waits(&ahead(9), None);
    (1..=2).for_each(|id| assert_eq!(tracker.deliver(at(id), 1, 0), 1));
    (1..=2).for_each(|id| ack(&mut tracker, id, 1, 1));
    assert_eq!(tracker.advances(), [Advance { after: None, to: at(2) }]);

    // Nor are events joined with it that were settled ahead.
    let mut tracker = found(usual(), 1);
    for id in (10..).step_by(2).take(JOINED_AT) {
        tracker.waits(&ahead(id), None);
        tracker.wake(0);
        assert_eq!(tracker.deliver(at(id), 1, 0), 2);
        ack(&mut tracker, id, 2, 1);
    }
    assert_eq!(tracker.advances(), []);
}

/// As above: an event that was settled ahead of the search was found again by a fetch whose view was older, and
/// delivered after its settlement was confirmed.
#[test]
fn an_old_view_does_not_find_what_was_settled_since() {
    let mut tracker = found(usual(), 1);
    tracker.waits(&Retry { position: at(9), attempts: 1, not_before_ms: 0 }, None);
    tracker.wake(0);
    tracker.deliver(at(9), 1, 0);
    tracker.begin_fetch();
    ack(&mut tracker, 9, 2, 1);
    tracker.found(at(9), None);
    assert_eq!(tracker.deliverable(10), [at(1)]);
}

#[test]
fn a_clock_that_goes_on_is_no_reason_to_write() {
    let mut tracker = found(usual(), 0);
    tracker.fetched_to(Position { commit_position: 9, prepare_position: 0 }, []);
    assert_eq!(tracker.advances(), []);
    tracker.fetched_to(Position { commit_position: 9, prepare_position: 7 }, []);
    assert_eq!(tracker.advances().len(), 1, "events that do not match are behind it");
}

#[test]
fn what_is_settled_behind_an_open_event_is_joined() {
    let count = JOINED_AT as i64 + 2;
    let mut tracker = found(usual(), count);
    (1..=count).for_each(|id| assert_eq!(tracker.deliver(at(id), 1, 0), 1));
    (2..count).filter(|id| *id != 100).for_each(|id| ack(&mut tracker, id, 1, 1));
    assert_eq!(tracker.advances(), [], "there are not enough of them yet");
    ack(&mut tracker, count, 1, 1);
    let (first, second) =
        (Advance { after: Some(at(1)), to: at(99) }, Advance { after: Some(at(100)), to: at(count) });
    assert_eq!(tracker.advances(), [first, second]);
    tracker.advanced(first, at(0));
    tracker.advanced(second, at(0));
    assert_eq!(tracker.advances(), []);
}

#[test]
fn of_one_value_one_event_is_delivered_at_a_time_and_in_order() {
    let mut tracker = tracker(usual());
    let (red, blue) = (Some([1; 16]), Some([2; 16]));
    for (id, key) in [(1, red), (2, red), (3, blue), (4, red), (5, None), (6, None)] {
        tracker.found(at(id), key);
    }
    assert_eq!(tracker.deliverable(10), [at(1), at(3), at(5), at(6)]);
    tracker.deliver(at(1), 1, 0);
    assert_eq!(tracker.settle(at(1), 1, 1, &nack(1, 50)), Ruling::Propose);
    tracker.settled(at(1), &nack(1, 50), SettleOutcome::Done, 0);
    assert_eq!(
        tracker.deliverable(10),
        [at(3), at(5), at(6)],
        "the first one waits, and so does what is behind it"
    );
    tracker.wake(50);
    tracker.deliver(at(1), 1, 50);
    ack(&mut tracker, 1, 2, 1);
    assert_eq!(tracker.deliverable(10), [at(2), at(3), at(5), at(6)]);
    tracker.deliver(at(2), 1, 50);
    // One that is replayed waits until no other one of its value is with a consumer.
    tracker.waits(&Retry { position: at(0), attempts: 0, not_before_ms: 0 }, red);
    tracker.wake(50);
    assert_eq!(tracker.deliverable(10), [at(3), at(5), at(6)]);
    ack(&mut tracker, 2, 1, 1);
    assert_eq!(tracker.deliverable(10), [at(0), at(3), at(5), at(6)]);
}

#[test]
fn a_consumer_that_leaves_gives_everything_back() {
    let mut tracker = found(usual(), 3);
    tracker.deliver(at(1), 1, 0);
    tracker.deliver(at(2), 2, 0);
    tracker.deliver(at(3), 1, 0);
    assert_eq!((tracker.held_by(1), tracker.held()), (2, 3));
    assert_eq!(tracker.leave(1), [(at(1), 1), (at(3), 1)]);
    assert_eq!((tracker.held_by(1), tracker.held()), (0, 1));
    assert_eq!(tracker.leave(1), []);
}

#[test]
fn a_row_of_an_old_view_does_not_open_what_was_settled_since() {
    let mut tracker = found(usual(), 1);
    let retry = Retry { position: at(1), attempts: 1, not_before_ms: 0 };
    tracker.begin_fetch();
    tracker.deliver(at(1), 1, 0);
    ack(&mut tracker, 1, 1, 1);
    tracker.waits(&retry, None);
    assert_eq!(tracker.open(), 0);
    tracker.begin_fetch();
    tracker.waits(&retry, None);
    assert_eq!((tracker.open(), tracker.rows()), (1, 1), "it was replayed");
}

#[test]
fn an_event_that_cannot_be_noted_comes_again_later() {
    let mut tracker = found(usual(), 1);
    tracker.deliver(at(1), 1, 0);
    assert_eq!(tracker.leave(1), [(at(1), 1)]);
    tracker.settled(at(1), &nack(1, 0), SettleOutcome::Rejected(SettleRejection::Full), 0);
    assert_eq!(tracker.deliverable(10), []);
    tracker.wake(FULL_PAUSE_MS);
    assert_eq!(tracker.deliver(at(1), 1, FULL_PAUSE_MS), 1);
}

#[test]
fn an_event_that_has_expired_is_settled_where_it_waits() {
    let mut tracker = found(usual(), 1);
    assert!(!tracker.gone(at(1)), "the state knows nothing of it");
    tracker.waits(&Retry { position: at(0), attempts: 1, not_before_ms: 0 }, None);
    assert!(tracker.gone(at(0)));
    tracker.settled(at(0), &Verdict::Ack, SettleOutcome::EventGone, 0);
    assert_eq!((tracker.open(), tracker.rows()), (0, 0));
}

/// The search stopped at 20,000 open events, so one value with 20,000 waiting events held up all others.
#[test]
fn skipped_events_come_in_order_and_no_advance_passes_them() {
    const COUNT: i64 = 30_000;
    // Every other event is of the value 0, which waits until the others are done.
    let key = |id: i64| [if id % 2 == 1 { 0 } else { 1 + (id * id / 7 % 5) as u8 }; 16];
    let mut tracker = tracker(usual());
    (1..=COUNT).for_each(|id| tracker.found(at(id), Some(key(id))));
    tracker.fetched_to(at(COUNT), []);
    tracker.deliver(at(1), 2, 0);
    let mut unsettled: BTreeSet<i64> = (1..=COUNT).collect();
    let mut last = BTreeMap::new();
    while !unsettled.is_empty() {
        assert!(tracker.open() <= CROWDED_AT + 6 * LINE_MIN);
        if let Some(after) = tracker.refill_after() {
            let read: Vec<_> = unsettled.range(after.prepare_position + 1..).take(64).copied().collect();
            tracker.begin_fetch();
            tracker.refill(after, at(*read.last().unwrap()), read.iter().map(|id| (at(*id), key(*id))));
            for advance in tracker.advances() {
                let from = advance.after.map_or(0, |after| after.prepare_position);
                assert!(unsettled.range(from + 1..).next().is_none_or(|id| at(*id) > advance.to));
            }
        } else if let Some(position) = tracker.deliverable(10).pop() {
            let id = position.prepare_position;
            assert!(last.insert(key(id), id) < Some(id), "{id} is out of order");
            tracker.deliver(position, 1, 0);
            ack(&mut tracker, id, 1, 1);
            unsettled.remove(&id);
        } else {
            assert!(unsettled.iter().all(|id| id % 2 == 1), "another value is held up");
            ack(&mut tracker, 1, 1, 2);
            unsettled.remove(&1);
        }
    }
    assert_eq!(tracker.advances(), [Advance { after: None, to: at(COUNT) }]);
}

#[test]
fn a_last_attempt_fails_only_if_the_event_was_alone() {
    let crash = |tracker: &mut DeliveryTracker| tracker.leave(1);
    let hang = |tracker: &mut DeliveryTracker| tracker.expire(60_000);
    for lose in [crash as fn(&mut DeliveryTracker) -> _, hang] {
        let mut tracker = found(GroupDefinition { max_attempts: 1, ..usual() }, 2);
        tracker.deliver(at(1), 1, 0);
        tracker.deliver(at(2), 1, 0);
        assert_eq!(lose(&mut tracker), []);
        assert!(tracker.is_suspect(at(1)) && tracker.is_suspect(at(2)));

        // The consumer has been replaced, or has recovered.
        tracker.forget_unanswered(1);
        assert_eq!(tracker.deliver(at(2), 1, 0), 1);
        assert!(tracker.tries_suspect(1));
        assert_eq!(lose(&mut tracker), [(at(2), 1)]);
    }
}

#[test]
fn an_event_passes_to_a_later_stream_as_the_same_attempt_with_new_time() {
    let mut tracker = found(usual(), 1);
    tracker.deliver(at(1), 1, 0);
    assert_eq!(tracker.pass_on(1, 2, 9_000), [(at(1), 1)].into());
    assert_eq!((tracker.held_by(2), tracker.deliverable(9)), (1, vec![]));
    assert_eq!(tracker.expire(38_999), []);
    assert_eq!(tracker.expire(39_000), [(at(1), 1)]);
}

/// Such an event was offered as a new one, which no consumer would take.
#[test]
fn a_suspect_whose_failure_found_no_room_is_offered_as_one_until_its_worker_is_back() {
    let mut tracker = found(usual(), 1);
    tracker.deliver(at(1), 1, 0);
    tracker.lose(at(1), Loss::Crash(Some([7; 16])));
    tracker.settled(at(1), &nack(1, 0), SettleOutcome::Rejected(SettleRejection::Full), 0);
    tracker.wake(FULL_PAUSE_MS);
    tracker.acquit([8; 16]);
    assert!(tracker.offered_suspects(|_| true).next().is_some());
    tracker.acquit([7; 16]);
    assert_eq!((tracker.offered_suspects(|_| true).next(), tracker.deliverable(9)), (None, vec![at(1)]));
}

#[test]
fn an_acquitted_event_without_a_recorded_failure_waits_for_room_as_a_new_one_does() {
    let mut tracker = found(GroupDefinition { max_in_flight: 1, ..usual() }, 2);
    tracker.deliver(at(1), 1, 0);
    tracker.lose(at(1), Loss::Crash(Some([7; 16])));
    tracker.settled(at(1), &nack(1, 0), SettleOutcome::Rejected(SettleRejection::Full), 0);
    tracker.wake(FULL_PAUSE_MS);
    assert_eq!(tracker.deliverable(9), [at(1)], "the suspect is in flight");
    tracker.acquit([7; 16]);
    tracker.deliver(at(2), 2, 0);
    assert_eq!(tracker.deliverable(9), []);
}

#[test]
fn only_the_last_attempt_of_a_suspect_waits_for_long_handlers_and_holds_others_up() {
    for (max_attempts, is_last) in [(3, false), (2, true)] {
        let mut tracker = found(GroupDefinition { max_attempts, ..usual() }, 2);
        tracker.deliver(at(1), 1, 0);
        tracker.deliver(at(2), 2, 0);
        tracker.leave(2);
        tracker.settled(at(2), &nack(1, 0), SettleOutcome::Done, 0);
        tracker.wake(0);
        assert!(!tracker.is_clear_for(1, at(2)), "a short handler is waited for");
        tracker.extend(at(1), 1, 1, 0);
        assert_eq!(tracker.is_clear_for(1, at(2)), !is_last);

        tracker.deliver(at(2), 3, 0);
        assert!(tracker.tries_suspect(3) && !tracker.tries_suspect(1));
        tracker.extend(at(2), 2, 3, 0);
        assert_eq!(tracker.tries_suspect(3), is_last);
    }
}

/// Both streams of a worker had broken at once, and its running handler was forgotten.
#[test]
fn a_verdict_is_owed_although_the_tag_did_not_reach_a_stream_that_has_ended() {
    for (loss, is_owed) in [(Loss::Crash(Some([7; 16])), true), (Loss::Timeout, false)] {
        let mut tracker = found(usual(), 1);
        tracker.deliver(at(1), 1, 0);
        tracker.pass_on(1, 2, 0);
        tracker.note_unsent_tag(at(1));
        tracker.lose(at(1), loss);
        assert_eq!(tracker.unanswered_by(2).is_some(), is_owed);
    }
}
