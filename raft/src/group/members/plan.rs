//! Plans the next single step of a membership change. Pure, so that every case can be tested.
//!
//! **Invariant**: a step never leaves the cluster without voters, nor with voters of which no majority answers.
//!
//! **Invariant**: the leader gives no address a second vote unasked. Only one node can run there (ADR 043).

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::ChangeMembers;
use tidemark_state_machine::seeded;

use crate::{
    error::ChangeError,
    members::MemberChange,
    types::{Member, Membership, NodeId},
};

/// Entries that a member may lack and still count as caught up: what is on its way under full load.
pub(super) const CAUGHT_UP_ENTRIES: u64 = 64;

/// Bytes of committed entries that a learner may lack and still count as caught up. A commit may have to wait for them.
const CAUGHT_UP_BYTES: u64 = 4 << 20;

/// The store of a member that was displaced before a leader had heard it. No directory has it, so none can take the id.
const LOST_STORE: Bytes = Bytes::from_static(&[0; 16]);

/// Entries that a member may have yet to apply and still count as caught up. A new leader applies them before it takes writes.
pub(super) const UNAPPLIED_ENTRIES: u64 = 1_024;

/// One change that consensus makes, by itself or through a joint membership.
pub(super) type Step = ChangeMembers<NodeId, Member>;

/// For the log. openraft's own text has the debug output of each member.
pub(super) fn in_words(step: &Step) -> String {
    let (action, ids): (_, Vec<_>) = match step {
        Step::Batch(steps) => return steps.iter().map(in_words).collect::<Vec<_>>().join("; "),
        Step::AddVoterIds(ids) if ids.is_empty() => return "finish the previous change".to_owned(),
        Step::AddVoterIds(ids) => ("give a vote to", ids.iter().collect()),
        Step::RemoveVoters(ids) => ("take the vote of", ids.iter().collect()),
        Step::RemoveNodes(ids) => ("remove", ids.iter().collect()),
        Step::AddNodes(nodes) => ("add", nodes.keys().collect()),
        Step::SetNodes(nodes) => ("record the address and the store of", nodes.keys().collect()),
        unused => return unused.to_string(),
    };
    format!("{action} {}", ids.iter().map(|id| format!("node {id}")).collect::<Vec<_>>().join(", "))
}

/// What a leader knows when it plans.
#[derive(Clone, Debug, Default)]
pub(super) struct Situation {
    pub(super) own_id: NodeId,
    pub(super) membership: Membership,
    /// Index of the last entry of the leader's log.
    pub(super) last_index: u64,
    /// Index of the last entry that each member is known to have.
    pub(super) matched: BTreeMap<NodeId, u64>,
    /// Bytes of the committed entries that each learner lacks.
    pub(super) lacking_bytes: BTreeMap<NodeId, u64>,
    /// Addresses from the leader's configuration, which the membership may not have yet.
    pub(super) moved: BTreeMap<NodeId, String>,
    /// Committed entries that each member has yet to apply.
    pub(super) unapplied: BTreeMap<NodeId, u64>,
    /// Members that have answered just now.
    pub(super) heard: BTreeSet<NodeId>,
    /// Members that have yet to build their indexes.
    pub(super) without_indexes: BTreeSet<NodeId>,
}

impl Situation {
    /// The next step towards `change`; nothing if it has been reached.
    pub(super) fn towards(&self, change: &MemberChange) -> Result<Option<Step>, ChangeError> {
        if let Some(step) = self.out_of_joint() {
            return Ok(Some(step));
        }
        match change {
            MemberChange::AddLearner { node_id, member } => self.add(*node_id, member),
            MemberChange::Promote { node_id } => {
                let member = self.member(*node_id)?;
                let is_done = self.is_voter(*node_id) || member.becomes_voter;
                Ok((!is_done).then(|| set(*node_id, Member { becomes_voter: true, ..member.clone() })))
            }
            MemberChange::Demote { node_id } => {
                let member = self.member(*node_id)?;
                if self.is_voter(*node_id) {
                    return self.retire(*node_id, None).map(Some);
                }
                let waits = member.becomes_voter;
                Ok(waits.then(|| set(*node_id, Member { becomes_voter: false, ..member.clone() })))
            }
            MemberChange::Remove { node_id } => self.remove(*node_id),
            MemberChange::Replace { node_id, successor } => {
                self.member(*successor)?;
                if self.is_voter(*node_id) && !self.is_voter(*successor) {
                    self.check_caught_up(*successor)?;
                    return self.retire(*node_id, Some(*successor)).map(Some);
                }
                self.remove(*node_id)
            }
            MemberChange::Move { node_id, address } => self.follow_move(*node_id, address),
        }
    }

