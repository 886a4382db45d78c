//! Ten seconds into an outage or a standstill, status, `/readyz?quorum` and the alerts say so. Status blames nothing
//! that is sound, and a healthy cluster is never called sick.
//!
//! What is true follows from the acknowledgements and from each node's own indexes, not from the faults. A poll is
//! judged only if the next one confirms that state, so that no response is blamed for a change that overtook it.

use std::time::Duration;

use tidemark_proto::text::health::Problem;

use super::{Observed, Part, Poll, Status, Tolerance, overlap, verdict};
use crate::invariants::Verdict;

/// The time that a cluster has to notice that it is sick, or well again.
pub const NOTICE: Duration = Duration::from_secs(10);

/// The members of a healthy cluster have applied what was committed this long ago.
const FRESH: Duration = Duration::from_secs(3);

/// Gives what is false in a poll.
type Judge = fn(&Moment<'_>) -> Option<String>;

const JUDGES: [Judge; 7] = [
    status_hides_outage,
    readiness_hides_outage,
    alerts_hide_outage,
    status_hides_member,
    alerts_hide_member,
    blames_sound_part,
    calls_healthy_sick,
];

/// Judges every poll that has a next one.
pub fn check(observed: &Observed, tolerance: Tolerance) -> Verdict {
    let moments = moments(observed);
    verdict(JUDGES.into_iter().filter_map(|judge| lasting(&moments, judge, tolerance)).collect())
}

/// The first falsehood that `judge` finds in consecutive polls for as long as the tolerance asks.
fn lasting(moments: &[Moment<'_>], judge: Judge, tolerance: Tolerance) -> Option<String> {
    let mut false_since = None;
    for moment in moments {
        let Some(falsehood) = judge(moment) else {
            false_since = None;
            continue;
        };
        let now = moment.poll.during.start;
        if now - *false_since.get_or_insert(now) >= tolerance.falsehood_lasts {
            return Some(format!("at {now:.1?}, {falsehood}"));
        }
    }
    None
}

/// A poll among its neighbours.
struct Moment<'a> {
    observed: &'a Observed,
    earlier: &'a [Poll],
    poll: &'a Poll,
    next: &'a Poll,
    /// The last sign of a commit before the end of the next poll.
    last_commit: Duration,
}

fn moments(observed: &Observed) -> Vec<Moment<'_>> {
    let mut commits = observed.acknowledged.clone();
    let mut committed_index = 0;
    for poll in &observed.polls {
        if poll.committed_index() > committed_index {
            committed_index = poll.committed_index();
            commits.push(poll.during.end);
        }
    }
    commits.sort_unstable();
    let pairs = observed.polls.windows(2).enumerate();
    let moments = pairs.map(|(place, pair)| {
        let known = &commits[..commits.partition_point(|commit| *commit <= pair[1].during.end)];
        let last_commit = known.last().copied().unwrap_or(observed.during.start);
        Moment { observed, earlier: &observed.polls[..place], poll: &pair[0], next: &pair[1], last_commit }
    });
    moments.collect()
}

