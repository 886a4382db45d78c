//! The membership changes that a leader accepts.

use crate::types::{Member, NodeId};

/// A change of the membership. Each is safe to repeat: completed steps are skipped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// A new member that replicates without a vote.
    AddLearner {
        /// Its id, which no member has had before.
        node_id: NodeId,
        /// Where it is, and whether it is to vote once it has caught up.
        member: Member,
    },
    /// A learner votes as soon as it has caught up.
    Promote {
        /// The learner.
        node_id: NodeId,
    },
    /// A voter goes on without a vote.
    Demote {
        /// The voter.
        node_id: NodeId,
    },
    /// A member leaves for good.
    Remove {
        /// The member; nothing happens if it is none.
        node_id: NodeId,
    },
    /// A member that has caught up takes the place of another one, which leaves for good.
    Replace {
        /// Who leaves.
        node_id: NodeId,
        /// Who votes instead.
        successor: NodeId,
    },
    /// The voter at the address of a member has moved, and cannot say so because it has lost its data directory.
    Move {
        /// The member; nothing happens if it is none.
        node_id: NodeId,
        /// The new address.
        address: String,
    },
}
