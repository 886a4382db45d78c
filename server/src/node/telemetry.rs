//! Sets up the log of slow requests, and the export of spans.

#[cfg(feature = "traces")]
mod exporter;

use std::{sync::Arc, time::Duration};

use futures::future::BoxFuture;

use super::StartError;
use crate::{
    config::Config,
    telemetry::{RequestTelemetry, slow_requests::SlowRequests},
};

/// Exports the last spans when it is awaited. Dropping it ends the export at once.
pub(super) type LastExport = BoxFuture<'static, ()>;

#[cfg_attr(not(feature = "traces"), expect(unused_variables))]
pub(super) fn start(
    config: &Config,
    node_id: u64,
) -> Result<(Arc<RequestTelemetry>, Option<LastExport>), StartError> {
    #[cfg(feature = "traces")]
    let (tracer, last_export) = exporter::start(&config.traces, node_id)?.unzip();
    #[cfg(not(feature = "traces"))]
    let (tracer, last_export) = (None, None);
    let [slow_saves, slow_reads] = ["save", "read"]
        .map(|kind| SlowRequests::new(kind, Duration::from_millis(config.log.slow_request_ms)));
    Ok((
        Arc::new(RequestTelemetry { tracer: Option::unwrap_or_default(tracer), slow_saves, slow_reads }),
        last_export,
    ))
}