impl Moment<'_> {
    /// Describes the outage, if nothing has been committed for long enough.
    fn outage(&self) -> Option<String> {
        let length = self.poll.during.start.saturating_sub(self.last_commit);
        (length >= NOTICE).then(|| format!("nothing had been committed for {length:.1?}"))
    }

    /// The voters that still lack an entry that was committed long enough ago.
    fn members_behind(&self) -> Vec<u64> {
        let old_polls = self.earlier.iter().filter(|old| old.during.end + NOTICE <= self.poll.during.start);
        let due_index = old_polls.map(Poll::committed_index).max().unwrap_or(0);
        let lacks_it = |poll: &Poll, id| poll.status(id).is_some_and(|status| status.log_index < due_index);
        let is_voter = |id| self.poll.statuses().all(|(_, status)| status.voters.contains(&id));
        let ids = self.poll.nodes.keys().copied();
        ids.filter(|id| is_voter(*id) && lacks_it(self.poll, *id) && lacks_it(self.next, *id)).collect()
    }

    /// Whether nothing was broken lately, the leader stays, entries commit, and every node keeps up.
    fn is_healthy(&self) -> bool {
        let Some(previous) = self.earlier.last() else { return false };
        let lately = self.poll.during.start.saturating_sub(NOTICE)..self.next.during.end;
        let is_calm = !self.observed.troubles.iter().any(|trouble| overlap(&trouble.during, &lately));
        is_calm && keeps_up(previous, self.poll) && keeps_up(self.poll, self.next)
    }

    /// The part that a problem blames, if it names one.
    fn blamed(problem: &Problem) -> Option<Part> {
        let parts = [("disk", Part::Disk), ("clock", Part::Clock)];
        parts.into_iter().find(|(word, _)| problem.what.contains(word)).map(|(_, part)| part)
    }

    /// Quotes the first status that `is_false`.
    fn false_status(&self, is_false: impl Fn(&Status) -> bool) -> Option<String> {
        let (id, status) = self.poll.statuses().find(|(_, status)| is_false(status))?;
        Some(format!("status at node {id} said {}", status.quoted()))
    }
}

/// Whether, soon after one poll and in the same term, more is committed and all nodes have applied what was then.
fn keeps_up(before: &Poll, after: &Poll) -> bool {
    let is_soon = after.during.end - before.during.start <= FRESH;
    let has_committed = after.committed_index() > before.committed_index();
    let has_applied = |id: &u64| {
        let is_level = |status: &Status| status.applied_index >= before.committed_index();
        before.status(*id).is_some() && after.status(*id).is_some_and(is_level)
    };
    is_soon && has_committed && before.term() == after.term() && after.nodes.keys().all(has_applied)
}

fn status_hides_outage(moment: &Moment<'_>) -> Option<String> {
    let outage = moment.outage()?;
    let said = moment.false_status(|status| !status.reports_outage())?;
    Some(format!("{outage}, but {said}"))
}

fn readiness_hides_outage(moment: &Moment<'_>) -> Option<String> {
    let outage = moment.outage()?;
    moment.poll.all_are_ready().then(|| format!("{outage}, but /readyz?quorum passed on all running nodes"))
}

fn alerts_hide_outage(moment: &Moment<'_>) -> Option<String> {
    let outage = moment.outage()?;
    moment.poll.alerts_are_quiet().then(|| format!("{outage}, but no alert was raised"))
}

fn status_hides_member(moment: &Moment<'_>) -> Option<String> {
    moment.members_behind().into_iter().find_map(|id| {
        let said = moment.false_status(|status| !status.reports_outage() && !status.names(id))?;
        Some(format!("node {id} had lacked an entry for {NOTICE:?}, but {said}"))
    })
}

fn alerts_hide_member(moment: &Moment<'_>) -> Option<String> {
    let id = moment.members_behind().into_iter().next()?;
    let falsehood = format!("node {id} had lacked an entry for {NOTICE:?}, but no alert was raised");
    moment.poll.alerts_are_quiet().then_some(falsehood)
}

fn blames_sound_part(moment: &Moment<'_>) -> Option<String> {
    let is_sound = |part: Part| !moment.observed.unsound.contains(&part);
    let said =
        moment.false_status(|status| status.problems.iter().filter_map(Moment::blamed).any(is_sound))?;
    Some(format!("a sound part was blamed: {said}"))
}

fn calls_healthy_sick(moment: &Moment<'_>) -> Option<String> {
    if !moment.is_healthy() {
        return None;
    }
    // `blames_sound_part` judges the problems that name a part.
    let status =
        moment.false_status(|status| status.problems.iter().any(|one| Moment::blamed(one).is_none()));
    let probes = moment.poll.nodes.iter().find_map(|(id, account)| {
        if account.is_ready == Some(false) {
            return Some(format!("/readyz?quorum failed on node {id}"));
        }
        let alert = account.alerts.as_ref()?.first()?;
        Some(format!("node {id} raised {alert}"))
    });
    status.or(probes).map(|said| format!("the cluster was healthy, but {said}"))
}
