//! The choices that configure relays.

/// What a relay publishes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayMode {
    /// That something is new.
    Hint,
    /// Every event, into one JetStream stream for each boundary.
    Event,
}

/// What a relay does when the stream that it has published to is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingStream {
    /// It stops: the readers of the stream must learn of the loss.
    Stop,
    /// It publishes all events again, also into a stream that was purged.
    Replay,
}
