//! Decides after which event a stream goes on.
//!
//! A stream may lack its last messages because it has removed them (`max_age`, a purge, a work queue), or because its server
//! has lost them: JetStream acknowledges before it syncs, by default up to two minutes before (`sync_interval`). What was
//! removed is not published again; what was lost is.

use tidemark_state_machine::seeded;
use tidemark_storage::Position;

use super::message::End;
use crate::config::MissingStream;

/// What is known of a stream that exists.
#[derive(Clone, Copy, Debug)]
pub(super) struct Evidence {
    /// The last number that it has given.
    pub(super) sequence: u64,
    /// The last message that it still has.
    pub(super) last: Option<End>,
    /// Its end as this holder of the lease knew it last.
    pub(super) known: Option<End>,
    pub(super) checkpoint: Position,
    pub(super) removal: Removal,
}

/// How a stream removes its newest message by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Removal {
    Never,
    /// After all older ones.
    ByAge,
    /// When it was consumed, in any order.
    ByConsumers,
}

impl Removal {
    /// Whether removed messages are published again. Those that a stream removes by itself never are.
    pub(super) fn is_replayed(self, policy: MissingStream) -> bool {
        self == Self::Never && policy == MissingStream::Replay
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resume {
    After(Position),
    /// After this event, unless the stream has given too few numbers to have had it.
    AtMostAfter(Position),
}

pub(super) fn resume(evidence: Evidence, policy: MissingStream) -> Resume {
    let Evidence { sequence, last, known, checkpoint, removal } = evidence;
    if seeded!(RelayFromCheckpoint) {
        return Resume::After(checkpoint);
    }
    let kept = last.map_or(Position::START, |last| last.position);
    let lacks_the_rest = match last {
        // A server may keep the numbers of the messages that it has lost.
        Some(last) => last.sequence == sequence || removal != Removal::ByConsumers,
        None => sequence == 0 || removal.is_replayed(policy),
    };
    if lacks_the_rest {
        return Resume::After(kept);
    }
    match known {
        Some(known) if known.sequence <= sequence => Resume::After(known.position.max(kept)),
        Some(known) => Resume::AtMostAfter(known.position),
        None => Resume::AtMostAfter(checkpoint.max(kept)),
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Resume::{After, AtMostAfter},
        *,
    };

    fn at(prepare_position: i64) -> Position {
        Position { commit_position: 1, prepare_position }
    }

    #[test]
    fn a_stream_gets_again_what_it_has_lost_and_not_what_it_has_removed() {
        let end = |number: i64| Some(End { sequence: number.unsigned_abs(), position: at(number) });
        for (sequence, last, known, removal, expected) in [
            (9, end(9), None, Removal::Never, After(at(9))),
            (4, end(4), end(9), Removal::ByConsumers, After(at(4))),
            (9, end(4), end(9), Removal::ByAge, After(at(4))),
            (0, None, end(9), Removal::ByAge, After(Position::START)),
            (9, end(4), end(9), Removal::ByConsumers, After(at(9))),
            (9, None, end(9), Removal::ByAge, After(at(9))),
            (4, None, end(9), Removal::ByAge, AtMostAfter(at(9))),
            (9, None, None, Removal::ByAge, AtMostAfter(at(7))),
        ] {
            let evidence = Evidence { sequence, last, known, checkpoint: at(7), removal };
            for policy in [MissingStream::Stop, MissingStream::Replay] {
                assert_eq!(resume(evidence, policy), expected, "{evidence:?}");
            }
        }
    }

    #[test]
    fn a_purged_stream_is_filled_again_only_on_request() {
        let purged =
            Evidence { sequence: 9, last: None, known: None, checkpoint: at(9), removal: Removal::Never };
        assert_eq!(resume(purged, MissingStream::Stop), AtMostAfter(at(9)));
        assert_eq!(resume(purged, MissingStream::Replay), After(Position::START));
    }
}
