//! A change of consumer groups that names the incarnations of their boundaries.
//!
//! A boundary that is deleted and imported again has groups of the same names and epochs as before. Only the incarnation
//! keeps a late command from changing them.

use tidemark_proto::record::{self, change_groups::Change};
use tidemark_storage::{EventId, Position};

use super::{AdvanceFloors, DeleteGroup, ParkedRange, Settle, checked_id, checked_time};
use crate::{
    consumer_group::{GroupDefinition, GroupLife},
    context::position_to_record,
    fault::Malformed,
    positions::place_from_record,
};

/// Changes consumer groups. The outcome is that of the change alone; a group counts as gone if its boundary has another
/// incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeGroups {
    /// What to do.
    pub change: GroupChange,
    /// One for each [`GroupLife`] in the change, in the same order.
    pub incarnations: Vec<EventId>,
}

/// What can be done to groups that exist.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupChange {
    /// Deletes a group and removes its next rows.
    Delete(DeleteGroup),
    /// Settles deliveries: ack, nack or park.
    Settle(Settle),
    /// Says where nothing is left to deliver.
    Advance(AdvanceFloors),
    /// Delivers parked events again.
    Replay(ParkedRange),
    /// Forgets parked events.
    Purge(ParkedRange),
    /// Changes the settings of a group, or rewinds it.
    Update(Box<UpdateGroup>),
    /// Records for the next leader what consumers hold, or withdraws that.
    HandOver(record::HandOverGroups),
}

/// Gives a group its next revision. Commands that name an earlier one take no effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UpdateGroup {
    /// The leader's stamp, milliseconds since 1970.
    pub time_ms: u64,
    /// The group, in the revision that the update is based on.
    pub group: GroupLife,
    /// The new settings. Name and order stay as they are.
    pub definition: GroupDefinition,
    /// All events after this position are delivered again.
    pub rewind_to: Option<Position>,
    /// Otherwise the query stays, too.
    pub changes_query: bool,
    /// No event up to this position is delivered any more, unless it is parked and replayed.
    pub skip_to: Option<Position>,
}

impl UpdateGroup {
    /// An update that changes nothing, without a stamp.
    pub fn of(group: &crate::Group) -> Self {
        Self {
            time_ms: 0,
            group: group.life.clone(),
            definition: group.definition.clone(),
            rewind_to: None,
            changes_query: false,
            skip_to: None,
        }
    }
}

impl ChangeGroups {
    /// The command with the leader's stamp, in milliseconds since 1970.
    #[must_use]
    pub fn stamped(mut self, time_ms: u64) -> Self {
        match &mut self.change {
            GroupChange::Delete(delete) => delete.time_ms = time_ms,
            GroupChange::Settle(settle) => settle.time_ms = time_ms,
            GroupChange::Advance(advance) => advance.time_ms = time_ms,
            GroupChange::Replay(range) | GroupChange::Purge(range) => range.time_ms = time_ms,
            GroupChange::Update(update) => update.time_ms = time_ms,
            GroupChange::HandOver(handover) => handover.time_ms = time_ms,
        }
        self
    }

    /// The command as it is forwarded and logged.
    pub fn to_record(&self) -> record::ChangeGroups {
        let change = match &self.change {
            GroupChange::Delete(delete) => Change::Delete(delete.to_record()),
            GroupChange::Settle(settle) => Change::Settle(settle.to_record()),
            GroupChange::Advance(advance) => Change::Advance(advance.to_record()),
            GroupChange::Replay(range) => Change::Replay(range.to_record()),
            GroupChange::Purge(range) => Change::Purge(range.to_record()),
            GroupChange::HandOver(handover) => Change::HandOver(handover.clone()),
            GroupChange::Update(update) => Change::Update(record::UpdateGroup {
                time_ms: update.time_ms,
                group: Some(update.group.to_record()),
                definition: Some(update.definition.to_record()),
                rewind_to: update.rewind_to.map(position_to_record),
                changes_query: update.changes_query,
                skip_to: update.skip_to.map(position_to_record),
            }),
        };
        let incarnations = self.incarnations.iter().map(|incarnation| incarnation.get()).collect();
        record::ChangeGroups { incarnations, change: Some(change) }
    }

    /// Reads a forwarded or logged command.
    pub fn from_record(command: record::ChangeGroups) -> Result<Self, Malformed> {
        let change = match command.change.ok_or(Malformed::Group)? {
            Change::Delete(delete) => GroupChange::Delete(DeleteGroup::from_record(delete)?),
            Change::Settle(settle) => GroupChange::Settle(Settle::from_record(settle)?),
            Change::Advance(advance) => GroupChange::Advance(AdvanceFloors::from_record(advance)?),
            Change::Replay(range) => GroupChange::Replay(ParkedRange::from_record(range)?),
            Change::Purge(range) => GroupChange::Purge(ParkedRange::from_record(range)?),
            Change::HandOver(handover) => {
                checked_time(handover.time_ms).map(|_| GroupChange::HandOver(handover))?
            }
            Change::Update(update) => GroupChange::Update(Box::new(UpdateGroup {
                time_ms: checked_time(update.time_ms)?,
                group: GroupLife::from_record(update.group)?,
                definition: GroupDefinition::from_record(update.definition.ok_or(Malformed::Group)?)?,
                rewind_to: update.rewind_to.map(|to| place_from_record(Some(to))).transpose()?,
                changes_query: update.changes_query,
                skip_to: update.skip_to.map(|to| place_from_record(Some(to))).transpose()?,
            })),
        };
        let groups = match &change {
            GroupChange::Settle(settle) => settle.groups.len(),
            GroupChange::Advance(advance) => advance.advances.len(),
            GroupChange::HandOver(_) => 0,
            GroupChange::Delete(_)
            | GroupChange::Replay(_)
            | GroupChange::Purge(_)
            | GroupChange::Update(_) => 1,
        };
        if command.incarnations.len() != groups {
            return Err(Malformed::Group);
        }
        let incarnations = command.incarnations.into_iter().map(checked_id).collect::<Result<_, _>>()?;
        Ok(Self { change, incarnations })
    }
}
