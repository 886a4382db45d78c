//! Sends a snapshot as the files of a checkpoint, except those that the receiver has kept from an earlier attempt.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::{StreamExt, stream};
use tidemark_proto::peer::{
    FilePiece, OfferFilesRequest, SnapshotChunk, SnapshotFiles, SnapshotHeader, SnapshotTrailer,
    snapshot_chunk::Part,
};
use tidemark_state_machine::{Fault, scrub::Scrubs};
use tidemark_storage::Error;

use super::{Header, Options, RateLimit, Source, file_format, send::chunk, transfer_time};
use crate::{
    convert,
    database::{Databases, Outgoing},
    environment::Environment,
    machine::read_applied,
    peer::{Peer, PeerError, Stream},
    space::Space,
    vfs::{self, Access, VfsFile},
};

/// The receiver reads all rows before it responds, at least at this rate.
const CHECKED_BYTES_PER_SECOND: u64 = 4 << 20;

const HASHED_TOGETHER: usize = 1 << 20;

/// An offer that the receiver has accepted.
pub(crate) struct Agreement {
    databases: Arc<Databases>,
    format: String,
    kept: BTreeMap<String, Bytes>,
}

/// Nothing if the receiver is to get rows. A member that is down must not cost a checkpoint, so this comes first.
pub(crate) async fn offer(
    environment: &Environment,
    peer: &dyn Peer,
    source: &Source,
    header: &Header,
    timeout: Duration,
) -> Result<Option<Agreement>, PeerError> {
    let Some(databases) = source.databases.clone() else { return Ok(None) };
    let db = databases.current();
    let own = environment.blocking(move || Some((file_format(&*db)?, Scrubs::read(&*db).ok()?.done_here())));
    let Some((format, scrubbed)) = own.await else { return Ok(None) };
    let last_log_id = header.meta_log_id.as_ref().map(convert::log_id_to_record);
    let asked = peer.offer_files(OfferFilesRequest { format: format.clone(), scrubbed, last_log_id });
    match tokio::time::timeout(timeout, asked).await.unwrap_or(Err(PeerError::TimedOut)) {
        Ok(response) if response.wants_files => {
            let kept = response.kept.into_iter().map(|file| (file.name, file.hash)).collect();
            Ok(Some(Agreement { databases, format, kept }))
        }
        // A member that cannot examine its own files still takes rows.
        Ok(_) | Err(PeerError::Failed(_)) => Ok(None),
        Err(error) => Err(error),
    }
}

impl Agreement {
    /// Returns the chunks, and how long the receiver may need after the last one. An error ends them without a trailer.
    pub(crate) async fn send(
        self,
        environment: Environment,
        header: Header,
        options: &Options,
        space: Arc<Space>,
    ) -> Result<(Stream<SnapshotChunk>, Duration), PeerError> {
        let (own, piece_bytes) = (environment.clone(), options.block_bytes);
        let begun = environment.blocking(move || self.begin(&own, header, piece_bytes)).await;
        let (header, sender) = begun
            .map_err(|fault| PeerError::Failed(format!("cannot make a checkpoint: {fault}")))?
            .ok_or_else(|| PeerError::Unavailable("this node no longer leads".to_owned()))?;
        let bytes = header.files.as_ref().map_or(0, |files| files.bytes);
        let state = Some((sender, RateLimit::new(options.bytes_per_second), environment, space));
        let rest = stream::unfold(state, |state| async move {
            let (mut sender, mut rate, environment, space) = state?;
            rate.wait().await;
            if space.is_low() {
                tracing::warn!(
                    "gave up sending files, because their links keep space on a disk that is nearly full"
                );
                return None;
            }
            let (piece, sender) = environment.background(move || (sender.next(), sender)).await;
            let Some(piece) = piece.inspect_err(|error| sender.checkpoint.report(error)).ok()? else {
                let trailer = SnapshotTrailer { row_count: sender.count, digest: Bytes::new() };
                return Some((chunk(Part::Trailer(trailer)), None));
            };
            rate.sent(piece.data.len());
            Some((chunk(Part::Piece(piece)), Some((sender, rate, environment, space))))
        });
        let checking = transfer_time(bytes.try_into().unwrap_or(usize::MAX), CHECKED_BYTES_PER_SECOND);
        Ok((stream::iter([chunk(Part::Header(header))]).chain(rest).boxed(), checking))
    }

