//! Processes whose clocks differ from that of their machine.

use std::{
    fs, io,
    path::{Path, PathBuf},
    process::Stdio,
};

use tokio::process::Command;

/// What lets a process see another time of day.
const SOURCE: &str = include_str!("clock.c");

/// A library that is preloaded into processes whose clocks are to differ.
pub(crate) struct OtherClock {
    library: PathBuf,
}

impl OtherClock {
    /// Compiles the library in `directory`, or says why it cannot.
    pub(crate) async fn compile(directory: &Path) -> io::Result<Self> {
        let (source, library) = (directory.join("clock.c"), directory.join("clock.so"));
        fs::write(&source, SOURCE)?;
        let mut compiler = Command::new("cc");
        compiler.args(["-shared", "-fPIC", "-O2", "-o"]).args([&library, &source]).stdin(Stdio::null());
        let status = compiler.status().await?;
        if status.success() { Ok(Self { library }) } else { Err(io::Error::other(format!("cc: {status}"))) }
    }

    /// The environment variables that shift a process's clock by the given offset.
    pub(crate) fn variables(&self, ahead_ms: i64) -> [(String, String); 2] {
        let library = self.library.display().to_string();
        [("LD_PRELOAD".to_owned(), library), ("CLOCK_AHEAD_MS".to_owned(), ahead_ms.to_string())]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_process_sees_its_own_time_of_day() {
        let directory = tempfile::tempdir().expect("a directory");
        let clock = OtherClock::compile(directory.path()).await.expect("there is a C compiler");
        for ahead_ms in [-86_400_500, 86_400_500] {
            let mut date = Command::new("date");
            date.args(["+%s%3N"]).envs(clock.variables(ahead_ms));
            let said = date.output().await.expect("it runs").stdout;
            let said: i64 = String::from_utf8_lossy(&said).trim().parse().expect("milliseconds");
            let off_ms = said - crate::processes::schedules::now_ms() - ahead_ms;
            assert!((-60_000..=0).contains(&off_ms), "{off_ms} ms off");
        }
    }
}
