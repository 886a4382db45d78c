//! Keeps the log for members that catch up through a snapshot, until they have the entries after it.
//!
//! A large snapshot takes long, and saves continue meanwhile. If the leader purged entries after the snapshot
//! before the member had received them, the member would need one snapshot after another.
//!
//! It also tells which entries are the history of a new learner, which is paced like a snapshot.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::StreamExt;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::{
    peer::Stream,
    types::{LogId, Membership, NodeId},
};

/// The log stops waiting for a member that has its snapshot and makes no progress for this time.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// Between two messages to a member that only receives a snapshot.
const NEWS_INTERVAL: Duration = Duration::from_millis(100);

/// Up to which index a member has everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    /// The member will have this index when it has installed the snapshot in transfer.
    Receives { index: u64 },
    /// The member has had this index since that time.
    Follows { index: u64, since: Instant },
}

/// The members to which a leader has sent a snapshot, and which have not caught up.
#[derive(Debug, Default)]
pub(crate) struct CatchUps {
    places: Mutex<BTreeMap<NodeId, Place>>,
    /// The index of the entry since which each learner is known.
    learners: Mutex<BTreeMap<NodeId, u64>>,
}

impl CatchUps {
    /// `member` is about to be sent a snapshot that ends with the entry `index`.
    pub(crate) fn begin(self: &Arc<Self>, member: NodeId, index: u64) -> Transfer {
        Transfer { catch_ups: Arc::clone(self), member, index }
    }

    /// Records how far each member's log reaches; called periodically. A member has caught up when it has all
    /// entries up to `recent`, the end of the log a moment ago.
    pub(crate) fn follow(&self, recent: u64, matched: &BTreeMap<NodeId, Option<LogId>>) {
        self.places.lock().retain(|member, place| {
            let reached = matched.get(member).map(|log_id| log_id.map_or(0, |log_id| log_id.index));
            match (place, reached) {
                // It is no longer a member, or another node leads.
                (_, None) => false,
                (Place::Receives { .. }, Some(_)) => true,
                (Place::Follows { index, since }, Some(reached)) => {
                    if reached > *index {
                        (*index, *since) = (reached, Instant::now());
                    }
                    reached < recent && since.elapsed() < STALL_TIMEOUT
                }
            }
        });
    }

    /// A member that catches up and has not got all entries up to `upto`.
    pub(crate) fn lagging(&self, upto: u64) -> Option<NodeId> {
        let lags = |place: &Place| match place {
            Place::Receives { index } | Place::Follows { index, .. } => *index < upto,
        };
        self.places.lock().iter().find(|(_, place)| lags(place)).map(|(member, _)| *member)
    }

    /// Waits a moment if `member` is receiving a snapshot. openraft tells it of every commit meanwhile, each time on a new stream,
    /// which costs both of them more than the snapshot's own messages.
    pub(crate) async fn hold_back_news(&self, member: NodeId) {
        let receives = matches!(self.places.lock().get(&member), Some(Place::Receives { .. }));
        if receives {
            tokio::time::sleep(NEWS_INTERVAL).await;
        }
    }

    /// Takes over the learners of the newest membership, which is the entry `index`.
    pub(crate) fn learn(&self, membership: &Membership, index: u64) {
        let mut learners = self.learners.lock();
        *learners =
            membership.non_write_voter_ids().map(|id| (id, *learners.get(&id).unwrap_or(&index))).collect();
    }

    /// Whether the entry `index` may be slowed down on its way to `member`. A quorum may need any voter, and a learner must get
    /// new entries faster than they are written.
    pub(crate) fn is_paced(&self, member: NodeId, index: u64) -> bool {
        self.learners.lock().get(&member).is_some_and(|since| index < *since)
    }

    /// Stops waiting for all members.
    pub(crate) fn give_up(&self) {
        self.places.lock().clear();
    }
}

/// A snapshot in transfer. Dropping it means that the transfer failed; the next one will be at another index.
#[derive(Debug)]
pub(crate) struct Transfer {
    catch_ups: Arc<CatchUps>,
    member: NodeId,
    index: u64,
}

