//! Decides which cluster may publish to a stream (ADR 056).
//!
//! The stream's description names its owner, because a stream may be empty, and NATS has metadata only from 2.10 on.

use std::{fmt, time::Duration};

use async_nats::jetstream::{Context, message::StreamMessage, response::Response, stream::Info};
use futures::{
    FutureExt, StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use serde_json::Value;
use tidemark_proto::ClusterIdentity;
use tidemark_state_machine::{catalog::archive::ArchiveState, read};
use tidemark_storage::Position;
use tokio::time::{sleep, timeout};

use super::{
    BACKOFF_MIN, Stop, entries,
    events::EventRelay,
    history::History,
    message::{self, header},
};

const MARK: &str = "[Tidemark cluster ";

/// In place of a token: the owner keeps nothing, and the next such cluster may have its streams.
const VOLATILE: u64 = u64::MAX;

/// A bucket that is down stops no relay.
const ARCHIVE_PATIENCE: Duration = Duration::from_secs(5);

/// NATS does not respond to a request that the user may not make.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(2);

/// A cluster of NATS waits up to four seconds for the servers of its streams.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) cluster: ClusterIdentity,
    /// The token of its timeline, or 0. The archive knows a promoted cluster only by this until that has written to it.
    token: u64,
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{MARK}{} {}]", self.cluster, self.token)
    }
}

impl Owner {
    fn of(stream: &Info) -> Option<Self> {
        let mark = stream.config.description.as_ref()?.split_once(MARK)?.1.split_once(']')?.0;
        let (cluster, token) = mark.split_once(' ')?;
        Some(Self { cluster: cluster.parse().ok()?, token: token.parse().ok()? })
    }
}

impl EventRelay {
    /// This cluster, unless it is superseded.
    pub(super) async fn own(&self) -> Result<Owner, Stop> {
        // Two restores of one backup differ only in their nonces, which they get a moment after their start.
        while !self.api()?.reads().has_whole_identity() {
            sleep(BACKOFF_MIN).await;
        }
        let api = self.api()?;
        api.reads().serving(api.deadline(None)).await?;
        // A node that is started to salvage events serves before it has looked for a successor.
        let ask = || timeout(ARCHIVE_PATIENCE, api.archiver().earlier_timelines()).map(drop);
        self.shared.has_asked_archive.get_or_init(ask).await;
        let row = api.archiver().row();
        if row.state() == ArchiveState::Superseded {
            return Err(Stop::Stuck(
                "this cluster is superseded, so its streams belong to its successor: append there".to_owned(),
            ));
        }
        let token = if self.shared.recovery.is_volatile { VOLATILE } else { row.token };
        Ok(Owner { cluster: api.reads().cluster_identity(), token })
    }

    /// Checks that this cluster may have the stream. Returns the other cluster that has it now, if any.
    pub(super) async fn check_claim(
        &self,
        context: &Context,
        stream: &Info,
        last: Option<&StreamMessage>,
        history: &History,
    ) -> Result<Option<String>, Stop> {
        let (own, marked) = (history.own, Owner::of(stream));
        let owner = match (marked, last) {
            (Some(marked), _) if marked == own => return Ok(None),
            (Some(marked), _) => Some(marked.cluster),
            (None, Some(last)) => history.publisher_of(last),
            (None, None) if stream.state.last_sequence == 0 => Some(own.cluster),
            (None, None) => history.author_of(
                history.checkpoint.prepare_position.unsigned_abs().max(self.boundary.incarnation.get()),
            ),
        };
        if owner.is_some_and(|owner| owner.matches(own.cluster)) {
            // The user of an earlier release may lack the permission. The last message names the cluster, too.
            if let Err(error) = self.mark(context, stream, own).await {
                tracing::warn!(%error, "a relay continues without marking its stream");
            }
            return Ok(None);
        }
        let name = owner.map_or("unknown".to_owned(), |owner| owner.to_string());
        self.check_succession(stream, &name, own).await.map(|()| Some(name))
    }

    /// Keeps a restored copy from creating streams beside those of production.
    pub(super) async fn check_creation(&self, context: &Context, history: &History) -> Result<(), Stop> {
        if history.timeline.ancestors().is_empty() {
            return Ok(());
        }
        let (mut streams, mut foreign) = (self.neighbours(context).await?, None);
        let prefix = format!("{}.", self.shared.options.prefix);
        while let Some(stream) = streams.try_next().await? {
            let has_prefix = stream.config.subjects.iter().any(|subject| subject.starts_with(&prefix));
            let Some(owner) = Owner::of(&stream).filter(|_| has_prefix) else { continue };
            let name = owner.cluster.to_string();
            if owner.cluster.matches(history.own.cluster) {
                return Ok(());
            } else if foreign.is_none() || history.descends_from(&name) {
                foreign = Some((stream, name));
            }
        }
        let Some((stream, name)) = foreign else { return Ok(()) };
        self.check_succession(&stream, &name, history.own).await
    }

