//! The gRPC services: they read deadlines, have the caller admitted, call the API and map errors.
//!
//! **Invariant**: [`Services`] reaches the [`Api`] only through its gate, so an RPC that checks nothing does not compile.

mod bounded_body;
mod bounds;
mod boxed_methods;
mod multiplexed;
#[cfg(feature = "orisun")]
mod orisun;
mod probes;
mod read_stream;
mod save_stream;
mod services;
mod skipped;
mod streams;

pub(crate) use bounds::RequestBounds;
pub(crate) use boxed_methods::boxed_methods;

use std::{sync::Arc, time::Duration};

use prost::Message;
use prost_types::FileDescriptorSet;
use tidemark_proto::{ApiError, grpc_timeout};
use tokio::time::Instant;
use tonic::{Request, metadata::MetadataMap};

use super::Api;
use crate::access::{Admitted, Gate, Guarded};

/// A caller with a deadline is answered this much earlier, or a fifth of its timeout: at the deadline itself its own
/// library gives up, and the typed error that gives the outcome of the request would never be read.
const ANSWER_BEFORE: Duration = Duration::from_millis(400);

/// The descriptors of the services on the port of clients.
#[cfg_attr(not(feature = "orisun"), expect(unused_variables, reason = "its services are not compiled"))]
pub(crate) fn descriptors(with_orisun: bool) -> FileDescriptorSet {
    let sets = [
        (tidemark_proto::FILE_DESCRIPTOR_SET, true),
        #[cfg(feature = "orisun")]
        (tidemark_orisun::FILE_DESCRIPTOR_SET, with_orisun),
    ];
    let mut files = FileDescriptorSet::default();
    for (set, _) in sets.into_iter().filter(|(_, is_served)| *is_served) {
        files.merge(set).expect("they were compiled with this binary");
    }
    files
}

/// The services, over one [`Api`].
#[derive(Clone)]
pub struct Services {
    gate: Arc<Gate<Api>>,
}

impl Services {
    /// Services over `api`.
    pub fn new(api: Arc<Api>) -> Self {
        Self { gate: Arc::new(api.gate()) }
    }

    fn admit<T: Guarded>(
        &self,
        request: Request<T>,
    ) -> impl Future<Output = Result<Admitted<'_, Api, T>, ApiError>> {
        let timeout = timeout(request.metadata());
        self.gate.admit(request, timeout)
    }
}

/// When a call with this metadata must be answered.
pub(super) fn deadline(api: &Api, metadata: &MetadataMap) -> Instant {
    api.deadline(timeout(metadata))
}

fn timeout(metadata: &MetadataMap) -> Option<Duration> {
    grpc_timeout(metadata.as_ref()).map(answer_within)
}

fn answer_within(timeout: Duration) -> Duration {
    timeout - (timeout / 5).min(ANSWER_BEFORE)
}

fn number_in(metadata: &MetadataMap, key: &'static str) -> Result<Option<u64>, ApiError> {
    let Some(value) = metadata.get(key) else { return Ok(None) };
    let number = value.to_str().ok().and_then(|text| text.parse().ok());
    number.map(Some).ok_or_else(|| ApiError::invalid(key, "must be a decimal number"))
}
