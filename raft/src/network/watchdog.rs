//! Ends connections that stand still, and no others (ADR 064).
//!
//! The timeout of an HTTP/2 ping cannot do that: a ping waits behind all data that was sent before it. So pings only make an idle
//! connection speak, and a [`Watchdog`] below HTTP/2 decides. It counts its own ticks and reads no clock, so a process that was
//! paused does not blame its connections.

mod accepted;
mod dialled;

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    time::{Instant, Sleep},
};

pub use self::accepted::{Caller, OfClient, OfMember};
pub(super) use self::dialled::Dialled;

/// The timeout to give the pings of a [`Watched`] connection, since they cannot do without one.
pub const PING_TIMEOUT: Duration = Duration::from_secs(24 * 3_600);

/// Decides when a connection stands still.
pub trait Watchdog: Unpin {
    /// The time between two calls of [`tick`](Self::tick).
    const TICK: Duration;

    /// Notes bytes that have arrived.
    fn read(&mut self, bytes: &[u8]);

    /// Notes bytes that the socket has accepted.
    fn wrote(&mut self, bytes: usize);

    /// Judges the connection.
    ///
    /// # Errors
    ///
    /// Why it has to end.
    fn tick(&mut self) -> Result<(), String>;
}

/// A connection whose reads and writes fail once its watchdog has given it up.
#[derive(Debug)]
pub struct Watched<S, W> {
    stream: S,
    watchdog: W,
    timer: Pin<Box<Sleep>>,
}

impl<S, W: Watchdog> Watched<S, W> {
    /// Watches `stream` from now on.
    pub fn new(stream: S, watchdog: W) -> Self {
        Self { stream, watchdog, timer: Box::pin(tokio::time::sleep(W::TICK)) }
    }

    /// Waits for the watchdog's verdict, in place of an operation that is pending.
    fn poll_verdict<T>(&mut self, context: &mut Context<'_>) -> Poll<io::Result<T>> {
        while self.timer.as_mut().poll(context).is_ready() {
            self.timer.as_mut().reset(Instant::now() + W::TICK);
            self.watchdog.tick().map_err(|why| io::Error::new(io::ErrorKind::TimedOut, why))?;
        }
        Poll::Pending
    }

    fn note_write(
        &mut self,
        written: Poll<io::Result<usize>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<usize>> {
        match written {
            Poll::Ready(written) => Poll::Ready(written.inspect(|bytes| self.watchdog.wrote(*bytes))),
            Poll::Pending => self.poll_verdict(context),
        }
    }
}

impl<S: AsyncRead + Unpin, W: Watchdog> AsyncRead for Watched<S, W> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buffer.filled().len();
        match Pin::new(&mut this.stream).poll_read(context, buffer) {
            Poll::Ready(read) => {
                Poll::Ready(read.inspect(|()| this.watchdog.read(&buffer.filled()[before..])))
            }
            Poll::Pending => this.poll_verdict(context),
        }
    }
}

impl<S: AsyncWrite + Unpin, W: Watchdog> AsyncWrite for Watched<S, W> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.note_write(written, context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, parts);
        self.note_write(written, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match Pin::new(&mut self.stream).poll_flush(context) {
            Poll::Pending => self.poll_verdict(context),
            flushed @ Poll::Ready(_) => flushed,
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests;