    /// The streams of the account. The user of an earlier release may not list them, and gets those of this cluster's boundaries.
    async fn neighbours<'a>(
        &'a self,
        context: &'a Context,
    ) -> Result<BoxStream<'a, Result<Info, Stop>>, Stop> {
        let mut listed = context.streams();
        if let Ok(first) = timeout(LIST_TIMEOUT, listed.next()).await {
            let Some(first) = first else { return Ok(stream::empty().boxed()) };
            let all = stream::iter([first]).chain(listed);
            return Ok(all.map_err(|error| self.failed("list the neighbours of", error)).boxed());
        }
        tracing::warn!("NATS does not respond to $JS.API.STREAM.LIST: allow it for the relay's user");
        let api = self.api()?;
        let boundaries = api.reads().read_for_duty(&self.boundary, api.deadline(None), |snapshot, _| {
            Ok(read::boundaries(snapshot, None, usize::MAX)?.boundaries)
        });
        let found = stream::iter(boundaries.await?).filter_map(move |boundary| async move {
            let found = self.find(context, &message::stream_name(&boundary.definition.name)).await;
            found.map(|stream| Some(stream?.cached_info().clone())).transpose()
        });
        Ok(found.boxed())
    }

    /// Checks that an operator or the archive has made this cluster the successor of `name`, which owns `stream`.
    async fn check_succession(&self, stream: &Info, name: &str, own: Owner) -> Result<(), Stop> {
        let marked = Owner::of(stream);
        let is_volatile = own.token == VOLATILE;
        let permit = if is_volatile { format!("{name}:memory") } else { format!("{name}:{}", own.cluster) };
        let is_restart = is_volatile && marked.is_some_and(|marked| marked.token == VOLATILE);
        if !is_restart && !entries(self.shared.recovery.take_over.as_deref()).any(|entry| entry == permit) {
            let refusal = format!(
                "the stream {} belongs to another cluster ({name}). If this one is a copy or was replaced, unset nats.url or use \
                 another NATS account. To stop that cluster's relays and continue its streams here, restart all nodes with \
                 nats.take_over = \"{permit}\"",
                stream.config.name
            );
            // Only the archive itself knows: a replaced cluster still remembers having been the newest.
            let earlier = self.api()?.archiver().earlier_timelines().await;
            let earlier = earlier.map_err(|error| Stop::Failed(format!("{error}; meanwhile {refusal}")))?;
            let token = marked.map(|marked| marked.token);
            if !earlier
                .iter()
                .any(|timeline| timeline.cluster_identity == name || Some(timeline.token) == token)
            {
                return Err(Stop::Stuck(refusal));
            }
        }
        Ok(())
    }

    pub(super) async fn mark(&self, context: &Context, stream: &Info, own: Owner) -> Result<(), Stop> {
        let described = stream.config.description.as_deref().unwrap_or_default();
        let description = match Owner::of(stream) {
            Some(before) => described.replace(&before.to_string(), &own.to_string()),
            None => format!("{own} {described}"),
        };
        let ask = async |verb: &str, body: Value| {
            let subject = format!("STREAM.{verb}.{}", self.stream);
            let why = match timeout(UPDATE_TIMEOUT, context.request(subject.clone(), &body)).await {
                Ok(Ok(Response::<Value>::Ok(response))) => return Ok(response),
                Ok(Ok(Response::Err { error })) => error.to_string(),
                Ok(Err(error)) => error.to_string(),
                Err(_) => format!("no response; check that the NATS user may publish to $JS.API.{subject}"),
            };
            Err(self.failed("change the description of", why))
        };
        // An update replaces the whole configuration, and the client's type would drop the settings of newer servers.
        let info = ask("INFO", serde_json::json!({})).await?;
        let mut config = info["config"].as_object().cloned().unwrap_or_default();
        config.insert("description".to_owned(), description.into());
        self.check()?;
        ask("UPDATE", config.into()).await.map(drop)
    }

    /// Ends a session that began as `own`, if the stream or the cluster has changed since.
    pub(super) async fn check_owner(&self, stream: &Info, own: Owner) -> Result<(), Stop> {
        let is_own = Owner::of(stream).is_none_or(|marked| marked.cluster.matches(own.cluster));
        if is_own && self.own().await? == own {
            Ok(())
        } else {
            Err(Stop::Moved("its owner has changed".to_owned()))
        }
    }
}

impl History {
    /// Nothing if it is a relay of an earlier release in an unknown cluster.
    pub(super) fn publisher_of(&self, message: &StreamMessage) -> Option<ClusterIdentity> {
        header(message, message::CLUSTER)
            .or_else(|| self.author_of(header(message, message::EPOCH).unwrap_or_default()))
    }

    pub(super) fn descends_from(&self, cluster: &str) -> bool {
        let mut ancestors =
            self.timeline.ancestors().iter().filter_map(|one| self.author_of(one.last_event_id));
        ancestors.any(|ancestor| ancestor.to_string() == cluster)
    }

    /// Whether this cluster has assigned the event id of `position`.
    pub(super) fn has_assigned(&self, position: Position) -> bool {
        self.author_of(position.prepare_position.unsigned_abs()) == Some(self.own.cluster)
    }

    /// The cluster that has assigned an event id. Each restore skips those of its ancestor.
    fn author_of(&self, id: u64) -> Option<ClusterIdentity> {
        let ancestor = self.timeline.ancestors().iter().find(|ancestor| {
            id <= ancestor.skipped_to || ancestor.second_skip_after < id && id < ancestor.second_skip_to
        });
        match ancestor {
            Some(ancestor) => {
                Some(ClusterIdentity::new(ancestor.cluster_id[..].try_into().ok()?, ancestor.nonce))
            }
            None => (id <= self.head.prepare_position.unsigned_abs()).then_some(self.own.cluster),
        }
    }
}