    /// The step that the leader takes unasked: end an unfinished joint membership, record what it has `heard` of
    /// members, or give a vote to the member that should have it.
    pub(super) fn duty(&self, known: impl Fn(NodeId, &Member) -> Option<Member>) -> Option<Step> {
        if let Some(step) = self.out_of_joint() {
            return Some(step);
        }
        let noted: BTreeMap<NodeId, Member> = self
            .membership
            .nodes()
            .filter_map(|(node_id, member)| Some((*node_id, known(*node_id, member)?)))
            .collect();
        if !noted.is_empty() {
            return Some(ChangeMembers::SetNodes(noted));
        }
        self.membership.nodes().find_map(|(node_id, member)| self.seat(*node_id, member))
    }

    /// Promotes a learner that has caught up, and in the same change demotes the voters whose address it has taken. An earlier
    /// release has promoted such a learner beside them, so a voter displaces them too.
    fn seat(&self, node_id: NodeId, member: &Member) -> Option<Step> {
        let address = self.address(node_id);
        let is_displaced = |other: &NodeId| *other != node_id && !seeded!(RejoinAddsVoter);
        let displaced: BTreeSet<NodeId> = self.voters_at(address).filter(is_displaced).collect();
        let is_due = if self.is_voter(node_id) {
            !displaced.is_empty() && self.heard.contains(&node_id)
        } else {
            member.becomes_voter && self.check_caught_up(node_id).is_ok()
        };
        // Both count as heard for a moment after a quick restart, and the vote would go back and forth.
        if !is_due || !displaced.is_disjoint(&self.heard) {
            return None;
        }
        let seated = Member { becomes_voter: false, ..member.clone() };
        let mut steps = vec![set(node_id, seated), ChangeMembers::AddVoterIds([node_id].into())];
        for old_id in displaced {
            let known = self.membership.get_node(&old_id)?.store_id.clone();
            let store_id = if known.is_empty() { LOST_STORE } else { known };
            // If its volume had only failed to mount, it gets the vote back in the same way.
            let old = Member { address: address.to_owned(), store_id, becomes_voter: true };
            steps.extend([set(old_id, old), ChangeMembers::RemoveVoters([old_id].into())]);
        }
        Some(ChangeMembers::Batch(steps))
    }

    fn follow_move(&self, node_id: NodeId, address: &str) -> Result<Option<Step>, ChangeError> {
        let is_recorded = |id| self.member(id).is_ok_and(|voter| voter.address == address);
        if self.voters_at(address).next().is_some() || self.membership.voter_ids().any(is_recorded) {
            return Ok(None);
        }
        match self.voters_at(self.address(node_id)).next() {
            None => Ok(None),
            Some(voter) if self.heard.contains(&voter) => Err(ChangeError::NotMoved(voter)),
            Some(voter) => {
                Ok(Some(set(voter, Member { address: address.to_owned(), ..self.member(voter)?.clone() })))
            }
        }
    }

    /// Where the leader calls a member; empty if it is none.
    fn address(&self, node_id: NodeId) -> &str {
        let recorded = self.membership.get_node(&node_id).map(|member| &member.address);
        self.moved.get(&node_id).or(recorded).map_or("", String::as_str)
    }

    fn voters_at(&self, address: &str) -> impl Iterator<Item = NodeId> {
        self.membership
            .voter_ids()
            .filter(move |voter| !address.is_empty() && self.address(*voter) == address)
    }

    /// Checks that `node_id` can take leadership over: while it is handed over, no node takes writes.
    pub(super) fn check_successor(&self, node_id: NodeId) -> Result<(), ChangeError> {
        self.member(node_id)?;
        if !self.is_voter(node_id) {
            return Err(ChangeError::NotVoter(node_id));
        }
        self.check_caught_up(node_id)
    }

    fn check_caught_up(&self, node_id: NodeId) -> Result<(), ChangeError> {
        if !self.heard.contains(&node_id) {
            return Err(ChangeError::Silent(node_id));
        }
        let entries = self.last_index.saturating_sub(self.matched.get(&node_id).copied().unwrap_or(0));
        let bytes = self.lacking_bytes.get(&node_id).copied().unwrap_or(0);
        if entries > CAUGHT_UP_ENTRIES || bytes > CAUGHT_UP_BYTES {
            return Err(ChangeError::Behind { node_id, entries });
        }
        if self.without_indexes.contains(&node_id) {
            return Err(ChangeError::LacksIndexes(node_id));
        }
        let entries = self.unapplied.get(&node_id).copied().unwrap_or(0);
        if entries > UNAPPLIED_ENTRIES { Err(ChangeError::Unapplied { node_id, entries }) } else { Ok(()) }
    }

