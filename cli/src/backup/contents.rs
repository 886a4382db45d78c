//! Reads a backup from its first byte to its last, and says what is in it.

use std::{collections::BTreeMap, fs::File, io::BufReader, path::Path};

use serde_json::{Value, json};
use tidemark_raft::backup::{Damage, Header, ReadError, Reader};
use tidemark_state_machine::{Boundary, BoundaryState, StateDigest, read, stored_event::EncodedEvent};
use tidemark_storage::{BoundaryHash, Overlay, tables};

use crate::{
    arguments::time::moment,
    exit::CliError,
    output::{Output, Table, grouped},
};

/// Bytes that are read at once.
const BUFFER_BYTES: usize = 1 << 20;

/// A backup that is complete and as it was written.
pub struct Contents {
    /// The header of the backup.
    pub header: Header,
    /// The digest of its rows.
    pub digest: StateDigest,
    /// Size of the file.
    pub bytes: u64,
    /// By name.
    boundaries: Vec<(Boundary, Events)>,
}

/// The events of a boundary, scheduled ones included.
#[derive(Clone, Copy, Default)]
struct Events {
    count: u64,
    /// These have no meaning if there are no events.
    first_ms: u64,
    last_ms: u64,
}

/// Opens a backup.
pub fn open(path: &Path) -> Result<Reader<BufReader<File>>, ReadError> {
    let file = File::open(path).map_err(ReadError::Io)?;
    Reader::open(BufReader::with_capacity(BUFFER_BYTES, file))
}

impl Contents {
    /// Reads and checks the whole file. `progress` gets the bytes that were read.
    pub fn read(path: &Path, progress: impl Fn(u64)) -> Result<Self, ReadError> {
        let mut backup = open(path)?;
        let mut catalog = Overlay::empty();
        let mut events = BTreeMap::<BoundaryHash, Events>::new();
        let undecodable = |offset| ReadError::Damaged { offset, damage: Damage::Undecodable };
        let mut offset = backup.offset();
        while let Some(rows) = backup.next_rows()? {
            for (key, value) in rows {
                match key.first() {
                    Some(&tables::BOUNDARIES) => catalog.put(key, value),
                    Some(&tables::EVENTS) => {
                        let key = tables::parse_event_key(&key).map_err(|_| undecodable(offset))?;
                        let event =
                            EncodedEvent::decode_from(&key, value).map_err(|_| undecodable(offset))?;
                        count(events.entry(key.boundary).or_default(), event.happened_at_ms);
                    }
                    _ => {}
                }
            }
            offset = backup.offset();
            progress(offset);
        }
        let boundaries = read::boundaries(&catalog, None, usize::MAX);
        let boundaries = boundaries.map_err(|_| undecodable(offset))?.boundaries;
        let counted = |boundary: Boundary| {
            let events = events.get(&boundary.hash()).copied().unwrap_or_default();
            (boundary, events)
        };
        // The row of a boundary that is gone stays for good.
        let there = |boundary: &Boundary| boundary.state != BoundaryState::Deleted;
        let mut boundaries: Vec<_> = boundaries.into_iter().filter(there).map(counted).collect();
        boundaries.sort_by(|(one, _), (other, _)| one.definition.name.cmp(&other.definition.name));
        Ok(Self {
            header: backup.header().clone(),
            digest: backup.digest(),
            bytes: backup.offset(),
            boundaries,
        })
    }

    /// For programs.
    pub fn json(&self) -> Value {
        let boundaries = self.boundaries.iter().map(|(boundary, events)| {
            let at = |time_ms| (events.count > 0).then(|| moment(time_ms));
            json!({
                "name": boundary.definition.name, "state": state(boundary), "events": events.count,
                "first_event_at": at(events.first_ms), "last_event_at": at(events.last_ms),
            })
        });
        let header = &self.header;
        json!({
            "cluster_id": hex::encode(&header.cluster_id), "node_id": header.node_id, "release": header.release,
            "taken_at": moment(header.taken_at_ms), "state_at": moment(header.clock_ms),
            "applied_index": header.applied.map_or(0, |applied| applied.index),
            "last_event_id": header.last_event_id, "events": header.events, "rows": self.digest.rows,
            "credentials": header.credentials, "bytes": self.bytes, "digest": hex::encode(self.digest.hash),
            "boundaries": boundaries.collect::<Vec<_>>(),
        })
    }

    /// For people: one row for each boundary.
    pub fn table(&self, output: &Output) -> Result<(), CliError> {
        let mut table = Table::new(["boundary", "state", "events", "first", "last"]).numeric([2]);
        for (boundary, events) in &self.boundaries {
            let at = |time_ms| {
                if events.count > 0 { moment(time_ms) } else { "-".to_owned() }
            };
            table.row([
                boundary.definition.name.clone(),
                state(boundary).to_owned(),
                grouped(events.count),
                at(events.first_ms),
                at(events.last_ms),
            ]);
        }
        table.print(output)
    }
}

fn count(events: &mut Events, happened_at_ms: u64) {
    if events.count == 0 {
        events.first_ms = happened_at_ms;
    }
    // Rows come in the order of their keys.
    events.last_ms = happened_at_ms;
    events.count += 1;
}

fn state(boundary: &Boundary) -> &'static str {
    match boundary.state {
        BoundaryState::Provisioning => "provisioning",
        BoundaryState::Importing => "importing",
        BoundaryState::Active => "active",
        BoundaryState::Failed => "failed",
        BoundaryState::Inactive => "inactive",
        BoundaryState::Deleted => "deleted",
    }
}
