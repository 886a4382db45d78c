//! Runs command lines and servers in a temporary directory.

use std::{path::Path, process::Stdio};

use tempfile::TempDir;
use tokio::process::{Child, Command};

use super::{own_address, wait_until};

/// Its commands find `tidemark`, which listens on and calls `$HOST:$PORT`. On Linux the port is 7400.
pub struct Shell {
    pub dir: TempDir,
    pub host: String,
    pub port: u16,
}

impl Shell {
    pub fn new() -> Self {
        let address = own_address();
        Self { dir: TempDir::new().expect("a directory"), host: address.host, port: address.port }
    }

    pub fn command(&self, line: &str) -> Command {
        let programs = Path::new(env!("CARGO_BIN_EXE_tidemark")).with_file_name("");
        let mut command = Command::new("sh");
        command.args(["-ec", &format!("umask 022; PATH=$0:$PATH:/usr/sbin; {line}")]).arg(programs);
        command.env("HOST", &self.host).env("PORT", self.port.to_string());
        command.env("TIDEMARK_URL", format!("{}:{}", self.host, self.port));
        command.current_dir(&self.dir).stdin(Stdio::null()).kill_on_drop(true);
        command
    }

    /// Whether it succeeds, and all that it prints.
    pub async fn run(&self, line: &str) -> (bool, String) {
        let output = self.command(line).output().await.expect("it runs");
        (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into())
    }

    pub async fn ok(&self, line: &str) -> String {
        let (succeeds, printed) = self.run(line).await;
        assert!(succeeds, "{line}: {printed}");
        printed
    }

    pub async fn prints(&self, line: &str, part: &str) {
        let printed = self.ok(line).await;
        assert!(printed.contains(part), "{line}: {printed}");
    }

    pub async fn with_server() -> (Self, Child) {
        let shell = Self::new();
        let server = shell.server("--engine sqlite --data-dir data");
        shell.logs("serving clients").await;
        (shell, server)
    }

    pub async fn fails(&self, line: &str, why: &str) {
        let (succeeds, printed) = self.run(line).await;
        assert!(!succeeds && printed.contains(why), "{line}: {printed}");
    }

    /// It logs to the file `log`, and is killed when the result is dropped.
    pub fn server(&self, flags: &str) -> Child {
        self.command(&format!("exec tidemark server --listen $HOST:$PORT {flags} >>log 2>&1"))
            .spawn()
            .expect("it starts")
    }

    pub fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.dir.path().join(file)).unwrap_or_default()
    }

    pub async fn logs(&self, text: &str) {
        wait_until(&format!("the log says {text:?}"), async || self.read("log").contains(text)).await;
    }
}
