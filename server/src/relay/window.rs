//! Decides how many messages of a relay may wait for their acknowledgements (ADR 067).

use std::time::Duration;

use async_nats::jetstream::stream::Info;
use tidemark_state_machine::seeded;
use tokio::time::Instant;

use super::requests::is_clustered;

/// The most messages that wait for their acknowledgements.
pub(super) const IN_FLIGHT: usize = 256;

/// A relay of the cluster that had the stream before has stopped within this time, and what it had sent has arrived.
pub(super) const TAKE_OVER_LASTS: Duration = Duration::from_secs(3);

/// Messages go alone until one is stored: after one that is refused, the next might have the number that fits.
pub(super) struct Window {
    size: usize,
    may_chain: bool,
    /// Without chaining, messages also go alone for as long as another history's relay may come between them.
    alone_until: Option<Instant>,
}

impl Window {
    /// For a stream that has just been opened. Another history's relay may publish to it until `contested_until`.
    pub(super) fn new(info: &Info, contested_until: Option<Instant>) -> Self {
        let may_chain = !is_clustered(info) || seeded!(RelayChainsInCluster);
        let alone_until = contested_until.filter(|_| !may_chain);
        Self { size: 1, may_chain, alone_until }
    }

    pub(super) fn size(&self) -> usize {
        self.size
    }

    /// Whether a message may name the id of the previous one. In a cluster of NATS none does: each replica checks that id against
    /// its memory, which lacks it after a catch-up.
    pub(super) fn may_chain(&self) -> bool {
        self.may_chain
    }

    /// The stream has stored a message where it belongs.
    pub(super) fn note_stored(&mut self) {
        if self.alone_until.is_none_or(|until| until <= Instant::now()) {
            self.size = IN_FLIGHT;
        }
    }
}
