//! The sender: reads a view block by block, as fast as the receiver takes them and the rate allows.

use bytes::Bytes;
use futures::StreamExt;
use tidemark_proto::peer;
use tidemark_state_machine::{Fault, counters, read};
use tidemark_storage::Snapshot;

use super::{FORMAT_VERSION, Header, Options, Source, rate_limit::RateLimit, rows::Rows};
use crate::{convert, environment::Environment, peer::Stream};

/// What is still to be sent.
enum Stage {
    Header(Box<Header>),
    Rows(Box<Rows>, RateLimit),
    End,
}

impl Header {
    /// The header of the state in `view`. Blocks on disk.
    pub(super) fn to_message(&self, view: &dyn Snapshot) -> Result<peer::SnapshotHeader, Fault> {
        let counted = counters::total(view)?;
        Ok(peer::SnapshotHeader {
            format_version: FORMAT_VERSION,
            // The transport names cluster and group in every call; they are repeated for the receiver's own check.
            cluster_id: Bytes::copy_from_slice(&self.cluster_id),
            group_id: self.group_id,
            vote: Some(convert::vote_to_record(&self.vote)),
            last_log_id: self.meta_log_id.as_ref().map(convert::log_id_to_record),
            membership: Some(convert::stored_membership_to_record(&self.membership)),
            feature_level: read::feature_level(view)?,
            events: counted.events,
            event_bytes: counted.bytes,
            files: None,
        })
    }
}

/// The stream of chunks that `source` consists of. A failing read ends the stream without a trailer, so that the
/// receiver refuses it.
pub(crate) fn send(
    environment: Environment,
    source: Source,
    header: Header,
    options: &Options,
) -> Stream<peer::SnapshotChunk> {
    let options = options.clone();
    let state = (Stage::Header(Box::new(header)), Some(source), environment, options);
    futures::stream::unfold(state, |(stage, source, environment, options)| async move {
        match stage {
            Stage::Header(header) => {
                let view = source?.snapshot;
                let (header, view) = environment.blocking(move || (header.to_message(&*view), view)).await;
                let header =
                    header.inspect_err(|fault| tracing::error!(%fault, "gave up sending a snapshot")).ok()?;
                let stage = Stage::Rows(Box::new(Rows::new(view)), RateLimit::new(options.bytes_per_second));
                Some((chunk(peer::snapshot_chunk::Part::Header(header)), (stage, None, environment, options)))
            }
            Stage::Rows(rows, rate_limit) => next(rows, rate_limit, environment, options).await,
            Stage::End => None,
        }
    })
    .boxed()
}

type State = (Stage, Option<Source>, Environment, Options);

async fn next(
    mut rows: Box<Rows>,
    mut rate_limit: RateLimit,
    environment: Environment,
    options: Options,
) -> Option<(peer::SnapshotChunk, State)> {
    rate_limit.wait().await;
    let block_bytes = options.block_bytes;
    let read = environment.background(move || rows.next_block(block_bytes).map(|block| (block, rows))).await;
    let (block, rows) = read
        .inspect_err(|error| tracing::error!(%error, "gave up sending a snapshot: a row cannot be read"))
        .ok()?;
    let (part, stage) = match block {
        Some(block) => {
            rate_limit.sent(block.compressed.len());
            (peer::snapshot_chunk::Part::Block(block), Stage::Rows(rows, rate_limit))
        }
        None => (peer::snapshot_chunk::Part::Trailer(rows.trailer()), Stage::End),
    };
    Some((chunk(part), (stage, None, environment, options)))
}

pub(super) fn chunk(part: peer::snapshot_chunk::Part) -> peer::SnapshotChunk {
    peer::SnapshotChunk { part: Some(part) }
}
