//! Decides which requests are traced, and queues their spans for the exporter (ADR 041).
//!
//! **Invariant**: a request that is not sampled allocates nothing here, and none ever waits for the collector.

// Without the feature there is no exporter, so nothing reads the spans.
#![cfg_attr(not(feature = "traces"), allow(dead_code))]

use std::{
    num::{NonZeroU64, NonZeroU128},
    sync::Arc,
};

use prometheus_client::metrics::counter::Counter;
use tidemark_proto::TraceContext;
use tidemark_raft::environment::Random;
use tokio::{sync::mpsc, time::Instant};

const QUEUE_SPANS: usize = 2_048;

/// Starts spans. The default starts none.
#[derive(Clone, Default)]
pub(crate) struct Tracer(Option<Arc<Recorder>>);

struct Recorder {
    queue: mpsc::Sender<SpanRecord>,
    random: Arc<dyn Random>,
    sample_ratio: f64,
    dropped: Counter,
}

/// As in OpenTelemetry.
#[derive(Clone, Copy)]
pub(crate) enum Kind {
    Server,
    Client,
    Internal,
}

/// The value of an attribute. None is ever taken from an event, a query or a key.
pub(crate) enum Value {
    Text(String),
    Integer(u64),
    Number(f64),
}

pub(crate) struct SpanRecord {
    pub(crate) name: &'static str,
    pub(crate) kind: Kind,
    pub(crate) context: TraceContext,
    pub(crate) parent_id: Option<NonZeroU64>,
    pub(crate) start: Instant,
    pub(crate) end: Option<Instant>,
    pub(crate) attributes: Vec<(&'static str, Value)>,
    pub(crate) has_failed: bool,
}

/// A span that is queued when it is dropped, and ends then unless it has an end.
pub(crate) struct Span {
    record: Option<Box<SpanRecord>>,
    recorder: Arc<Recorder>,
}

impl Tracer {
    /// The receiver gets the spans that have ended.
    pub(crate) fn new(random: Arc<dyn Random>, sample_ratio: f64) -> (Self, mpsc::Receiver<SpanRecord>) {
        let (queue, spans) = mpsc::channel(QUEUE_SPANS);
        (Self(Some(Arc::new(Recorder { queue, random, sample_ratio, dropped: Counter::default() }))), spans)
    }

    /// Counts the spans that did not reach the collector.
    pub(crate) fn dropped(&self) -> Counter {
        self.0.as_ref().map(|recorder| recorder.dropped.clone()).unwrap_or_default()
    }

    /// Starts a child of `parent`, if that is sampled.
    pub(crate) fn child(
        &self,
        parent: &TraceContext,
        name: &'static str,
        kind: Kind,
        start: Instant,
    ) -> Option<Span> {
        let recorder = self.0.as_ref().filter(|_| parent.is_sampled())?;
        let mut context = parent.clone();
        context.span_id = recorder.id();
        Some(recorder.start(name, kind, context, Some(parent.span_id), start))
    }

    /// Starts a trace, for the configured share of the calls.
    pub(crate) fn root(&self, name: &'static str, start: Instant) -> Option<Span> {
        let recorder = self.0.as_ref()?;
        if (recorder.random.next_u64() >> 11) as f64 >= recorder.sample_ratio * (1_u64 << 53) as f64 {
            return None;
        }
        let trace_id = NonZeroU128::from(recorder.id()) | (u128::from(recorder.random.next_u64()) << 64);
        Some(recorder.start(name, Kind::Server, TraceContext::new(trace_id, recorder.id()), None, start))
    }
}

impl Recorder {
    fn id(&self) -> NonZeroU64 {
        NonZeroU64::new(self.random.next_u64()).unwrap_or(NonZeroU64::MIN)
    }

    fn start(
        self: &Arc<Self>,
        name: &'static str,
        kind: Kind,
        context: TraceContext,
        parent_id: Option<NonZeroU64>,
        start: Instant,
    ) -> Span {
        let record = SpanRecord {
            name,
            kind,
            context,
            parent_id,
            start,
            end: None,
            attributes: Vec::new(),
            has_failed: false,
        };
        Span { record: Some(Box::new(record)), recorder: Arc::clone(self) }
    }
}

impl Span {
    pub(crate) fn record(&mut self) -> &mut SpanRecord {
        self.record.as_mut().expect("only the drop takes it")
    }

    pub(crate) fn set_text(&mut self, key: &'static str, text: &str) {
        self.set(key, Value::Text(text.to_owned()));
    }

    pub(crate) fn set(&mut self, key: &'static str, value: Value) {
        self.record().attributes.push((key, value));
    }
}

impl Drop for Span {
    fn drop(&mut self) {
        let Some(mut record) = self.record.take() else { return };
        record.end.get_or_insert_with(Instant::now);
        if self.recorder.queue.try_send(*record).is_err() {
            self.recorder.dropped.inc();
        }
    }
}

#[cfg(test)]
mod tests {
    use tidemark_raft::environment::SystemRandom;

    use super::*;

    #[test]
    fn the_ratio_decides_and_a_full_queue_drops_spans() {
        for (ratio, expected) in [(0.0, 0..=0), (0.1, 700..=1_300), (1.0, 10_000..=10_000)] {
            let (tracer, spans) = Tracer::new(Arc::new(SystemRandom), ratio);
            let sampled = (0..10_000).filter_map(|_| tracer.root("save", Instant::now())).count();
            assert!(expected.contains(&sampled), "{sampled} at {ratio}");
            assert_eq!(
                (spans.len(), tracer.dropped().get() as usize),
                (sampled.min(QUEUE_SPANS), sampled.saturating_sub(QUEUE_SPANS))
            );
        }
    }
}
