//! Notes when a save reaches each stage, and afterwards turns that into spans and into a line for a slow save.

use std::sync::Arc;

use parking_lot::Mutex;
use tidemark_proto::TraceContext;
use tidemark_raft::{Commit, types::NodeId};
use tokio::time::Instant;

use crate::telemetry::{
    RequestTelemetry,
    slow_requests::{Stage, periods},
    traces::{Kind, Span, Value},
};

/// How far one attempt has come in the sequencer.
#[derive(Clone, Copy, Default)]
pub(super) struct Moments {
    pub(super) queued: Option<Instant>,
    pub(super) proposed: Option<Instant>,
    pub(super) entry_saves: usize,
    pub(super) commit: Option<Commit>,
    /// With the index of its entry.
    pub(super) applied: Option<(Instant, u64)>,
}

/// The latest way that a save has taken.
enum Route {
    Unknown,
    Forwarded(Instant),
    Local { since: Instant, is_conditional: bool, attempt: Option<Arc<Mutex<Moments>>> },
}

/// Reports a save when it is dropped, so also one whose caller has gone away.
pub(crate) struct SaveTrace<'t> {
    telemetry: &'t RequestTelemetry,
    /// The leader does not look up that of a forwarded save.
    boundary: Option<&'t str>,
    arrived: Instant,
    span: Option<Span>,
    /// The parent of everything that follows, if the save is sampled.
    context: Option<Box<TraceContext>>,
    route: Mutex<Route>,
    pub(crate) result: &'static str,
}

impl<'t> SaveTrace<'t> {
    /// For a save from a client. A node that exports nothing still passes the caller's context on.
    pub(crate) fn of_client(
        telemetry: &'t RequestTelemetry,
        boundary: Option<&'t str>,
        caller: Option<Box<TraceContext>>,
        arrived: Instant,
    ) -> Self {
        let mut span = match &caller {
            Some(caller) => telemetry.tracer.child(caller, "save", Kind::Server, arrived),
            None => telemetry.tracer.root("save", arrived),
        };
        let own = span.as_mut().map(|span| Box::new(span.record().context.clone()));
        let context = own.or(caller.filter(|caller| caller.is_sampled()));
        Self {
            telemetry,
            boundary,
            arrived,
            span,
            context,
            route: Mutex::new(Route::Unknown),
            result: "cancelled",
        }
    }

    /// For a save that another member has sent with `trace`.
    pub(super) fn of_member(telemetry: &'t RequestTelemetry, trace: &[u8], arrived: Instant) -> Self {
        let (context, route) = (TraceContext::decode(trace).map(Box::new), Mutex::new(Route::Unknown));
        Self { telemetry, boundary: None, arrived, span: None, context, route, result: "forwarded" }
    }

    pub(crate) fn context(&self) -> Option<&TraceContext> {
        self.context.as_deref()
    }

    /// The save is sent to `leader`. Returns the span that lasts until the response.
    pub(super) fn forward(&self, leader: NodeId) -> Option<Span> {
        let now = Instant::now();
        *self.route.lock() = Route::Forwarded(now);
        let mut span = self.telemetry.tracer.child(self.context()?, "forward", Kind::Client, now)?;
        span.set("tidemark.leader_id", Value::Integer(leader));
        Some(span)
    }

    /// The save enters this node's write path.
    pub(super) fn enter(&self, is_conditional: bool) {
        *self.route.lock() = Route::Local { since: Instant::now(), is_conditional, attempt: None };
    }

    pub(super) fn follow(&self, moments: &Arc<Mutex<Moments>>) {
        if let Route::Local { attempt, .. } = &mut *self.route.lock() {
            *attempt = Some(Arc::clone(moments));
        }
    }

    fn stages(&self) -> ([Stage; 7], Moments) {
        let (forwarded, checked, queued, moments) = match &*self.route.lock() {
            Route::Unknown => Default::default(),
            Route::Forwarded(at) => (Some(*at), None, None, Moments::default()),
            Route::Local { since, is_conditional, attempt } => {
                let moments = attempt.as_ref().map(|moments| *moments.lock()).unwrap_or_default();
                let queued = if *is_conditional { moments.queued } else { Some(*since) };
                (None, is_conditional.then_some(*since), queued, moments)
            }
        };
        let stages = [
            ("wait", Some(self.arrived)),
            ("forward", forwarded),
            ("check", checked),
            ("queue", queued),
            ("replicate", moments.proposed),
            ("apply", moments.commit.map(|commit| commit.at)),
            ("respond", moments.applied.map(|(at, _)| at)),
        ];
        (stages, moments)
    }

    fn report_stages(&self, parent: &TraceContext, now: Instant) {
        let (stages, moments) = self.stages();
        for (name, start, end) in
            periods(&stages, now).filter(|(name, ..)| !["wait", "forward", "respond"].contains(name))
        {
            let Some(mut span) = self.telemetry.tracer.child(parent, name, Kind::Internal, start) else {
                return;
            };
            span.record().end = Some(end);
            if name == "replicate" {
                span.set("tidemark.entry_saves", Value::Integer(moments.entry_saves as u64));
                if let (Some(commit), Some((_, index))) = (moments.commit, moments.applied) {
                    span.set("tidemark.log_index", Value::Integer(index));
                    span.set("tidemark.sync_ms", Value::Number(commit.sync.as_secs_f64() * 1e3));
                }
            }
        }
    }
}

impl Drop for SaveTrace<'_> {
    fn drop(&mut self) {
        let now = Instant::now();
        if self.telemetry.slow_saves.is_slow(now - self.arrived) {
            self.telemetry.slow_saves.log(self.boundary, self.result, &self.stages().0, now);
        }
        if let Some(parent) = self.context() {
            self.report_stages(parent, now);
        }
        if let Some(span) = &mut self.span {
            span.set_text("tidemark.result", self.result);
            self.boundary.into_iter().for_each(|boundary| span.set_text("tidemark.boundary", boundary));
            // A conflict or a refusal is no failure of the server.
            span.record().has_failed = matches!(self.result, "unavailable" | "unknown");
        }
    }
}
