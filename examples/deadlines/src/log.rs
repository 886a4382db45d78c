//! The recorded flights: one event per line of a compressed file.

use std::{
    fs::File,
    io::{self, BufRead, BufReader},
    path::{Path, PathBuf},
};

use flate2::read::MultiGzDecoder;
use serde::Deserialize;
use serde_json::Value;
use tidemark_client::EventToSave;

/// An event as it was recorded.
#[derive(Clone, Debug, Deserialize)]
pub struct Recorded {
    /// Its label.
    pub event_id: String,
    /// What happened.
    pub event_type: String,
    data: Value,
    metadata: Value,
}

/// Why the file cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum LogError {
    /// The file itself.
    #[error("cannot read {}: {source}", path.display())]
    File {
        /// Which.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A line is not a valid event.
    #[error("line {number} is not a valid event: {source}")]
    Line {
        /// Which, from 1.
        number: usize,
        /// The cause.
        #[source]
        source: serde_json::Error,
    },
}

impl Recorded {
    /// The flight that it is about.
    pub fn flight(&self) -> &str {
        self.data["flightId"].as_str().unwrap_or_default()
    }

    pub(crate) fn to_event(&self) -> Result<EventToSave, serde_json::Error> {
        let event = EventToSave::json(self.event_type.as_str(), &self.data)?;
        Ok(event.event_id(self.event_id.as_str()).metadata(serde_json::to_vec(&self.metadata)?))
    }
}

/// The first events of the file, at most `count`.
pub fn read_log(path: &Path, count: usize) -> Result<Vec<Recorded>, LogError> {
    let failed = |source| LogError::File { path: path.to_owned(), source };
    let lines = BufReader::new(MultiGzDecoder::new(File::open(path).map_err(failed)?)).lines();
    let read = |(index, line): (usize, io::Result<String>)| {
        serde_json::from_str(&line.map_err(failed)?)
            .map_err(|source| LogError::Line { number: index + 1, source })
    };
    lines.take(count).enumerate().map(read).collect()
}
