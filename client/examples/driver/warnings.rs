//! Keeps the warnings of the client, and passes them on to standard error.

use std::io::{self, Write};

use parking_lot::Mutex;
use tracing_subscriber::{filter::Targets, prelude::*};

static LINES: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// Gets one warning at a time.
struct Recorder;

impl Write for Recorder {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        LINES.lock().push(String::from_utf8_lossy(line).into_owned());
        io::stderr().write_all(line).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(crate) fn record() {
    let lines = tracing_subscriber::fmt::layer().with_ansi(false).with_writer(|| Recorder);
    tracing_subscriber::registry()
        .with(lines)
        .with(Targets::new().with_target("tidemark_client", tracing::Level::WARN))
        .init();
}

pub(crate) fn count(containing: &str) -> usize {
    LINES.lock().iter().filter(|line| line.contains(containing)).count()
}