    /// A joint membership is ended before anything else is begun.
    fn out_of_joint(&self) -> Option<Step> {
        let is_joint = self.membership.get_joint_config().len() > 1;
        is_joint.then(|| ChangeMembers::AddVoterIds(BTreeSet::new()))
    }

    fn add(&self, node_id: NodeId, member: &Member) -> Result<Option<Step>, ChangeError> {
        match self.membership.get_node(&node_id) {
            None => {
                let is_learner_again = !member.store_id.is_empty() && self.has_only_learners(&member.address);
                let member =
                    Member { becomes_voter: member.becomes_voter && !is_learner_again, ..member.clone() };
                Ok(Some(ChangeMembers::AddNodes([(node_id, member)].into())))
            }
            Some(known) if member.store_id.is_empty() || known.store_id == member.store_id => Ok(None),
            // The id was reserved for a node whose store was not yet known.
            Some(known) if known.store_id.is_empty() && !self.is_voter(node_id) => {
                Ok(Some(set(node_id, member.clone())))
            }
            Some(_) => Err(ChangeError::IdTaken(node_id)),
        }
    }

    /// Whether the members at `address` were meant to have no vote. A lost volume must not give them one.
    fn has_only_learners(&self, address: &str) -> bool {
        let mut there = self.membership.nodes().filter(|(id, _)| self.address(**id) == address).peekable();
        there.peek().is_some() && there.all(|(id, member)| !self.is_voter(*id) && !member.becomes_voter)
    }

    fn remove(&self, node_id: NodeId) -> Result<Option<Step>, ChangeError> {
        if self.is_voter(node_id) {
            return self.retire(node_id, None).map(Some);
        }
        // As a learner it has been told that it has no vote any more.
        let is_learner = self.membership.get_node(&node_id).is_some();
        Ok(is_learner.then(|| ChangeMembers::RemoveNodes([node_id].into())))
    }

    /// Makes a voter a learner, and a learner a voter in its place.
    fn retire(&self, node_id: NodeId, successor: Option<NodeId>) -> Result<Step, ChangeError> {
        let mut voters: BTreeSet<NodeId> = self.membership.voter_ids().collect();
        voters.remove(&node_id);
        voters.extend(successor);
        if voters.is_empty() {
            return Err(ChangeError::LastVoter(node_id));
        }
        if node_id == self.own_id {
            return Err(ChangeError::Leads(node_id));
        }
        let answering = voters.iter().filter(|voter| self.heard.contains(voter)).count();
        if answering <= voters.len() / 2 {
            return Err(ChangeError::NoMajority { answering, voters: voters.len() });
        }
        let mut steps: Vec<Step> = Vec::new();
        if let Some(successor) = successor {
            let member = Member { becomes_voter: false, ..self.member(successor)?.clone() };
            steps.extend([set(successor, member), ChangeMembers::AddVoterIds([successor].into())]);
        }
        steps.push(ChangeMembers::RemoveVoters([node_id].into()));
        Ok(ChangeMembers::Batch(steps))
    }

    fn member(&self, node_id: NodeId) -> Result<&Member, ChangeError> {
        self.membership.get_node(&node_id).ok_or(ChangeError::UnknownMember(node_id))
    }

    fn is_voter(&self, node_id: NodeId) -> bool {
        self.membership.voter_ids().any(|voter| voter == node_id)
    }
}

