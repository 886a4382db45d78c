//! Asks JetStream about a stream in a way that a cluster of NATS answers truthfully and soon (ADR 067).
//!
//! A request to a stream whose leader has just died gets no response at all. While a stream has no leader, any of its servers describes
//! its own copy.

use std::time::Duration;

use async_nats::jetstream::stream::{Info, Stream};
use futures::{StreamExt, stream::FuturesUnordered};
use tokio::time::interval;

use super::{Stop, events::EventRelay};

/// A request for a stream's state is repeated after this long …
pub(super) const ASK_EVERY: Duration = Duration::from_secs(1);

/// … and one for a message, whose response may be large.
pub(super) const FETCH_EVERY: Duration = Duration::from_secs(5);

/// Makes a request again and again until one ends. The earlier ones stay open, because they may only be waiting behind other data.
pub(super) async fn persist<F: Future>(every: Duration, request: impl Fn() -> F) -> F::Output {
    let mut open = FuturesUnordered::new();
    let mut repeats = interval(every);
    loop {
        tokio::select! {
            Some(response) = open.next() => return response,
            _ = repeats.tick() => open.push(request()),
        }
    }
}

/// Whether the stream lives in a cluster of NATS, where it has replicas or may get some at any time.
pub(super) fn is_clustered(info: &Info) -> bool {
    info.config.num_replicas > 1 || info.cluster.as_ref().is_some_and(|cluster| cluster.name.is_some())
}

/// The name of the server that leads the stream.
pub(super) fn leader_of(info: &Info) -> Option<&str> {
    info.cluster.as_ref()?.leader.as_deref()
}

impl EventRelay {
    /// The stream as its leader describes it now.
    pub(super) async fn info(&self, stream: &Stream) -> Result<Info, Stop> {
        let info =
            persist(ASK_EVERY, || stream.get_info()).await.map_err(|error| self.failed("look at", error))?;
        self.check_is_led(&info)?;
        Ok(info)
    }

    pub(super) fn check_is_led(&self, info: &Info) -> Result<(), Stop> {
        if is_clustered(info) && leader_of(info).is_none() {
            let advice = "it has no leader; check that a majority of its NATS servers run";
            return Err(self.failed("look at", advice));
        }
        Ok(())
    }
}
