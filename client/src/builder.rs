//! Makes a client with settings that [`Options`] does not have.

use std::sync::Arc;
use std::time::Duration;

use tidemark_proto::{ClusterIdentity, TraceContext};
use tokio::time::{Instant, sleep, timeout_at};

use crate::client::Client;
use crate::error::Error;
use crate::options::Options;
use crate::spans::ContextSource;
use crate::topology::Refreshed;

/// The pause between two attempts to find a node while connecting.
const CONNECT_PAUSE: Duration = Duration::from_millis(100);

/// Makes a [`Client`] from [`Options`] and further settings.
#[derive(Debug, Clone)]
#[must_use = "it connects nothing by itself"]
pub struct ClientBuilder {
    options: Options,
    trace_context: Option<ContextSource>,
    outlasts_timeout: bool,
}

impl ClientBuilder {
    /// A client with these options.
    pub fn new(options: Options) -> Self {
        Self { options, trace_context: None, outlasts_timeout: false }
    }

    /// A client with [`Options::from_environment`].
    ///
    /// # Errors
    /// A variable is not valid.
    pub fn from_environment() -> Result<Self, Error> {
        Options::from_environment().map(Self::new)
    }

    /// The options so far.
    pub fn get_options(&self) -> &Options {
        &self.options
    }

    /// Replaces the options. The cluster's identity stays, unless `options` name another one.
    pub fn options(self, options: Options) -> Self {
        let cluster_identity = options.cluster_identity.or(self.options.cluster_identity);
        Self { options: Options { cluster_identity, ..options }, ..self }
    }

    /// Sets [`Options::cluster_identity`].
    pub fn cluster_identity(mut self, identity: ClusterIdentity) -> Self {
        self.options.cluster_identity = Some(identity);
        self
    }

    /// Each save belongs to the span that `current` returns, unless its request has a `traceparent`. With the feature
    /// `opentelemetry` this is not needed: the client then continues the current span of `tracing`.
    pub fn trace_context(self, current: impl Fn() -> Option<TraceContext> + Send + Sync + 'static) -> Self {
        Self { trace_context: Some(ContextSource(Arc::new(current))), ..self }
    }

    /// For the command line, whose default timeout is nobody's deadline: a large request or response that still moves may
    /// outlast [`Options::request_timeout`].
    #[doc(hidden)]
    pub fn transfers_outlast_timeout(self, outlasts_timeout: bool) -> Self {
        Self { outlasts_timeout, ..self }
    }

    /// As [`Client::connect`].
    ///
    /// # Errors
    /// Also [`ApiError::OtherCluster`](crate::ApiError::OtherCluster) if all addresses lead to another cluster than the given one.
    pub async fn connect(self) -> Result<Client, Error> {
        let deadline = Instant::now() + self.options.request_timeout;
        let client = self.connect_lazy()?;
        let mut last = None;
        let reached = timeout_at(deadline, async {
            loop {
                match client.topology().refresh().await {
                    Refreshed::Unreachable(error) => last = Some(error),
                    Refreshed::OtherCluster(error) => return Err(error),
                    Refreshed::NoLeader | Refreshed::Leader => return Ok(()),
                }
                sleep(CONNECT_PAUSE).await;
            }
        });
        reached.await.map_err(|_elapsed| Error::Unavailable { last })??;
        Ok(client)
    }

    /// As [`Client::connect_lazy`].
    ///
    /// # Errors
    /// Bad options.
    pub fn connect_lazy(self) -> Result<Client, Error> {
        Client::new(self.options, self.trace_context, self.outlasts_timeout)
    }
}
