//! What has been read of one query, and the signs that it is stale (ADR 048).

use std::any::Any;

use serde::{Deserialize, Serialize};
use tidemark_proto::{text::times::to_ms, v1};

use super::states::States;
use crate::{
    context::{following, order},
    types::NOTHING,
};

type Place = (i64, i64);

fn position((commit_position, prepare_position): Place) -> v1::Position {
    v1::Position { commit_position, prepare_position }
}

/// Which matches were read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// Cluster, incarnation and last erasure. Nothing: the read cannot be continued.
    origin: Option<[u64; 3]>,
    /// All matches up to here were read.
    through: Place,
    /// The first match and the last one.
    ends: Option<(Place, Place)>,
    /// When the first of them expires.
    expires_ms: Option<u64>,
    /// Of the last match, because a node that has lost it may assign its position again. Older snapshots lack it.
    appended_ms: Option<i64>,
}

fn origin_of(view: &v1::ReadState) -> Option<[u64; 3]> {
    Some([view.cluster_digest?, view.incarnation?, view.erased_id?])
}

fn appended_ms(event: &v1::Event) -> Option<i64> {
    event.date_appended.map(|at| to_ms(&at))
}

impl Mark {
    /// Whether a later read can continue from it.
    pub fn can_continue(&self) -> bool {
        self.origin.is_some()
    }

    /// The last match is read again, which shows that the node still has it.
    pub(super) fn next(&self) -> Option<v1::Position> {
        self.ends.map(|(_, last)| position(last)).or_else(|| following(position(self.through)))
    }

    pub(super) fn latest(&self) -> v1::Position {
        self.ends.map_or(NOTHING, |(_, last)| position(last))
    }

    /// Whether one of the matches has expired or was removed.
    pub(super) fn has_lost_events(&self, view: &v1::ReadState) -> bool {
        self.expires_ms.is_some_and(|at| at <= view.clock_ms)
            || self.ends.zip(view.removed_to).is_some_and(|((first, _), cut)| first <= order(&cut))
    }

    /// Goes on with a read from [`next`](Self::next), unless that shows other matches up to here.
    pub(super) fn continues_in(&mut self, view: &v1::ReadState, first: Option<&v1::Event>) -> bool {
        if self.origin.is_none() {
            self.origin = origin_of(view);
            return true;
        }
        let is_last = |event: &v1::Event| {
            event.position == Some(self.latest())
                && self.appended_ms.is_none_or(|at| Some(at) == appended_ms(event))
        };
        self.origin == origin_of(view)
            && view.head_position.is_some_and(|head| self.through <= order(&head))
            && !self.has_lost_events(view)
            && (self.ends.is_none() || first.is_some_and(is_last))
    }

    pub(super) fn add(&mut self, event: &v1::Event) {
        let at = order(&event.position.unwrap_or_default());
        (self.through, self.appended_ms) = (at, appended_ms(event));
        self.ends = Some(self.ends.map_or((at, at), |(first, last)| (first.min(at), last.max(at))));
        let expires_ms = event.expires_at.map(|at| to_ms(&at));
        self.expires_ms = expires_ms.map(i64::unsigned_abs).into_iter().chain(self.expires_ms).min();
    }

    pub(super) fn pass(&mut self, head: Option<v1::Position>) {
        self.through = head.as_ref().map_or(self.through, order);
    }
}

/// What an append tells the cluster about these reads. Nothing without a token: then `first` was read linearizably.
pub(crate) fn basis(histories: &[History<'_>], first: &v1::ReadState) -> Option<v1::Basis> {
    let marks = || histories.iter().map(|history| history.mark);
    Some(v1::Basis {
        view_token: first.view_token?,
        first_position: marks().filter_map(|mark| Some(mark.ends?.0)).min().map(position),
        expires_at_ms: marks().filter_map(|mark| mark.expires_ms).min().unwrap_or(0),
    })
}

/// Takes the matches while they are read, so that they need not stay in memory.
pub trait Fold: Send {
    /// Begins anew.
    fn clear(&mut self);

    /// Takes the next match.
    fn take(&mut self, event: &v1::Event);

    /// The result so far.
    fn state(&mut self) -> Box<dyn Any>;

    /// Folds with one name share a long read: one makes it, and the others go on from its result.
    fn name(&self) -> Option<&str> {
        None
    }

    /// Takes over what another fold has published meanwhile.
    fn adopt(&mut self, _states: &States) -> Option<Mark> {
        None
    }

    /// Offers the result so far to other folds.
    fn publish(&mut self, _states: &States, _mark: Mark) {}
}

/// The matches of one of the facts, from one attempt to the next.
#[derive(Default)]
pub struct History<'f> {
    /// How far they go.
    pub mark: Mark,
    /// Takes them in place of the context.
    pub fold: Option<&'f mut dyn Fold>,
    pub(crate) events: Vec<v1::Event>,
}

impl<'f> History<'f> {
    /// Continues a fold that has the matches of `mark`.
    pub fn folded(mark: Mark, fold: &'f mut dyn Fold) -> Self {
        Self { mark, fold: Some(fold), events: Vec::new() }
    }

    pub(crate) fn clear(&mut self) {
        self.mark = Mark::default();
        self.events.clear();
        if let Some(fold) = &mut self.fold {
            fold.clear();
        }
    }

    pub(super) fn add(&mut self, event: v1::Event) {
        self.mark.add(&event);
        match &mut self.fold {
            Some(fold) => fold.take(&event),
            None => self.events.push(event),
        }
    }
}
