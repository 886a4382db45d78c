//! Where a group or a stored position is rewound to.

use clap::Args;
use prost_types::Timestamp;
use tidemark_proto::v1::Position;

use super::{position::PositionText, time_span::parse_bound};

/// The events to deliver again.
#[derive(Args, Debug)]
#[group(required = true, multiple = false)]
pub struct RewindTarget {
    /// The events after this position.
    #[arg(long, value_name = "COMMIT/PREPARE")]
    after: Option<PositionText>,
    /// The events of this time or later: a date (midnight UTC), a time with a zone, or a duration back from now, like 2h.
    #[arg(long, value_name = "TIME", value_parser = parse_bound)]
    since: Option<u64>,
    /// All events that the boundary still has.
    #[arg(long)]
    all: bool,
}

impl RewindTarget {
    /// The value of `--since`, milliseconds since 1970.
    pub fn since_ms(&self) -> Option<u64> {
        self.since
    }

    /// `after_position` and `since` of the request.
    pub fn fields(&self) -> (Option<Position>, Option<Timestamp>) {
        let since =
            self.since.map(|ms| (std::time::UNIX_EPOCH + std::time::Duration::from_millis(ms)).into());
        (self.after.map(Position::from).or(self.all.then(Position::default)), since)
    }
}
