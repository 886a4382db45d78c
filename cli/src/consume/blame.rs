//! Decides whether a failed request is the fault of its event or of the receiver. Only the event's fault uses up an attempt (ADR 062).

use std::collections::BTreeMap;

use reqwest::StatusCode;
use tidemark_proto::v1::Position;

/// The receiver is down if this many events fail for the first time, and none succeeds between them.
const OUTAGE_FIRST_FAILURES: u32 = 3;

/// It is also down if this many do, of which some have failed before: a second outage finds the events of the first.
const OUTAGE_EVENTS: u32 = 20;

/// The events may all be bad, and block the keys of all others. So each has only this many free failures that look like its own.
const EXCUSES_MAX: u32 = 100;

/// Twice the most that a group can have in flight. Other consumers settle events too, so not all entries are removed.
const REMEMBERED_MAX: usize = 20_000;

/// What a failure says by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The receiver cannot be reached, or asks for fewer requests.
    OfReceiver,
    /// The receiver is unavailable, unless this event makes it crash or hang.
    LikelyOfReceiver,
    /// The receiver fails on this event, unless it fails on all.
    LikelyOfEvent,
    /// The receiver rejects this event.
    OfEvent,
}

impl Failure {
    pub fn of_status(status: StatusCode) -> Self {
        match status.as_u16() {
            429 => Self::OfReceiver,
            408 | 502..=504 | 520..=530 => Self::LikelyOfReceiver,
            401 | 403..=405 | 407 => Self::LikelyOfEvent,
            400..=499 => Self::OfEvent,
            _ => Self::LikelyOfEvent,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Blame {
    pub is_of_event: bool,
    /// The event has not failed before.
    pub is_first: bool,
}

/// What the responses so far say about one receiver.
#[derive(Default)]
pub struct Evidence {
    successes: u64,
    /// Events that have failed since the last success, and those among them that had not failed before.
    failing: u32,
    first_failures: u32,
    /// For each event, the number of successes at its last failure, and its failures that looked like its own.
    failed: BTreeMap<Position, (u64, u32)>,
}

impl Evidence {
    pub fn succeeded(&mut self, event: Position) {
        self.failed.remove(&event);
        (self.successes, self.failing, self.first_failures) = (self.successes + 1, 0, 0);
    }

    pub fn failed(&mut self, event: Position, failure: Failure) -> Blame {
        let (earlier, excuses) = self.failed.get(&event).copied().unzip();
        let excuses = excuses.unwrap_or(0).saturating_add((failure == Failure::LikelyOfEvent).into());
        self.failed.insert(event, (self.successes, excuses));
        if self.failed.len() > REMEMBERED_MAX {
            self.failed.pop_first();
        }
        if earlier != Some(self.successes) && failure != Failure::OfEvent {
            self.failing = self.failing.saturating_add(1);
            self.first_failures = self.first_failures.saturating_add(earlier.is_none().into());
        }
        let is_down = self.first_failures >= OUTAGE_FIRST_FAILURES || self.failing >= OUTAGE_EVENTS;
        let is_of_event = match failure {
            Failure::OfReceiver => false,
            Failure::LikelyOfReceiver => {
                !is_down && earlier.is_some_and(|successes| successes < self.successes)
            }
            Failure::LikelyOfEvent => !is_down || excuses > EXCUSES_MAX,
            Failure::OfEvent => true,
        };
        Blame { is_of_event, is_first: earlier.is_none() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_counts_only_if_the_receiver_is_known_to_work() {
        // A digit or letter is an event that fails, and a point one that succeeds. x marks the failures that count.
        for (status, requests, expected) in [
            (429, "1.1.1", "-.-.-"),
            (502, "1111", "----"),
            (502, "1.1.11", "-.x.x-"),
            (503, "1.23411", "-.-----"),
            (500, "1212", "xxxx"),
            (500, "123123.123", "xx----.xxx"),
            (500, "123456789abcdefghijk.123456789abcdefghijk1", "xx------------------.xxxxxxxxxxxxxxxxxxx--"),
            (500, &format!("12{}", "3".repeat(102)), &format!("xx{}xx", "-".repeat(100))),
            (401, "1234", "xx--"),
            (422, "12341", "xxxxx"),
        ] {
            let (mut evidence, failure) =
                (Evidence::default(), Failure::of_status(StatusCode::from_u16(status).unwrap()));
            let at = |id: u32| Position { commit_position: 1, prepare_position: id.into() };
            let judged = requests.chars().map(|request| match request.to_digit(36) {
                Some(id) if evidence.failed(at(id), failure).is_of_event => 'x',
                Some(_) => '-',
                None => {
                    evidence.succeeded(at(0));
                    '.'
                }
            });
            assert_eq!(String::from_iter(judged), expected, "{status}: {requests}");
        }
    }
}
