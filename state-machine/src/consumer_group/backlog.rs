//! Which events a reader has yet to handle, and how a change of a group would alter that.

use tidemark_storage::{Direction, EventKey, Position, Read};

use super::{
    GROUPS_MAX, Group, GroupProgress, Unfinished, groups, parked, progress, retries, settled, unfinished,
};
use crate::{
    boundary::Boundary,
    fault::Fault,
    query::Query,
    read::{self, Budget, PageRequest, PreparedQuery},
    seeded,
    stored_event::Event,
};

const PAGE_EVENTS: usize = 1_000;
const PAGE_BYTES: usize = 1 << 20;

/// A number of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counted {
    /// A lower bound unless `is_exact`.
    pub events: u64,
    /// False: the budget ended the count.
    pub is_exact: bool,
}

/// The events that a reader has yet to handle. A group's floor may lag far behind the first of them: the leader moves it over
/// events that do not match only when retention waits for that.
#[derive(Clone)]
pub struct Backlog {
    floor: Position,
    query: Option<Query>,
    asked: Option<PreparedQuery>,
    group: Option<(Group, GroupProgress)>,
    purged: Option<(Position, Position)>,
    skipped_to: Position,
}

impl Backlog {
    pub(crate) fn after(floor: Position) -> Self {
        Self { floor, query: None, asked: None, group: None, purged: None, skipped_to: Position::NONE }
    }

    /// Nothing if this life of the group is over.
    pub fn of(source: &(impl Read + ?Sized), group: Group) -> Result<Option<Self>, Fault> {
        Ok(progress(source, &group.life)?.filter(|_| !group.is_deleted).map(|progress| {
            let open = Self::after(progress.floor).matching(group.definition.query.as_ref());
            Self { group: Some((group, progress)), ..open }
        }))
    }

    pub(crate) fn all(source: &(impl Read + ?Sized), boundary: &Boundary) -> Result<Vec<Self>, Fault> {
        let all = groups(source, boundary.hash(), "", GROUPS_MAX)?.groups;
        all.into_iter().filter_map(|group| Self::of(source, group).transpose()).collect()
    }

    pub(crate) fn matching(self, query: Option<&Query>) -> Self {
        Self { query: query.cloned(), asked: query.cloned().map(PreparedQuery::new), ..self }
    }

    pub(crate) fn purged(&self, first: Position, last: Position) -> Self {
        Self { purged: Some((first, last)), ..self.clone() }
    }

    pub(crate) fn skipped(&self, to: Position) -> Self {
        Self { floor: self.floor.max(to), skipped_to: to, ..self.clone() }
    }

    pub(crate) fn name(&self) -> Option<&str> {
        self.group.as_ref().map(|(group, _)| group.life.name.as_str())
    }

    pub(crate) fn matches(&self, event: &Event) -> bool {
        self.asked.as_ref().is_none_or(|asked| asked.matches(event))
    }

    pub(crate) fn needs(&self, source: &(impl Read + ?Sized), event: &Event) -> Result<bool, Fault> {
        let position = event.position();
        Ok(match self.unfinished(source, position)? {
            Some(Unfinished::Retrying) => position > self.skipped_to,
            Some(Unfinished::Parked) => {
                self.purged.is_none_or(|(first, last)| !(first..=last).contains(&position))
            }
            None => self.matches(event) && !self.has_passed(source, position)?,
        })
    }

    /// A position after which it needs every event that `other` needs; nothing if its query does not show that.
    pub(crate) fn includes_after(
        &self,
        source: &(impl Read + ?Sized),
        other: &Self,
    ) -> Result<Option<Position>, Fault> {
        if criteria_beyond(other.query.as_ref(), self.query.as_ref()).is_some() {
            return Ok(None);
        }
        let mut last = self.purged.map_or(self.floor, |(_, last)| last.max(self.floor));
        // A parked event of `other` may match only an earlier query.
        for (group, progress) in self.group.iter().chain(&other.group) {
            let ranges = settled(source, &group.life, progress.floor, progress.settled as usize + 1)?.ranges;
            let retries = retries(source, &group.life)?.into_iter().map(|retry| retry.position);
            last = ranges
                .iter()
                .map(|range| range.to)
                .chain(retries)
                .fold(last.max(progress.floor), Position::max);
        }
        Ok(Some(last))
    }

    /// Whether a skip up to `to` would change anything.
    pub fn begins_by(&self, source: &(impl Read + ?Sized), to: Position) -> Result<bool, Fault> {
        Ok(self.floor < to || self.retries_up_to(source, to)? > 0)
    }

    /// The events that a skip up to `to` would keep from being delivered.
    pub fn count_skipped(
        &self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        to: Position,
        budget: &mut dyn Budget,
    ) -> Result<Counted, Fault> {
        let range = (Direction::Ascending, Some(self.floor), Some(to));
        let mut open = count(source, boundary, (self.query.clone(), range), budget, |event| {
            self.is_open(source, event)
        })?;
        open.events += self.retries_up_to(source, to)?;
        Ok(open)
    }

