//! Sends spans to an OpenTelemetry collector, in batches, as OTLP over gRPC. A batch that fails is dropped and counted.

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use opentelemetry_proto::tonic::{
    collector::trace::v1::{ExportTraceServiceRequest, trace_service_client::TraceServiceClient},
    common::v1::{AnyValue, InstrumentationScope, KeyValue, any_value},
    resource::v1::Resource,
    trace::v1::{ResourceSpans, ScopeSpans, Span, Status, span::SpanKind, status::StatusCode},
};
use percent_encoding::percent_decode_str;
use prometheus_client::metrics::counter::Counter;
use tidemark_proto::{outbound, with_causes};
use tidemark_raft::{environment::SystemRandom, error::StartError as GroupError};
use tokio::{
    sync::mpsc,
    task::spawn_blocking,
    time::{Instant, timeout, timeout_at},
};
use tokio_util::{sync::CancellationToken, task::AbortOnDropHandle};
use tonic::transport::Channel;

use super::{LastExport, StartError};
use crate::{
    config::{TracesConfig, traces::pairs},
    telemetry::traces::{Kind, SpanRecord, Tracer, Value},
};

// The size of a batch and the timeout are the defaults of OpenTelemetry's SDKs.
const BATCH_SPANS: usize = 512;
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);
const BATCH_DELAY: Duration = Duration::from_secs(1);
const LAST_EXPORT_TIMEOUT: Duration = Duration::from_secs(1);
const LOG_EVERY: Duration = Duration::from_secs(60);

struct Exporter {
    endpoint: String,
    ca: Option<PathBuf>,
    collector: TraceServiceClient<Channel>,
    resource: Resource,
    dropped: Counter,
    log_at: Instant,
}

/// Nothing without an endpoint. A collector that is down does not hold the start up.
pub(super) fn start(config: &TracesConfig, node_id: u64) -> Result<Option<(Tracer, LastExport)>, StartError> {
    let Some(endpoint) = config.endpoint.clone() else { return Ok(None) };
    let channel = outbound::channel(&endpoint, config.ca.as_deref(), EXPORT_TIMEOUT)
        .map_err(|why| GroupError::Configuration(format!("[traces]: {why}")))?;
    let (tracer, spans) = Tracer::new(Arc::new(SystemRandom), config.sample_ratio);
    let exporter = Exporter {
        endpoint,
        ca: config.ca.clone(),
        collector: TraceServiceClient::new(channel),
        resource: resource(config, node_id),
        dropped: tracer.dropped(),
        log_at: Instant::now(),
    };
    let stop = CancellationToken::new();
    let task = AbortOnDropHandle::new(tokio::spawn(exporter.run(spans, stop.clone())));
    let last_export = async move {
        stop.cancel();
        drop(timeout(LAST_EXPORT_TIMEOUT, task).await);
    };
    Ok(Some((tracer, Box::pin(last_export))))
}

impl Exporter {
    async fn run(mut self, mut spans: mpsc::Receiver<SpanRecord>, stop: CancellationToken) {
        let mut batch = Vec::new();
        while !stop.is_cancelled() {
            stop.run_until_cancelled(gather(&mut spans, &mut batch)).await;
            self.export(std::mem::take(&mut batch)).await;
        }
        spans.close();
        while spans.recv_many(&mut batch, BATCH_SPANS).await > 0 {
            self.export(std::mem::take(&mut batch)).await;
        }
    }