impl Transfer {
    /// Wraps the parts of the snapshot. The log waits for the member only after it takes the first part; otherwise
    /// it would wait for ever for a member that is down.
    pub(crate) fn watch<T: Send + 'static>(&self, parts: Stream<T>) -> Stream<T> {
        let (catch_ups, member, place) = (Arc::clone(&self.catch_ups), self.member, self.place());
        let mut is_first = true;
        let note = move |_: &T| {
            if std::mem::take(&mut is_first) {
                catch_ups.places.lock().insert(member, place);
            }
        };
        parts.inspect(note).boxed()
    }

    /// The member has agreed to a checkpoint, so the log waits for it from now on.
    pub(crate) fn agree(&self) {
        self.catch_ups.places.lock().insert(self.member, self.place());
    }

    fn place(&self) -> Place {
        Place::Receives { index: self.index }
    }

    /// The member has it, and goes on with the log.
    pub(crate) fn complete(self) {
        let place = Place::Follows { index: self.index, since: Instant::now() };
        self.catch_ups.places.lock().insert(self.member, place);
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        let mut places = self.catch_ups.places.lock();
        if places.get(&self.member) == Some(&self.place()) {
            places.remove(&self.member);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{CommittedLeaderId, Member};

    const MEMBER: NodeId = 4;

    fn matched(index: u64) -> BTreeMap<NodeId, Option<LogId>> {
        let log_id = LogId { leader_id: CommittedLeaderId::new(1), index };
        BTreeMap::from([(1, Some(log_id)), (MEMBER, Some(log_id))])
    }

    async fn take(transfer: &Transfer, parts: usize) {
        transfer.watch(futures::stream::iter(0..parts).boxed()).count().await;
    }

    /// The member that the log waits for, after a look at how far each one is.
    fn waits_for(
        catch_ups: &CatchUps,
        upto: u64,
        matched: &BTreeMap<NodeId, Option<LogId>>,
    ) -> Option<NodeId> {
        catch_ups.follow(upto, matched);
        catch_ups.lagging(upto)
    }

    #[test]
    fn only_the_entries_before_a_learner_was_added_are_paced_and_only_until_it_votes() {
        let catch_ups = CatchUps::default();
        let learn = |voters: &[NodeId], index| {
            let member =
                || Member { address: String::new(), store_id: Default::default(), becomes_voter: false };
            let nodes = BTreeMap::from([(1, member()), (MEMBER, member())]);
            let membership = Membership::new(vec![voters.iter().copied().collect()], nodes);
            catch_ups.learn(&membership.expect("every voter is a member"), index);
            [(1, 99), (MEMBER, 99), (MEMBER, 100)].map(|(member, index)| catch_ups.is_paced(member, index))
        };
        assert_eq!(learn(&[1], 100), [false, true, false]);
        assert_eq!(learn(&[1], 200), [false, true, false]);
        assert_eq!(learn(&[1, MEMBER], 300), [false; 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_log_waits_from_the_first_part_of_a_snapshot_until_its_member_has_caught_up() {
        let catch_ups = Arc::<CatchUps>::default();
        let transfer = catch_ups.begin(MEMBER, 100);
        assert_eq!(waits_for(&catch_ups, 200, &matched(0)), None, "it may be down");
        take(&transfer, 1).await;
        tokio::time::sleep(10 * STALL_TIMEOUT).await;
        assert_eq!(waits_for(&catch_ups, 200, &matched(0)), Some(MEMBER), "a snapshot may take long");
        assert_eq!(waits_for(&catch_ups, 100, &matched(0)), None, "the snapshot has all of that");
        transfer.complete();
        for index in [100, 150, 199] {
            assert_eq!(waits_for(&catch_ups, 200, &matched(index)), Some(MEMBER));
            tokio::time::sleep(STALL_TIMEOUT * 2 / 3).await;
        }
        assert_eq!(waits_for(&catch_ups, 200, &matched(200)), None);
        assert_eq!(
            waits_for(&catch_ups, 300, &matched(200)),
            None,
            "from now on it is a member like the others"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_member_that_stops_after_it_has_caught_up_is_not_waited_for() {
        let catch_ups = Arc::<CatchUps>::default();
        let transfer = catch_ups.begin(MEMBER, 100);
        take(&transfer, 3).await;
        transfer.complete();
        catch_ups.follow(200, &matched(180));
        assert_eq!(catch_ups.lagging(150), None);
        assert_eq!(catch_ups.lagging(190), Some(MEMBER));
        catch_ups.follow(210, &matched(210));
        assert_eq!(catch_ups.lagging(1_000), None, "it had everything when the log was short");
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_member_that_receives_a_snapshot_gets_news_seldom() {
        let catch_ups = Arc::<CatchUps>::default();
        let waited = async || {
            let began = Instant::now();
            catch_ups.hold_back_news(MEMBER).await;
            began.elapsed()
        };
        let transfer = catch_ups.begin(MEMBER, 100);
        assert_eq!(waited().await, Duration::ZERO);
        take(&transfer, 1).await;
        assert_eq!(waited().await, NEWS_INTERVAL);
        transfer.complete();
        assert_eq!(waited().await, Duration::ZERO, "the log goes on");
    }

    #[tokio::test(start_paused = true)]
    async fn the_log_stops_waiting_for_a_member_without_progress() {
        let catch_ups = Arc::<CatchUps>::default();
        let failed = catch_ups.begin(MEMBER, 100);
        take(&failed, 3).await;
        drop(failed);
        assert_eq!(waits_for(&catch_ups, 200, &matched(0)), None);

        let transfer = catch_ups.begin(MEMBER, 100);
        take(&transfer, 3).await;
        transfer.complete();
        assert_eq!(waits_for(&catch_ups, 200, &matched(100)), Some(MEMBER));
        tokio::time::sleep(STALL_TIMEOUT).await;
        assert_eq!(waits_for(&catch_ups, 200, &matched(100)), None);

        let removed = catch_ups.begin(MEMBER, 100);
        take(&removed, 3).await;
        assert_eq!(
            waits_for(&catch_ups, 200, &BTreeMap::new()),
            None,
            "it was removed, or another one leads"
        );
    }
}