    /// Nothing if the checkpoint has entries of a later leader, which this one's vote does not cover.
    fn begin(
        mut self,
        environment: &Environment,
        mut header: Header,
        piece_bytes: usize,
    ) -> Result<Option<(SnapshotHeader, Sender)>, Fault> {
        let Some(checkpoint) = self.databases.lend(Arc::clone(&environment.executor))? else {
            return Ok(None);
        };
        let (vfs, dir) = (&environment.vfs, &checkpoint.dir);
        let length = |name: &String| vfs.open(&dir.join(name), Access::Read)?.length();
        let listed =
            vfs.list(dir).and_then(|names| Ok((names.iter().map(length).sum::<io::Result<u64>>()?, names)));
        let (bytes, names) = listed.map_err(|error| Error::io("list", dir, error))?;
        let view = checkpoint.view()?;
        (header.meta_log_id, header.membership) = read_applied(&*view)?;
        if header
            .meta_log_id
            .is_some_and(|last| convert::log_id_to_record(&last).term > header.vote.leader_id().term)
        {
            return Ok(None);
        }
        self.kept.retain(|name, _| names.binary_search(name).is_ok());
        let files = SnapshotFiles {
            format: self.format,
            scrubbed: Scrubs::read(&*view)?.done_here(),
            bytes,
            kept_names: self.kept.keys().cloned().collect(),
        };
        let header = SnapshotHeader { files: Some(files), ..header.to_message(&*view)? };
        let (vfs, count) = (Arc::clone(vfs), names.len() as u64);
        let sender =
            Sender { vfs, names: names.into(), count, kept: self.kept, piece_bytes, open: None, checkpoint };
        Ok(Some((header, sender)))
    }
}

struct Sender {
    vfs: Arc<dyn vfs::Vfs>,
    /// Of the files that are not complete.
    names: VecDeque<String>,
    count: u64,
    kept: BTreeMap<String, Bytes>,
    piece_bytes: usize,
    /// The first of `names`, with the hash of what was sent.
    open: Option<(Arc<dyn VfsFile>, Box<blake3::Hasher>)>,
    checkpoint: Outgoing,
}

impl Sender {
    fn next(&mut self) -> Result<Option<FilePiece>, Error> {
        let Some(name) = self.names.front().cloned() else { return Ok(None) };
        let path = self.checkpoint.dir.join(&name);
        let mut read = || {
            let (file, mut hasher) = match self.open.take() {
                Some(open) => open,
                None => (self.vfs.open(&path, Access::Read)?, Box::default()),
            };
            let piece = FilePiece { name: name.clone(), ..FilePiece::default() };
            if let Some(hash) = self.kept.remove(&name)
                && hash == hash_of(&*file)?
            {
                return Ok(FilePiece { hash, is_kept: true, ..piece });
            }
            let mut data = vec![0; self.piece_bytes];
            let length = file.read_at(hasher.count(), &mut data)?;
            data.truncate(length);
            hasher.update(&data);
            if length < self.piece_bytes {
                return Ok(FilePiece { data: data.into(), hash: to_bytes(hasher.finalize()), ..piece });
            }
            self.open = Some((file, hasher));
            Ok(FilePiece { data: data.into(), ..piece })
        };
        let piece = read().map_err(|error| Error::io("read", &path, error))?;
        if !piece.hash.is_empty() {
            self.names.pop_front();
        }
        Ok(Some(piece))
    }
}

pub(super) fn hash_of(file: &dyn VfsFile) -> io::Result<Bytes> {
    let (mut hasher, mut buffer) = (blake3::Hasher::new(), vec![0; HASHED_TOGETHER]);
    while let length @ 1.. = file.read_at(hasher.count(), &mut buffer)? {
        hasher.update(&buffer[..length]);
    }
    Ok(to_bytes(hasher.finalize()))
}

fn to_bytes(hash: blake3::Hash) -> Bytes {
    Bytes::copy_from_slice(hash.as_bytes())
}