    async fn export(&mut self, batch: Vec<SpanRecord>) {
        let now = (Instant::now(), UNIX_EPOCH.elapsed().unwrap_or_default());
        let spans = Vec::from_iter(batch.into_iter().map(|record| span(record, now)));
        let count = spans.len() as u64;
        if count == 0 {
            return;
        }
        let scope = InstrumentationScope {
            name: "tidemark".into(),
            version: crate::VERSION.into(),
            ..Default::default()
        };
        let scope_spans = vec![ScopeSpans { scope: Some(scope), spans, ..Default::default() }];
        let resource_spans =
            vec![ResourceSpans { resource: Some(self.resource.clone()), scope_spans, ..Default::default() }];
        let exported =
            timeout(EXPORT_TIMEOUT, self.collector.export(ExportTraceServiceRequest { resource_spans }));
        let (lost, why) = match exported.await {
            Ok(Ok(response)) => {
                let partial = response.into_inner().partial_success.unwrap_or_default();
                (partial.rejected_spans.unsigned_abs().min(count), partial.error_message)
            }
            Ok(Err(status)) => (count, with_causes(status.message(), &status)),
            Err(_) => {
                self.reconnect().await;
                (count, "the collector does not respond".to_owned())
            }
        };
        self.dropped.inc_by(lost);
        if lost > 0 && self.log_at <= Instant::now() {
            self.log_at = Instant::now() + LOG_EVERY;
            tracing::warn!(
                endpoint = self.endpoint,
                why,
                "spans are dropped: check that traces.endpoint takes OTLP over gRPC"
            );
        }
    }

    /// TCP would go on retransmitting into a dead connection for a quarter of an hour.
    async fn reconnect(&mut self) {
        let (endpoint, ca) = (self.endpoint.clone(), self.ca.clone());
        let made = spawn_blocking(move || outbound::channel(&endpoint, ca.as_deref(), EXPORT_TIMEOUT).ok());
        // If the file of authorities is being replaced, the next timeout tries again.
        if let Ok(Some(channel)) = made.await {
            self.collector = TraceServiceClient::new(channel);
        }
    }
}

/// Waits for a span, and then a moment for more.
async fn gather(spans: &mut mpsc::Receiver<SpanRecord>, batch: &mut Vec<SpanRecord>) {
    let Some(first) = spans.recv().await else { return std::future::pending().await };
    batch.push(first);
    let until = Instant::now() + BATCH_DELAY;
    while let room @ 1.. = BATCH_SPANS - batch.len()
        && let Ok(1..) = timeout_at(until, spans.recv_many(batch, room)).await
    {}
}

fn resource(config: &TracesConfig, node_id: u64) -> Resource {
    let own = [
        ("service.name", "tidemark"),
        ("service.version", crate::VERSION),
        ("service.instance.id", &node_id.to_string()),
    ];
    let given = pairs(config.resource_attributes.as_deref().unwrap_or_default()).flatten();
    let all = BTreeMap::from_iter(own.into_iter().chain(given));
    let decoded = |value| Value::Text(percent_decode_str(value).decode_utf8_lossy().into_owned());
    let attributes = all.into_iter().map(|(key, value)| attribute(key, decoded(value))).collect();
    Resource { attributes, ..Default::default() }
}

/// `now` is one moment by the monotonic clock, and since 1970.
fn span(record: SpanRecord, now: (Instant, Duration)) -> Span {
    let unix_nanos = |at| now.1.saturating_sub(now.0 - at).as_nanos() as u64;
    let kind = match record.kind {
        Kind::Server => SpanKind::Server,
        Kind::Client => SpanKind::Client,
        Kind::Internal => SpanKind::Internal,
    };
    Span {
        trace_id: record.context.trace_id.get().to_be_bytes().into(),
        span_id: record.context.span_id.get().to_be_bytes().into(),
        trace_state: record.context.state().to_owned(),
        parent_span_id: record.parent_id.map(|id| id.get().to_be_bytes().into()).unwrap_or_default(),
        flags: record.context.flags.into(),
        name: record.name.to_owned(),
        kind: kind.into(),
        start_time_unix_nano: unix_nanos(record.start),
        end_time_unix_nano: unix_nanos(record.end.unwrap_or(now.0)),
        attributes: record.attributes.into_iter().map(|(key, value)| attribute(key, value)).collect(),
        status: record.has_failed.then(|| Status { code: StatusCode::Error.into(), ..Default::default() }),
        ..Default::default()
    }
}

fn attribute(key: &str, value: Value) -> KeyValue {
    let value = match value {
        Value::Text(text) => any_value::Value::StringValue(text),
        Value::Integer(integer) => any_value::Value::IntValue(integer.cast_signed()),
        Value::Number(number) => any_value::Value::DoubleValue(number),
    };
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }), ..Default::default() }
}
