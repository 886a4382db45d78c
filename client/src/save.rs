//! Saves events, and resolves a save whose outcome is unknown.

mod request_context;

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use tidemark_proto::{ApiError, v1};
use tokio::time::Instant;
use tracing::Span;

pub use self::request_context::RequestContext;
use crate::client::Client;
use crate::error::Error;
use crate::pin::Pin;
use crate::retry::timeout_for;
use crate::spans;
use crate::types::SaveRequest;

/// Begins the fingerprint of a save within a [`RequestContext`].
const CONTEXT_FINGERPRINT: &str = "context:";

/// The error of [`Client::try_save`] and [`Decide::try_run`](crate::Decide::try_run).
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum SaveError<E = Error> {
    /// The save may have been written.
    #[error(transparent)]
    Unknown(Box<UnknownOutcome>),
    /// Nothing was written.
    #[error(transparent)]
    Failed(#[from] E),
}

/// A save that may have been written, with its events, its conditions and its idempotency key.
#[derive(Clone, thiserror::Error)]
#[error("the outcome of the append with the idempotency key {:?} is unknown: call retry() to find out", .request.message.idempotency_key)]
pub struct UnknownOutcome {
    client: Client,
    request: SaveRequest,
    sent_to: Arc<Pin>,
    /// The request's trace context is that of its last attempt, and not the caller's choice.
    is_traced_by_client: bool,
}

impl fmt::Debug for UnknownOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UnknownOutcome")
            .field("idempotency_key", &self.request.message.idempotency_key)
            .finish_non_exhaustive()
    }
}

impl UnknownOutcome {
    /// The whole request, for a program that repeats it later or elsewhere.
    pub fn request(&self) -> &v1::SaveEventsRequest {
        &self.request.message
    }

    /// Sends the same request again. That returns the first result, or writes the events if their conditions still hold. Call it
    /// within the time for which the boundary keeps idempotency keys.
    ///
    /// # Errors
    /// As [`Client::try_save`]. If the client has moved to another cluster, nothing is sent, and the error is
    /// [`ApiError::OtherCluster`](crate::ApiError::OtherCluster).
    pub async fn retry(&self) -> Result<v1::WriteResult, SaveError> {
        self.client.topology().preferred().pin().check_continues(&self.sent_to).map_err(Error::Api)?;
        let mut request = self.request.clone();
        if self.is_traced_by_client {
            (request.message.traceparent, request.message.tracestate) = Default::default();
        }
        self.client.send(request, Some(Arc::clone(&self.sent_to))).await
    }
}

impl<E: From<Error>> SaveError<E> {
    /// The error that has only the key of a save whose outcome is unknown.
    pub fn into_error(self) -> E {
        match self {
            Self::Unknown(unknown) => {
                Error::OutcomeUnknown { idempotency_key: unknown.request.message.idempotency_key }.into()
            }
            Self::Failed(error) => error,
        }
    }
}

impl From<SaveError> for Error {
    fn from(error: SaveError) -> Self {
        error.into_error()
    }
}

impl Client {
    /// Appends events, all or none. Retries with the same idempotency key until the timeout, whenever a retry is safe.
    ///
    /// # Errors
    /// [`Error::Api`] if a node refused the save permanently, [`Error::Unavailable`] if it was not written in time, and
    /// [`Error::OutcomeUnknown`] if it may have been.
    pub async fn save(&self, request: SaveRequest) -> Result<v1::WriteResult, Error> {
        Ok(self.try_save(request).await?)
    }

    /// As [`save`](Self::save), with an error that can [`retry`](UnknownOutcome::retry) a save whose outcome is unknown.
    ///
    /// # Errors
    /// [`SaveError`].
    pub async fn try_save(&self, mut request: SaveRequest) -> Result<v1::WriteResult, SaveError> {
        RequestContext::if_set(|context| {
            let v1::SaveEventsRequest { events, consistency, tracking, fingerprint, .. } =
                &mut request.message;
            if fingerprint.is_empty() {
                let (events, consistency, tracking) = (events.clone(), consistency.clone(), tracking.clone());
                let content = v1::SaveEventsRequest { events, consistency, tracking, ..Default::default() };
                *fingerprint = format!("{CONTEXT_FINGERPRINT}{}", short_hash(&content.encode_to_vec()));
            }
            context.stamp(events);
        });
        self.save_stamped(request).await
    }

    pub(crate) async fn save_stamped(&self, request: SaveRequest) -> Result<v1::WriteResult, SaveError> {
        if let Some(refusal) = request.refusal {
            return Err(SaveError::Failed(Error::Api(*refusal)));
        }
        self.send(request, None).await
    }

