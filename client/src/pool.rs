//! The connections to one node: one, and more while the node or a proxy allows no further stream on it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use http_body_util::BodyExt;
use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tokio_rustls::rustls::ClientConfig;
use tokio_util::task::AbortOnDropHandle;
use tonic::Code;
use tonic::body::Body;
use tonic::codegen::http::HeaderValue;

use crate::connection::Connection;

#[derive(Default)]
pub(crate) struct Pool(Mutex<State>);

#[derive(Default)]
struct State {
    open: Vec<Arc<Pooled>>,
    /// All calls wait for one attempt. It is a task of its own, because each of them may have less time than it takes.
    opening: Option<Opening>,
}

type Opening = Shared<BoxFuture<'static, Result<Arc<Pooled>, ApiError>>>;

pub(crate) struct Pooled {
    pub(crate) connection: Connection,
    /// The node has not said which cluster it belongs to, because it refused this header `authorization`.
    pub(crate) unchecked_with: Mutex<Option<Option<HeaderValue>>>,
    tls: Option<Arc<ClientConfig>>,
    streams: AtomicUsize,
}

/// The right to one stream of a connection.
pub(crate) struct Slot(pub(crate) Arc<Pooled>);

impl Pool {
    /// A slot of a connection that was made with `tls`. Connections with other settings close with their last stream.
    pub(crate) async fn slot<F>(
        &self,
        tls: impl Fn() -> Option<Arc<ClientConfig>>,
        open: impl Fn(Option<Arc<ClientConfig>>) -> F,
    ) -> Result<Slot, ApiError>
    where
        F: Future<Output = Result<Pooled, ApiError>> + Send + 'static,
    {
        loop {
            let tls = tls();
            let opening = {
                let mut state = self.0.lock();
                if let Some(slot) = state.slot(tls.as_ref()) {
                    return Ok(slot);
                }
                let start = || {
                    let task = AbortOnDropHandle::new(tokio::spawn(open(tls)));
                    let ended =
                        |error| ApiError::Transport { code: Code::Unavailable, message: format!("{error}") };
                    task.map(move |opened| opened.map_err(ended)?.map(Arc::new)).boxed().shared()
                };
                state.opening.get_or_insert_with(start).clone()
            };
            let opened = opening.await?;
            // The call gets the error of a connection that has ended at once. Opening the next might never end.
            if opened.connection.is_closed() {
                return Ok(Slot::of(&opened));
            }
        }
    }
}

impl State {
    fn slot(&mut self, tls: Option<&Arc<ClientConfig>>) -> Option<Slot> {
        if let Some(opened) = self.opening.clone().and_then(FutureExt::now_or_never) {
            self.opening = None;
            self.open.extend(opened);
        }
        self.open.retain(|open| {
            !open.connection.is_closed() && open.tls.as_ref().map(Arc::as_ptr) == tls.map(Arc::as_ptr)
        });
        let (index, streams, streams_max) = self
            .open
            .iter()
            .enumerate()
            .map(|(index, open)| (index, open.streams.load(Ordering::Relaxed), open.connection.streams_max()))
            .find(|(_, streams, streams_max)| streams < streams_max)?;
        // Spare connections close with their last stream. Near the limit they would be opened again and again.
        if streams < streams_max / 2 {
            self.open.truncate(index + 1);
        }
        Some(Slot::of(&self.open[index]))
    }
}

impl Pooled {
    pub(crate) fn new(connection: Connection, tls: Option<Arc<ClientConfig>>) -> Self {
        Self { connection, unchecked_with: Mutex::default(), tls, streams: AtomicUsize::new(0) }
    }
}

impl Slot {
    fn of(pooled: &Arc<Pooled>) -> Self {
        pooled.streams.fetch_add(1, Ordering::Relaxed);
        Self(Arc::clone(pooled))
    }

    /// Keeps the slot until `body` is dropped.
    pub(crate) fn hold_for(self, body: Body) -> Body {
        Body::new(body.map_frame(move |frame| {
            let _held = &self;
            frame
        }))
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.0.streams.fetch_sub(1, Ordering::Relaxed);
    }
}
