//! Runs an external program and returns its output.

use std::{path::Path, process::Stdio};

use tokio::process::Command;

use crate::processes::Error;

/// Runs a program and gives what it printed.
pub(crate) async fn run(program: &Path, arguments: &[String]) -> Result<String, Error> {
    let command = || format!("{} {}", program.display(), arguments.join(" "));
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).kill_on_drop(true).output().await;
    let output = output.map_err(|error| Error::Command { command: command(), said: error.to_string() })?;
    if output.status.success() {
        return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
    }
    let said = String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; ");
    Err(Error::Command { command: command(), said })
}
