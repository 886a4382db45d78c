//! Which events of an ordered group the consumers of an earlier leader or task may still hold (ADR 059).

use std::{collections::BTreeSet, time::Duration};

use prost::Message;
use tidemark_proto::record::{HandoverRow, HeldEvents, LogId, UnplannedTerm};
use tidemark_state_machine::{Fault, Group, command::FEATURE_LEVEL_FAILOVER, consumer_group, read, seeded};
use tidemark_storage::{Db, EventId, Position, Read, tables};
use tokio::time::Instant;

use super::{dispatcher::SENDS_FOR, holds_for};
use crate::write_path::{ActiveLeadership, LeaderClock};

/// Unsettled events whose values must wait.
#[derive(Debug)]
pub(super) struct Doubt {
    pub(super) until: Instant,
    /// The values are unknown, so the whole group waits.
    pub(super) is_total: bool,
    /// All events up to here.
    up_to: Position,
    pub(super) listed: BTreeSet<Position>,
}

impl Doubt {
    pub(super) fn total(until: Instant) -> Self {
        Self { until, is_total: true, up_to: Position::NONE, listed: BTreeSet::new() }
    }

    /// One that covers all of `doubts` that still last.
    pub(super) fn join(doubts: impl Iterator<Item = Self>) -> Option<Self> {
        doubts.filter(|doubt| doubt.until > Instant::now()).reduce(|one, other| Self {
            until: one.until.max(other.until),
            is_total: one.is_total || other.is_total,
            up_to: one.up_to.max(other.up_to),
            listed: &one.listed | &other.listed,
        })
    }

    pub(super) fn covers(&self, position: Position) -> bool {
        (position <= self.up_to || self.listed.contains(&position)) && !seeded!(NoDoubts)
    }

    /// It covers nothing after this position.
    pub(super) fn end(&self) -> Position {
        self.listed.last().map_or(self.up_to, |last| self.up_to.max(*last))
    }
}

/// The beginning of a leadership.
pub(super) struct LeadershipStart {
    pub(super) term: u64,
    /// All groups go by the clock that stamps the entries of this leadership.
    pub(super) clock: LeaderClock,
    at: Instant,
    unplanned: UnplannedTerm,
    held: Vec<HeldEvents>,
}

impl LeadershipStart {
    pub(super) fn new(leading: ActiveLeadership, handover: Option<HandoverRow>) -> Self {
        let ActiveLeadership { term, clock, began_with, .. } = leading;
        let HandoverRow { unplanned, groups: held, .. } = handover.unwrap_or_default();
        let own = UnplannedTerm {
            clock_ms: began_with.clock_ms,
            last_event_id: began_with.last_event_id,
            feature_level: began_with.feature_level,
            age_ms: 0,
        };
        Self { term, clock, at: Instant::now(), unplanned: unplanned.unwrap_or(own), held }
    }

    /// What earlier leaders have left in doubt in `group`.
    pub(super) fn doubts(
        &self,
        db: &dyn Db,
        group: &Group,
        incarnation: EventId,
    ) -> impl Iterator<Item = Doubt> {
        let life = &group.life;
        let key = (life.boundary.0, incarnation.get(), life.epoch.get());
        let held =
            self.held.iter().filter(move |held| (held.boundary_hash, held.incarnation, held.epoch) == key);
        let listed = held.map(move |held| Doubt {
            until: self.at + Duration::from_millis(held.held_for_ms),
            is_total: held.positions.is_empty() || held.revision != life.revision,
            up_to: Position::NONE,
            listed: held
                .positions
                .iter()
                .map(|at| Position {
                    commit_position: at.commit_position,
                    prepare_position: at.prepare_position,
                })
                .collect(),
        });
        listed.chain(self.unplanned_doubt(db, group, incarnation))
    }

    /// A deposed leader may send for a moment longer, but only what was visible before its successor began.
    fn unplanned_doubt(&self, db: &dyn Db, group: &Group, incarnation: EventId) -> Option<Doubt> {
        let UnplannedTerm { clock_ms, last_event_id, feature_level, age_ms } = self.unplanned;
        let holds_for = holds_for(&group.definition);
        if holds_for.is_zero() || group.life.epoch.max(incarnation).get() > last_event_id {
            return None;
        }
        let progress = consumer_group::progress(db, &group.life).ok().flatten();
        let held_until_ms = progress.map_or(0, |progress| progress.held_until_ms);
        let holds_for = holds_for.max(Duration::from_millis(held_until_ms.saturating_sub(clock_ms)));
        let total =
            Doubt::total(self.at + (holds_for + SENDS_FOR).saturating_sub(Duration::from_millis(age_ms)));
        Some(match (read::boundary(db, group.life.boundary), EventId::new(last_event_id)) {
            (Ok(Some(boundary)), Ok(id)) if feature_level >= FEATURE_LEVEL_FAILOVER => {
                Doubt { is_total: false, up_to: Position::new(boundary.clock_bucket(clock_ms), id), ..total }
            }
            _ => total,
        })
    }

    /// What the next leader inherits: the doubts of this one that still last, and `groups`.
    pub(super) fn hand_over(&self, mut groups: Vec<HeldEvents>, last_event_id: u64) -> HandoverRow {
        let led_ms = self.at.elapsed().as_millis() as u64;
        let lasting = self.held.iter().filter(|held| held.held_for_ms > led_ms);
        groups.extend(
            lasting.map(|held| HeldEvents { held_for_ms: held.held_for_ms - led_ms, ..held.clone() }),
        );
        let unplanned = UnplannedTerm { age_ms: self.unplanned.age_ms + led_ms, ..self.unplanned };
        HandoverRow { last_event_id, unplanned: Some(unplanned), groups }
    }
}

/// Whether no later leader has written to `source`. A read barrier alone does not show that: it also succeeds on a follower.
pub(super) fn is_of_term(source: &(impl Read + ?Sized), term: u64) -> Result<bool, Fault> {
    let applied = source.get(&tables::raft_applied_key())?.and_then(|row| LogId::decode(row).ok());
    Ok(applied.is_some_and(|applied| applied.term == term) || seeded!(DeliversLaterTerms))
}
