//! Which member of which cluster this node is: an initial member, a newcomer, or one that was removed.

pub(super) mod founders;
pub(super) mod join;
pub(super) mod moved_members;
pub(super) mod raft_group;
pub(super) mod rejoin;
pub(super) mod removal;
