//! Plans the next single step of a membership change. Pure, so that every case can be tested.
//!
//! **Invariant**: a step never leaves the cluster without voters, nor with voters of which no majority answers.

use std::collections::{BTreeMap, BTreeSet};

use openraft::ChangeMembers;

use crate::{
    error::ChangeError,
    members::MemberChange,
    types::{Member, Membership, NodeId},
};

/// Entries that a member may lack and still count as caught up: what is on its way under full load.
pub(super) const CAUGHT_UP_ENTRIES: u64 = 64;

/// Entries that a member may have yet to apply and still count as caught up. A new leader applies them before it takes writes.
pub(super) const UNAPPLIED_ENTRIES: u64 = 1_024;

/// One change that consensus makes, by itself or through a joint membership.
pub(super) type Step = ChangeMembers<NodeId, Member>;

/// What a leader knows when it plans.
#[derive(Clone, Debug, Default)]
pub(super) struct Situation {
    pub(super) own_id: NodeId,
    pub(super) membership: Membership,
    /// Index of the last entry of the leader's log.
    pub(super) last_index: u64,
    /// Index of the last entry that each member is known to have.
    pub(super) matched: BTreeMap<NodeId, u64>,
    /// Committed entries that each member has yet to apply.
    pub(super) unapplied: BTreeMap<NodeId, u64>,
    /// Members that have answered just now.
    pub(super) heard: BTreeSet<NodeId>,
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
        }
    }

    /// The step that the leader takes unasked: end an unfinished joint membership, record what it has `heard` of
    /// members, or promote a learner that has caught up.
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
        let ready = |node_id: NodeId| !self.is_voter(node_id) && self.check_caught_up(node_id).is_ok();
        let (node_id, member) =
            self.membership.nodes().find(|(node_id, member)| member.becomes_voter && ready(**node_id))?;
        let joined = Member { becomes_voter: false, ..member.clone() };
        Some(ChangeMembers::Batch(vec![set(*node_id, joined), ChangeMembers::AddVoterIds([*node_id].into())]))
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
        if entries > CAUGHT_UP_ENTRIES {
            return Err(ChangeError::Behind { node_id, entries });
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
            None => Ok(Some(ChangeMembers::AddNodes([(node_id, member.clone())].into()))),
            Some(known) if member.store_id.is_empty() || known.store_id == member.store_id => Ok(None),
            // The id was reserved for a node whose store was not yet known.
            Some(known) if known.store_id.is_empty() && !self.is_voter(node_id) => {
                Ok(Some(set(node_id, member.clone())))
            }
            Some(_) => Err(ChangeError::IdTaken(node_id)),
        }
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
    use bytes::Bytes;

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
            unapplied: BTreeMap::new(),
            heard: members.iter().copied().collect(),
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