    /// The open and the scheduled events that `query` would no longer deliver. Retries stay, whatever the query.
    pub fn count_dropped(
        &self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        query: Option<&Query>,
        budget: &mut dyn Budget,
    ) -> Result<Counted, Fault> {
        let (changed, range) = (self.clone().matching(query), (Direction::Ascending, Some(self.floor), None));
        let Some(removed) = criteria_beyond(self.query.as_ref(), query) else { return Ok(NONE) };
        let mut dropped = count(source, boundary, (removed, range), budget, |event| {
            Ok(!changed.matches(event) && self.is_open(source, event)?)
        })?;
        dropped.is_exact &=
            read::each_upcoming(source, boundary, read::clock_ms(source)?, budget, |event, _| {
                dropped.events += u64::from(
                    self.matches(event) && !changed.matches(event) && !seeded!(PreviewSkipsScheduled),
                );
            })?;
        Ok(dropped)
    }

    /// The parked and retrying events that a rewind to `to` would forget, because the query no longer matches them.
    pub fn count_forgotten(&self, source: &(impl Read + ?Sized), to: Position) -> Result<u64, Fault> {
        let Some((group, _)) =
            self.group.as_ref().filter(|(group, _)| group.original.is_some() && self.query.is_some())
        else {
            return Ok(0);
        };
        let parked = parked(source, &group.life, to, usize::MAX)?.parked.into_iter().map(|one| one.position);
        let (waiting, clock_ms) =
            (retries(source, &group.life)?.into_iter().map(|one| one.position), read::clock_ms(source)?);
        parked.chain(waiting).filter(|position| *position > to).try_fold(0, |count, position| {
            let event = Event::read(source, EventKey::at(group.life.boundary, position))?;
            let is_lost = |event: &Event| {
                !self.matches(event) && event.stored.expires_at_ms.is_none_or(|at| at > clock_ms)
            };
            Ok(count + u64::from(event.is_some_and(|(event, _)| is_lost(&event))))
        })
    }

    /// The events that only `query` matches, and that the group has passed. It counts the newest first.
    pub fn count_passed(
        &self,
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        query: Option<&Query>,
        budget: &mut dyn Budget,
    ) -> Result<Counted, Fault> {
        let Some(added) = criteria_beyond(query, self.query.as_ref()) else { return Ok(NONE) };
        count(source, boundary, (added, (Direction::Descending, None, None)), budget, |event| {
            Ok(!self.matches(event) && self.has_passed(source, event.position())?)
        })
    }

    fn retries_up_to(&self, source: &(impl Read + ?Sized), to: Position) -> Result<u64, Fault> {
        let Some((group, _)) = &self.group else { return Ok(0) };
        Ok(retries(source, &group.life)?.iter().filter(|retry| retry.position <= to).count() as u64)
    }

    fn is_open(&self, source: &(impl Read + ?Sized), event: &Event) -> Result<bool, Fault> {
        Ok(!self.has_passed(source, event.position())?
            && self.unfinished(source, event.position())?.is_none())
    }

    fn unfinished(
        &self,
        source: &(impl Read + ?Sized),
        position: Position,
    ) -> Result<Option<Unfinished>, Fault> {
        match &self.group {
            Some((group, progress)) if progress.retries + progress.parked > 0 => {
                unfinished(source, &group.life, position)
            }
            _ => Ok(None),
        }
    }

    /// Whether the floor or a settled range has `position`.
    fn has_passed(&self, source: &(impl Read + ?Sized), position: Position) -> Result<bool, Fault> {
        match &self.group {
            Some((group, progress)) if position > self.floor && progress.settled > 0 => {
                let ranges = settled(source, &group.life, position, 1)?.ranges;
                Ok(ranges.first().is_some_and(|range| range.after < position))
            }
            _ => Ok(position <= self.floor),
        }
    }
}

const NONE: Counted = Counted { events: 0, is_exact: true };

/// A query for all events that `query` matches and `other` perhaps does not; nothing if there can be none. So a renamed type costs
/// a search for that type, and not one through the group's whole history.
fn criteria_beyond(query: Option<&Query>, other: Option<&Query>) -> Option<Option<Query>> {
    let other = other?;
    let Some(mut query) = query.cloned() else { return Some(None) };
    query.criteria.retain(|own| {
        !other
            .criteria
            .iter()
            .any(|wider| wider.tags.iter().all(|tag| own.tags.iter().any(|own| own.implies(tag))))
    });
    (!query.criteria.is_empty()).then_some(Some(query))
}

type Range = (Direction, Option<Position>, Option<Position>);

fn count(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    (query, (direction, from, until)): (Option<Query>, Range),
    budget: &mut dyn Budget,
    counts: impl Fn(&Event) -> Result<bool, Fault>,
) -> Result<Counted, Fault> {
    let (asked, mut events) = (query.map(PreparedQuery::new), 0);
    let mut request = PageRequest { from, until, direction, count_max: PAGE_EVENTS, bytes_max: PAGE_BYTES };
    loop {
        let page = read::read_events(source, boundary, &request, asked.as_ref(), budget)?;
        for (key, value) in page.events {
            events += u64::from(counts(&Event::decode(key, value)?)?);
        }
        if page.next.is_none() || !budget.spend() {
            return Ok(Counted { events, is_exact: page.next.is_none() });
        }
        request.from = page.next;
    }
}
