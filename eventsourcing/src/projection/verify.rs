//! Checks that a checkpoint belongs to the log and to the selection of a projection.

use std::sync::{Mutex, PoisonError};

use base64::{Engine, prelude::BASE64_STANDARD};
use prost::Message;
use tidemark_client::{Error, v1};
use tidemark_proto::query_text::observed_text;

use super::{Projection, ProjectionError, ReadModel};
use crate::{
    checkpoint::{Checkpoint, History, is_same_log},
    selection::order,
};

const RECOUNTS_MAX: usize = 10;

/// The checkpoint up to which its selection is known to have all events of the projection's.
pub(super) type Compared = Mutex<Option<Checkpoint>>;

/// Remembers the history, so that a standby and a wait ask the cluster once.
#[derive(Default)]
pub(super) struct Verifier {
    pub(super) history: Option<History>,
    /// The origin of the checkpoint that was loaded last.
    last_origin: String,
}

impl Verifier {
    /// Returns the stored text, and what it means in the log of the boundary.
    pub(super) async fn load<M: ReadModel>(
        &mut self,
        projection: &Projection<M>,
    ) -> Result<(String, Checkpoint), ProjectionError> {
        let text = projection.model.checkpoint(&projection.name).await?;
        let stored = Checkpoint::parse(&text, &projection.name, &projection.boundary)?;
        // After a reset, retention may have moved on.
        let is_enough = |known: &History| {
            stored.origin == self.last_origin
                || !stored.origin.is_empty() && is_same_log(&stored.origin, &known.origin())
        };
        let history = match self.history.take().filter(is_enough) {
            Some(known) => known,
            None => projection.history(&stored.origin).await?,
        };
        self.last_origin.clone_from(&stored.origin);
        Ok((text, self.history.insert(history).adopt(stored, &projection.name)?))
    }

    pub(super) fn cut(&self) -> Option<v1::Position> {
        self.history.as_ref()?.cut
    }

    /// Whether the read model has all selected events up to the target, whoever has applied them.
    pub(super) async fn has_reached<M: ReadModel>(
        &mut self,
        projection: &Projection<M>,
        target: v1::Position,
    ) -> Result<bool, ProjectionError> {
        let (_, checkpoint) = self.load(projection).await?;
        if order(checkpoint.position) < order(target) {
            return Ok(false);
        }
        projection.compare_selections(&checkpoint, false).await.map(|_| true)
    }
}

impl<M: ReadModel> Projection<M> {
    /// The ancestors are left out if a checkpoint of this origin does not need them.
    async fn history(&self, origin: &str) -> Result<History, Error> {
        let identity =
            || self.client.cluster_identity().map(|identity| identity.to_string()).unwrap_or_default();
        loop {
            let before = identity();
            let boundary = self.client.get_boundary(&self.boundary).await?.boundary.unwrap_or_default();
            let mut history = History {
                incarnation: boundary.incarnation,
                cluster: identity(),
                cut: boundary.removed_to,
                ancestors: Vec::new(),
            };
            if !is_same_log(origin, &history.origin()) {
                history.ancestors = self.client.server_info().await?.ancestors;
            }
            // The client may have moved to another cluster between the answers.
            if is_same_log(&before, &history.cluster) && is_same_log(&history.cluster, &identity()) {
                return Ok(history);
            }
        }
    }

    /// The selection as a checkpoint has it.
    pub(super) fn encoded_query(&self) -> String {
        BASE64_STANDARD.encode(self.query.encode_to_vec())
    }

    /// Compares the events up to the checkpoint that its selection and ours have, and returns whether that was necessary. Only the
    /// instance that `goes_on` from there minds events that ours lacks.
    pub(super) async fn compare_selections(
        &self,
        checkpoint: &Checkpoint,
        goes_on: bool,
    ) -> Result<bool, ProjectionError> {
        if checkpoint.query.is_empty() || checkpoint.position == v1::Position::default() {
            return Ok(false);
        }
        let changed = |how: String| ProjectionError::SelectionChanged { projection: self.name.clone(), how };
        let stored = BASE64_STANDARD
            .decode(&checkpoint.query)
            .ok()
            .and_then(|bytes| v1::Query::decode(&bytes[..]).ok());
        let stored = stored.ok_or_else(|| changed("the former one cannot be read".to_owned()))?;
        let compared = || self.compared.lock().unwrap_or_else(PoisonError::into_inner);
        let is_about_it = |known: &&Checkpoint| {
            !goes_on && known.query == checkpoint.query && known.origin == checkpoint.origin
        };
        let from = compared().as_ref().filter(is_about_it).map(|known| known.position);
        if stored == self.query || from.map(order) >= Some(order(checkpoint.position)) {
            return Ok(false);
        }
        let union = v1::Query::from_iter(stored.criteria.iter().chain(&self.query.criteria).cloned());
        let count = |query: &v1::Query| {
            let counted = self.client.count_events(v1::CountEventsRequest {
                boundary: self.boundary.clone(),
                query: Some(query.clone()),
                from_position: from,
                until_position: Some(checkpoint.position),
                ..Default::default()
            });
            async { counted.await.map(|answer| answer.count) }
        };
        for _ in 0..RECOUNTS_MAX {
            let (all, former, own) = (count(&union).await?, count(&stored).await?, count(&self.query).await?);
            if all == former && (all == own || !goes_on) {
                *compared() = Some(checkpoint.clone());
                return Ok(true);
            }
            // Events may have expired or been removed meanwhile.
            if count(&union).await? == all {
                let (until, added, dropped) = (
                    observed_text(Some(&checkpoint.position)),
                    all.saturating_sub(former),
                    all.saturating_sub(own),
                );
                return Err(changed(format!(
                    "up to {until}, the new one adds {added} events to the former {former}, and drops {dropped}"
                )));
            }
        }
        Err(changed("its events are removed faster than they can be compared".to_owned()))
    }
}
