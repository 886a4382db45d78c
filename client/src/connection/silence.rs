//! Decides when a silent connection is given up. `docs/reference/clients.md` has the rules.

use std::cell::Cell;
use std::future::pending;
use std::io::{self, ErrorKind, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use crate::connection::HANDSHAKE_TIMEOUT;
use crate::options::Options;

/// A larger request is an upload: on a slow link it may hold pings up, and outlast the timeout of an attempt.
pub(crate) const UPLOAD_BYTES_MIN: usize = 64 << 10;

/// When a ping is unanswered for this long, another node is asked who leads.
const SUSPICION: Duration = Duration::from_millis(200);

/// A leader that has been replaced is probably gone, so its probe gets less time than a handshake.
const REPLACED_PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The ways to learn about a node beside its silent connection.
pub(crate) trait Inquiry: Send + Sync + 'static {
    /// Whether the node has led, and another node names a later leader. It waits a while for an election.
    fn is_replaced(&self) -> BoxFuture<'_, bool>;

    /// Whether the node says, over a new connection, that an upload is arriving on the silent one.
    fn is_uploading(&self, timeout: Duration) -> BoxFuture<'_, bool>;
}

/// A socket that fails once it has been silent for too long. The connection on it must send the pings.
pub(crate) struct Watched<S> {
    socket: S,
    pulse: Arc<Pulse>,
    _watch: AbortOnDropHandle<()>,
}

struct Pulse {
    heard_at: Mutex<Instant>,
    is_given_up: AtomicBool,
    /// The task that reads and writes the socket.
    driver: AtomicWaker,
}

impl<S: Unpin> Watched<S> {
    pub(crate) fn new(socket: S, options: &Options, inquiry: Box<dyn Inquiry>) -> Self {
        let pulse = Arc::new(Pulse {
            heard_at: Mutex::new(Instant::now()),
            is_given_up: AtomicBool::new(false),
            driver: AtomicWaker::new(),
        });
        let watching = watch(pulse.clone(), options.keep_alive_interval, options.keep_alive_timeout, inquiry);
        Self { socket, pulse, _watch: AbortOnDropHandle::new(tokio::spawn(watching)) }
    }

    /// Polls the socket, or fails if it would wait although it was given up.
    fn poll<T>(
        &mut self,
        context: &mut Context<'_>,
        poll: impl FnOnce(Pin<&mut S>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let polled = poll(Pin::new(&mut self.socket), context);
        if polled.is_pending() {
            self.pulse.driver.register(context.waker());
            if self.pulse.is_given_up.load(Ordering::Acquire) {
                return Poll::Ready(Err(io::Error::new(ErrorKind::TimedOut, "the node responds to no ping")));
            }
        }
        polled
    }
}

async fn watch(pulse: Arc<Pulse>, interval: Duration, timeout: Duration, inquiry: Box<dyn Inquiry>) {
    loop {
        let heard_at = *pulse.heard_at.lock();
        let is_silent = || *pulse.heard_at.lock() == heard_at;
        // Each wait begins when the one before has ended, so a process that has stood still gets time to read.
        sleep(interval.saturating_sub(heard_at.elapsed())).await;
        if !is_silent() {
            continue;
        }
        sleep(SUSPICION.min(timeout)).await;
        if !is_silent() {
            continue;
        }
        let replaced = async {
            if !inquiry.is_replaced().await {
                pending::<()>().await;
            }
        };
        let heard = async {
            while is_silent() {
                sleep(SUSPICION).await;
            }
        };
        let probe_timeout = tokio::select! {
            () = heard => continue,
            () = replaced => REPLACED_PROBE_TIMEOUT,
            () = sleep(timeout.saturating_sub(SUSPICION)) => HANDSHAKE_TIMEOUT,
        };
        if is_silent() && inquiry.is_uploading(probe_timeout).await {
            *pulse.heard_at.lock() = Instant::now();
        } else if is_silent() {
            pulse.is_given_up.store(true, Ordering::Release);
            return pulse.driver.wake();
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Watched<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = self.poll(context, |socket, context| socket.poll_read(context, buffer));
        if polled.is_ready() {
            *self.pulse.heard_at.lock() = Instant::now();
        }
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Watched<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll(context, |socket, context| socket.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll(context, |socket, context| socket.poll_write_vectored(context, parts))
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(context, S::poll_flush)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(context, S::poll_shutdown)
    }
}

tokio::task_local! {
    /// When the future within [`unless_stalled`] last took a part of a response. tonic hides the body that it reads.
    static ARRIVED_AT: Cell<Option<Instant>>;
}

/// Notes that a part of a response has arrived. The body of each response calls it.
pub(crate) fn note_arrival() {
    // Nobody asks outside `unless_stalled`.
    let _ = ARRIVED_AT.try_with(|arrived_at| arrived_at.set(Some(Instant::now())));
}

/// As [`timeout_at`], but each part of the response that arrives grants `patience` anew.
pub(crate) async fn unless_stalled<T>(
    mut deadline: Instant,
    patience: Duration,
    response: impl Future<Output = T>,
) -> Result<T, Elapsed> {
    let mut response = pin!(response);
    let waiting = async {
        loop {
            let result = timeout_at(deadline, &mut response).await;
            match ARRIVED_AT.with(Cell::take) {
                Some(arrived_at) if result.is_err() => deadline = arrived_at + patience,
                Some(_) | None => return result,
            }
        }
    };
    ARRIVED_AT.scope(Cell::new(None), waiting).await
}
