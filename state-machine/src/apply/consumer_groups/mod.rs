//! Applies the commands of consumer groups, one file per command.

pub(super) mod advance_floors;
pub(super) mod change_groups;
pub(super) mod create_group;
pub(super) mod delete_group;
pub(super) mod purge_parked;
pub(super) mod replay_parked;
pub(super) mod settle;
pub(super) mod update_group;