fn set(node_id: NodeId, member: Member) -> Step {
    ChangeMembers::SetNodes([(node_id, member)].into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(node_id: NodeId) -> Member {
        Member {
            address: format!("host:{node_id}"),
            store_id: Bytes::copy_from_slice(&[node_id as u8; 16]),
            becomes_voter: false,
        }
    }

    /// Node 1 leads; every member answers and has the whole log.
    fn situation(configs: &[&[NodeId]], members: &[NodeId]) -> Situation {
        let configs = configs.iter().map(|voters| voters.iter().copied().collect()).collect();
        let nodes: BTreeMap<NodeId, Member> = members.iter().map(|id| (*id, member(*id))).collect();
        Situation {
            own_id: 1,
            membership: Membership::new(configs, nodes).expect("every voter is a member"),
            last_index: 1_000,
            matched: members.iter().map(|id| (*id, 1_000)).collect(),
            heard: members.iter().copied().collect(),
            ..Situation::default()
        }
    }

    fn remove(node_id: NodeId) -> MemberChange {
        MemberChange::Remove { node_id }
    }

    #[test]
    fn a_joint_membership_is_ended_before_anything_else() {
        let joint = situation(&[&[1, 2, 3], &[1, 2]], &[1, 2, 3]);
        let ends = Some(ChangeMembers::AddVoterIds(BTreeSet::new()));
        assert_eq!(joint.towards(&remove(2)), Ok(ends.clone()));
        assert_eq!(joint.duty(|_, _| None), ends);
    }

    #[test]
    fn a_voter_is_removed_in_two_steps_and_a_second_time_in_none() {
        let voter = situation(&[&[1, 2, 3]], &[1, 2, 3]);
        let demoted = ChangeMembers::Batch(vec![ChangeMembers::RemoveVoters([3].into())]);
        assert_eq!(voter.towards(&remove(3)), Ok(Some(demoted)));
        let learner = situation(&[&[1, 2]], &[1, 2, 3]);
        assert_eq!(learner.towards(&remove(3)), Ok(Some(ChangeMembers::RemoveNodes([3].into()))));
        assert_eq!(situation(&[&[1, 2]], &[1, 2]).towards(&remove(3)), Ok(None));
    }

    #[test]
    fn the_last_voter_and_the_leader_stay() {
        assert_eq!(situation(&[&[1]], &[1, 2]).towards(&remove(1)), Err(ChangeError::LastVoter(1)));
        assert_eq!(situation(&[&[1, 2]], &[1, 2]).towards(&remove(1)), Err(ChangeError::Leads(1)));
    }

    #[test]
    fn no_change_leaves_a_silent_majority() {
        let mut two_of_three = situation(&[&[1, 2, 3]], &[1, 2, 3]);
        two_of_three.heard.remove(&3);
        let refused = ChangeError::NoMajority { answering: 1, voters: 2 };
        assert_eq!(two_of_three.towards(&remove(2)), Err(refused));
        assert!(two_of_three.towards(&remove(3)).is_ok_and(|step| step.is_some()), "the silent one can go");
    }

    #[test]
    fn a_learner_votes_once_it_has_caught_up_if_it_is_to() {
        let mut learner = situation(&[&[1]], &[1, 2]);
        assert_eq!(learner.duty(|_, _| None), None, "it was told to stay a learner");
        let promote = MemberChange::Promote { node_id: 2 };
        let marked = Member { becomes_voter: true, ..member(2) };
        assert_eq!(learner.towards(&promote), Ok(Some(set(2, marked.clone()))));
        let nodes: BTreeMap<NodeId, Member> = [(1, member(1)), (2, marked)].into();
        learner.membership = Membership::new(vec![[1].into()], nodes).expect("every voter is a member");
        assert_eq!(learner.towards(&promote), Ok(None));
        learner.matched.insert(2, 1_000 - CAUGHT_UP_ENTRIES - 1);
        assert_eq!(learner.duty(|_, _| None), None);
        learner.matched.insert(2, 1_000 - CAUGHT_UP_ENTRIES);
        learner.lacking_bytes.insert(2, CAUGHT_UP_BYTES + 1);
        assert_eq!(learner.duty(|_, _| None), None, "the entries are few, but large");
        learner.lacking_bytes.insert(2, CAUGHT_UP_BYTES);
        learner.unapplied.insert(2, UNAPPLIED_ENTRIES + 1);
        assert_eq!(learner.duty(|_, _| None), None, "it could lead next, and would keep all waiting");
        learner.unapplied.insert(2, UNAPPLIED_ENTRIES);
        let votes = vec![set(2, member(2)), ChangeMembers::AddVoterIds([2].into())];
        assert_eq!(learner.duty(|_, _| None), Some(ChangeMembers::Batch(votes)));
        learner.heard.remove(&2);
        assert_eq!(learner.duty(|_, _| None), None);
    }

    #[test]
    fn a_successor_takes_the_place_in_one_step_if_it_has_caught_up() {
        let replace = MemberChange::Replace { node_id: 3, successor: 4 };
        let mut before = situation(&[&[1, 2, 3]], &[1, 2, 3, 4]);
        before.heard.remove(&3);
        let swap = ChangeMembers::Batch(vec![
            set(4, member(4)),
            ChangeMembers::AddVoterIds([4].into()),
            ChangeMembers::RemoveVoters([3].into()),
        ]);
        assert_eq!(before.towards(&replace), Ok(Some(swap)));
        before.matched.insert(4, 10);
        assert_eq!(before.towards(&replace), Err(ChangeError::Behind { node_id: 4, entries: 990 }));
        let swapped = situation(&[&[1, 2, 4]], &[1, 2, 3, 4]);
        assert_eq!(swapped.towards(&replace), Ok(Some(ChangeMembers::RemoveNodes([3].into()))));
        assert_eq!(situation(&[&[1, 2, 4]], &[1, 2, 4]).towards(&replace), Ok(None));
    }

    impl Situation {
        fn edit(&mut self, node_id: NodeId, edit: impl FnOnce(&mut Member)) {
            let mut nodes: BTreeMap<_, _> =
                self.membership.nodes().map(|(id, node)| (*id, node.clone())).collect();
            edit(nodes.get_mut(&node_id).unwrap());
            self.membership = Membership::new(self.membership.get_joint_config().clone(), nodes).unwrap();
        }
    }

    /// Node 4 has the address of node 3, which is silent.
    fn rejoined(voters: &[NodeId]) -> Situation {
        let mut rejoined = situation(&[voters], &[1, 2, 3, 4]);
        rejoined.edit(4, |new| (new.address, new.becomes_voter) = (member(3).address, !voters.contains(&4)));
        rejoined.heard.remove(&3);
        rejoined
    }

    fn swap(store_id: Bytes) -> Option<Step> {
        Some(ChangeMembers::Batch(vec![
            set(4, Member { address: member(3).address, ..member(4) }),
            ChangeMembers::AddVoterIds([4].into()),
            set(3, Member { store_id, becomes_voter: true, ..member(3) }),
            ChangeMembers::RemoveVoters([3].into()),
        ]))
    }

    #[test]
    fn a_member_at_the_address_of_a_silent_voter_takes_its_vote_in_one_step() {
        for voters in [&[1, 2, 3][..], &[1, 2, 3, 4]] {
            let mut rejoined = rejoined(voters);
            assert_eq!(rejoined.duty(|_, _| None), swap(member(3).store_id));
            rejoined.edit(3, |old| old.store_id.clear());
            assert_eq!(rejoined.duty(|_, _| None), swap(LOST_STORE), "its id must not look reserved");
            rejoined.heard.insert(3);
            assert_eq!(rejoined.duty(|_, _| None), None);
            rejoined.heard.retain(|id| *id < 3);
            assert_eq!(rejoined.duty(|_, _| None), None);
        }
    }

    #[test]
    fn a_voter_that_has_moved_is_displaced_at_its_new_address() {
        let mut moved = rejoined(&[1, 2, 3]);
        moved.edit(3, |old| old.address = "old:3".to_owned());
        let change = MemberChange::Move { node_id: 3, address: member(3).address };
        assert_eq!(moved.towards(&change), Ok(Some(set(3, member(3)))));
        moved.heard.insert(3);
        assert_eq!(moved.towards(&change), Err(ChangeError::NotMoved(3)));
        moved.heard.remove(&3);
        moved.moved.insert(3, member(3).address);
        assert_eq!(moved.towards(&change), Ok(None));
        assert_eq!(moved.duty(|_, _| None), swap(member(3).store_id));
    }

    #[test]
    fn a_learner_that_loses_its_directory_stays_a_learner() {
        for (old_id, becomes_voter) in [(2, true), (3, false)] {
            let new = Member { address: member(old_id).address, becomes_voter: true, ..member(4) };
            let add = MemberChange::AddLearner { node_id: 4, member: new.clone() };
            let added = ChangeMembers::AddNodes([(4, Member { becomes_voter, ..new })].into());
            assert_eq!(situation(&[&[1, 2]], &[1, 2, 3]).towards(&add), Ok(Some(added)));
        }
    }

    #[test]
    fn an_id_stays_with_its_store() {
        let known = situation(&[&[1]], &[1, 2]);
        let add = |store: u8| MemberChange::AddLearner {
            node_id: 2,
            member: Member { store_id: Bytes::copy_from_slice(&[store; 16]), ..member(2) },
        };
        assert_eq!(known.towards(&add(2)), Ok(None));
        assert_eq!(known.towards(&add(9)), Err(ChangeError::IdTaken(2)));
    }

    #[test]
    fn only_a_voter_with_the_log_takes_leadership_over() {
        let mut three = situation(&[&[1, 2]], &[1, 2, 3]);
        assert_eq!(three.check_successor(2), Ok(()));
        assert_eq!(three.check_successor(3), Err(ChangeError::NotVoter(3)));
        assert_eq!(three.check_successor(4), Err(ChangeError::UnknownMember(4)));
        three.unapplied.insert(2, 5_000);
        assert_eq!(three.check_successor(2), Err(ChangeError::Unapplied { node_id: 2, entries: 5_000 }));
        three.matched.insert(2, 0);
        assert_eq!(three.check_successor(2), Err(ChangeError::Behind { node_id: 2, entries: 1_000 }));
    }
}
