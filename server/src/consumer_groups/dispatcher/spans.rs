//! The span of a delivery of a traced event, from sending it until the verdict is stored.

use tidemark_proto::v1;
use tidemark_state_machine::command::Verdict;
use tidemark_storage::Position;
use tokio::time::Instant;

use super::Dispatcher;
use crate::telemetry::traces::{Kind, Value};

impl Dispatcher {
    pub(super) fn start_span(&mut self, position: Position, event: &v1::Event, attempt: u32) {
        let tracer = &self.shared.write_path.telemetry().tracer;
        let start = |saved| tracer.child(&saved, "deliver", Kind::Internal, Instant::now());
        if let Some(mut span) = event.trace_context().and_then(start) {
            span.set_text("tidemark.group", &self.group.life.name);
            span.set("tidemark.attempt", Value::Integer(attempt.into()));
            self.spans.insert(position, span);
        }
    }

    pub(super) fn end_span(&mut self, position: Position, verdict: &Verdict) {
        let name = match verdict {
            Verdict::Ack => "ack",
            Verdict::Nack { .. } => "nack",
            Verdict::Park { .. } => "park",
        };
        if let Some(mut span) = self.spans.remove(&position) {
            span.set_text("tidemark.verdict", name);
            span.record().has_failed = *verdict != Verdict::Ack;
        }
    }

    pub(super) fn end_released_spans(&mut self) {
        for (_, mut span) in self.spans.extract_if(.., |position, _| !self.tracker.is_busy(*position)) {
            span.set_text("tidemark.verdict", "release");
        }
    }
}
