//! Compares the copy with the source, byte for byte, before the boundary opens.
//!
//! The copy and that comparison both read ascending. Orisun on PostgreSQL hides events from such reads while an older transaction
//! is open, so the source is also counted in descending order, which hides nothing.

use std::{cmp::Ordering, collections::VecDeque};

use bytes::Bytes;
use tidemark_client::Client;
use tidemark_orisun::{COPIED_POSITIONS_END, EVENT_TYPE_KEY, pb};
use tidemark_proto::v1::TakeBackupRequest;
use tidemark_raft::backup::Reader;
use tidemark_storage::{BoundaryHash, EventKey, Position, key, tables};

use super::{
    rows::Rows,
    source::{Extent, Pages, Source},
};
use crate::{
    exit::CliError,
    output::counted,
    transfer::export::{ChannelReader, read_backup},
};

type Row = (Bytes, Bytes);

const ALREADY_OPEN: &str = "it is open already: choose another name with --as, or delete it first";

/// What a boundary holds that equals its source.
pub(super) struct Compared {
    pub(super) extent: Extent,
    pub(super) latest_ms: u64,
    pub(super) own_type_fields: u64,
}

impl Compared {
    /// The key that means the type in the boundary's indexes.
    pub(super) fn type_key(&self) -> &'static str {
        if self.own_type_fields == 0 { EVENT_TYPE_KEY } else { "" }
    }
}

/// Compares `boundary` with the `original` one of the source. Events that were saved in this cluster do not count.
pub(super) async fn compare(
    client: &Client,
    source: &Source,
    original: &str,
    boundary: &str,
    is_open: bool,
) -> Result<Compared, CliError> {
    let forwards = compare_rows(client, source.pages(original, None, pb::Direction::Asc), boundary, is_open);
    let (compared, backwards) = tokio::try_join!(forwards, source.count_backwards(original))?;
    if backwards == compared.extent && source.newest(original).await? == backwards.newest {
        return Ok(compared);
    }
    let advice = if is_open {
        ALREADY_OPEN
    } else {
        "it stays closed. Stop the programs that append. On PostgreSQL, also end the open transactions of all databases \
         (see backend_xid in pg_stat_activity), which hide newer events. Then run this command again"
    };
    let why = format!(
        "boundary {boundary} has the {} that Orisun returns in ascending order, but a descending read finds more",
        counted(compared.extent.events, "event")
    );
    Err(CliError::Refused(why).advise(advice))
}

/// Fails at the first difference.
async fn compare_rows(
    client: &Client,
    pages: Pages,
    boundary: &str,
    is_open: bool,
) -> Result<Compared, CliError> {
    let (mut pages, boundary) = (pages.read_ahead(), boundary.to_owned());
    let request = TakeBackupRequest { boundary: boundary.clone(), ..Default::default() };
    let check = move |backup| {
        let (mut rows, mut extent) = (Rows::new(&boundary), Extent::default());
        let mut copies = Copies { backup, boundary: &boundary, rows: VecDeque::new(), has_ended: false };
        let differs = |difference| {
            let advice = if is_open {
                ALREADY_OPEN.to_owned()
            } else {
                format!(
                    "it stays closed. If a program still appends, stop it and run this command again; otherwise start over \
                     after: tidemark boundary delete {boundary}"
                )
            };
            CliError::Refused(format!("boundary {boundary} differs from Orisun's: {difference}"))
                .advise(advice)
        };
        while let Some(page) = pages.blocking_recv().transpose()? {
            for event in page {
                extent = Extent { events: extent.events + 1, newest: event.position };
                difference(Some(rows.of(event)?), copies.next()?)
                    .map_or(Ok(()), |found| Err(differs(found)))?;
            }
        }
        difference(None, copies.next()?).map_or(Ok(()), |found| Err(differs(found)))?;
        Ok(Compared { extent, latest_ms: rows.latest_ms, own_type_fields: rows.own_type_fields })
    };
    read_backup(client, request, check).await
}

fn difference(original: Option<Row>, copy: Option<Row>) -> Option<String> {
    let (what, (key, _)) = match (original, copy) {
        (None, None) => return None,
        (Some(original), None) => ("lacks the", original),
        (None, Some(copy)) => ("has an extra", copy),
        (Some(original), Some(copy)) => match original.0.cmp(&copy.0) {
            Ordering::Equal if original.1 == copy.1 => return None,
            Ordering::Equal => ("has another", original),
            Ordering::Less => ("lacks the", original),
            Ordering::Greater => ("has an extra", copy),
        },
    };
    let at = tables::parse_event_key(&key).as_ref().map_or(Position::NONE, EventKey::position);
    Some(format!("it {what} event at {}/{}", at.commit_position, at.prepare_position))
}

/// The copied events in a backup, in their order.
struct Copies<'c> {
    backup: Reader<ChannelReader>,
    boundary: &'c str,
    rows: VecDeque<Row>,
    has_ended: bool,
}

impl Copies<'_> {
    /// Nothing only after the whole backup has proved to be intact.
    fn next(&mut self) -> Result<Option<Row>, CliError> {
        while self.rows.is_empty() && !self.has_ended {
            let read = self.backup.next_rows();
            let rows = read.map_err(|error| CliError::Export {
                boundary: self.boundary.to_owned(),
                source: error.into(),
            })?;
            self.has_ended = rows.is_none();
            let hash = BoundaryHash::of(self.boundary);
            let end = Position { commit_position: COPIED_POSITIONS_END, prepare_position: 0 };
            let copied = key::boundary_lower(hash)..key::position_lower(hash, end);
            self.rows.extend(rows.into_iter().flatten().filter(|(key, _)| copied.contains(key)));
        }
        Ok(self.rows.pop_front())
    }
}
