//! Counts the events and bytes of each boundary with every save, so that reads need not scan.

use std::ops::ControlFlow;

use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, Direction, Read, metadata, tables};

use crate::fault::Fault;

/// How much a boundary holds, scheduled and expired events included as long as they are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counters {
    /// Stored events.
    pub events: u64,
    /// Bytes of their values, without keys and indexes.
    pub bytes: u64,
    /// Those of them that are in the schedule: they are still to happen, or happened a moment ago.
    pub scheduled: u64,
    /// The bytes of those, as far as they were scheduled or upgraded from feature level 14 on.
    pub scheduled_bytes: u64,
    /// Bytes of conditions, tracked sources and other imported rows, as far as they were stored from feature level 31 on.
    pub other_bytes: u64,
}

impl Counters {
    /// What counts against the boundary's storage quota.
    pub fn quota_bytes(self) -> u64 {
        self.bytes + self.other_bytes
    }

    /// Takes out an event whose schedule row has the value `size`.
    pub(crate) fn unschedule(&mut self, size: &[u8]) -> Result<(), Fault> {
        self.scheduled -= 1;
        if !size.is_empty() {
            self.scheduled_bytes -= metadata::decode_u64("schedule", size)?;
        }
        Ok(())
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        record::CountersRow {
            events: self.events,
            bytes: self.bytes,
            scheduled: self.scheduled,
            scheduled_bytes: self.scheduled_bytes,
            other_bytes: self.other_bytes,
        }
        .encode_to_vec()
    }
}

/// The counters of all boundaries together.
pub fn total(source: &(impl Read + ?Sized)) -> Result<Counters, Fault> {
    let (mut total, mut fault) = (Counters::default(), None);
    source.scan(&tables::table_range(tables::COUNTERS), Direction::Ascending, &mut |physical, row| {
        match decode(physical, row) {
            Ok(counters) => {
                total.events += counters.events;
                total.bytes += counters.bytes;
                total.scheduled += counters.scheduled;
                total.scheduled_bytes += counters.scheduled_bytes;
                total.other_bytes += counters.other_bytes;
                ControlFlow::Continue(())
            }
            Err(error) => {
                fault = Some(error);
                ControlFlow::Break(())
            }
        }
    })?;
    fault.map_or(Ok(total), Err)
}

/// The counters of a boundary.
pub fn counters(source: &(impl Read + ?Sized), boundary: BoundaryHash) -> Result<Counters, Fault> {
    let physical = tables::counters_key(boundary);
    source.get(&physical)?.map_or(Ok(Counters::default()), |row| decode(&physical, &row))
}

fn decode(physical: &[u8], row: &[u8]) -> Result<Counters, Fault> {
    let corrupt =
        |source| Fault::CorruptRow { table: "counters", key: physical.to_vec(), source: Some(source) };
    let row = record::CountersRow::decode(row).map_err(corrupt)?;
    Ok(Counters {
        events: row.events,
        bytes: row.bytes,
        scheduled: row.scheduled,
        scheduled_bytes: row.scheduled_bytes,
        other_bytes: row.other_bytes,
    })
}