    /// `sent_to` is the cluster that may have written the save already. No other one gets it.
    async fn send(
        &self,
        mut request: SaveRequest,
        mut sent_to: Option<Arc<Pin>>,
    ) -> Result<v1::WriteResult, SaveError> {
        let (options, topology) = (self.options(), self.topology());
        let deadline = Instant::now() + request.timeout.unwrap_or(options.request_timeout);
        if request.message.idempotency_key.is_empty() {
            request.message.idempotency_key = tidemark_proto::idempotency::new_key();
        }
        let message = &mut request.message;
        let is_traced_by_client = message.traceparent.is_empty();
        if is_traced_by_client && let Some(context) = self.trace_context() {
            (message.traceparent, message.tracestate) = context.into_headers();
        }
        let span =
            if message.traceparent.is_empty() { spans::save_span(&message.boundary) } else { Span::none() };
        let mut encoded = None;

        let mut attempts = self.attempts_until(deadline).perhaps_done(sent_to.is_some());
        let permit = self.admit(deadline).await;
        let bytes = encoded.get_or_insert_with(|| Bytes::from(message.encode_to_vec())).len();
        let attempt_timeout =
            || timeout_for(bytes, topology.preferred().upload_bytes(), options.attempt_timeout);
        while let Some(until) = attempts.next_deadline(attempt_timeout()).filter(|_| permit.is_some()) {
            let node = topology.preferred();
            if sent_to.as_ref().is_some_and(|earlier| node.pin().check_continues(earlier).is_err()) {
                break;
            }
            let attempt_span = spans::attempt_span(&span, node.address());
            if let Some(context) = spans::context_of(&attempt_span) {
                ((message.traceparent, message.tracestate), encoded) = (context.into_headers(), None);
            }
            let save = encoded.get_or_insert_with(|| Bytes::from(message.encode_to_vec()));
            let failure = match node.save(message, save, until, self.upload_grace(&node, bytes)).await {
                Ok(written) => {
                    node.succeeded();
                    return Ok(written);
                }
                Err(failure) => failure,
            };
            spans::mark_failed(&attempt_span);
            drop(attempt_span);
            // A short timeout of the caller does not count against the node.
            if attempts.is_time_left() {
                topology.learn_from(&node, &failure);
            }
            match attempts.pause_after(failure).await {
                Err(error) if attempts.may_have_been_done() && !settles_earlier_attempts(&error) => break,
                Err(ApiError::IdempotencyKeyReused)
                    if message.fingerprint.starts_with(CONTEXT_FINGERPRINT) =>
                {
                    return Ok(Box::pin(self.result_in_other_context(message))
                        .await
                        .inspect_err(|_| spans::mark_failed(&span))?);
                }
                paused => paused.map_err(Error::Api).inspect_err(|_| spans::mark_failed(&span))?,
            }
            if attempts.may_have_been_done() {
                sent_to.get_or_insert_with(|| Arc::clone(node.pin()));
            }
        }
        spans::mark_failed(&span);
        Err(match sent_to {
            Some(sent_to) => SaveError::Unknown(Box::new(UnknownOutcome {
                client: self.clone(),
                request,
                sent_to,
                is_traced_by_client,
            })),
            None => attempts.out_of_time().into(),
        })
    }

    /// A repeated request often has a new correlation id, and so other bytes.
    async fn result_in_other_context(&self, save: &v1::SaveEventsRequest) -> Result<v1::WriteResult, Error> {
        let request = v1::GetWriteResultRequest {
            boundary: save.boundary.clone(),
            idempotency_key: save.idempotency_key.clone(),
            fingerprint: save.fingerprint.clone(),
            consistency: None,
        };
        let found = self.small_read(request).await?;
        found.written.filter(|_| found.fingerprint_matches).ok_or(ApiError::IdempotencyKeyReused.into())
    }
}

/// The first 32 hexadecimal digits of the SHA-256.
pub(crate) fn short_hash(bytes: &[u8]) -> String {
    let hash = ring::digest::digest(&ring::digest::SHA256, bytes);
    format!("{:032x}", u128::from_be_bytes(*hash.as_ref().first_chunk().expect("it has 32 bytes")))
}

/// A node looks for the key only after it has accepted the caller. A refusal without a reason may come from a proxy.
fn settles_earlier_attempts(refusal: &ApiError) -> bool {
    !refusal.is_about_caller() && refusal.reason() != v1::Reason::Unspecified
}
