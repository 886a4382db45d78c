//! The process that drives one client, and the lines that it exchanges with the suite.

use std::{
    collections::{BTreeMap, HashMap},
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::future::try_join_all;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
    sync::mpsc::UnboundedSender,
    task::JoinHandle,
    time::timeout,
};

use super::{Error, Problem, say, unusable, values::shown};

const RUST: &str = "rust";
const PROTOCOL: u64 = 1;
const READY_TIMEOUT: Duration = Duration::from_secs(10);
const END_TIMEOUT: Duration = Duration::from_secs(5);

/// Who gets what the driver says about each command that it has not answered yet.
type Routes = Arc<Mutex<HashMap<u64, UnboundedSender<Value>>>>;

pub(super) struct Driver {
    pub(super) language: String,
    child: Child,
    input: tokio::sync::Mutex<ChildStdin>,
    routes: Routes,
    last_id: AtomicU64,
    /// Gives the first line that breaks the protocol.
    reader: JoinHandle<Option<Problem>>,
}

impl Driver {
    /// Starts the drivers of these `languages`, or of all. `fault` is for that of Rust.
    pub(super) async fn start_all(
        repository: &Path,
        languages: &[String],
        fault: Option<&str>,
    ) -> Result<Vec<Self>, Error> {
        let folders = fs::read_dir(repository.join("clients")).into_iter().flatten().flatten();
        let mut programs: BTreeMap<_, _> = folders
            .map(|folder| (folder.file_name().display().to_string(), folder.path().join("driver")))
            .collect();
        programs.retain(|_, program| program.is_file());
        programs.insert(RUST.to_owned(), repository.join("client/driver"));
        if let Some(unknown) = languages.iter().find(|language| !programs.contains_key(*language)) {
            return Err(unusable(
                format!("--language {unknown}"),
                format!("there are only {:?}", programs.keys()),
            ));
        }
        programs.retain(|language, _| languages.is_empty() || languages.contains(language));
        try_join_all(programs.into_iter().map(|(language, program)| {
            let fault = fault.filter(|_| language == RUST);
            Self::start(language, program, fault)
        }))
        .await
    }

    async fn start(language: String, program: PathBuf, fault: Option<&str>) -> Result<Self, Error> {
        let mut command = Command::new(&program);
        command
            .args(fault.into_iter().flat_map(|name| ["--fault", name]))
            .stdin(Stdio::piped())
            .stdout(Stdio::piped());
        let mut child =
            command.kill_on_drop(true).spawn().map_err(|error| unusable(program.display(), error))?;
        let (input, output) = child.stdin.take().zip(child.stdout.take()).expect("both are pipes");
        let mut lines = BufReader::new(output).lines();
        let first = timeout(READY_TIMEOUT, lines.next_line())
            .await
            .ok()
            .and_then(Result::ok)
            .flatten()
            .unwrap_or_default();
        let ready = serde_json::from_str::<Value>(&first).unwrap_or_default();
        if ready["ready"]["protocol"] != PROTOCOL {
            let why = format!(
                "said {first:?} instead of being ready for protocol {PROTOCOL}; `make clients` builds the drivers"
            );
            return Err(unusable(program.display(), why));
        }
        say(&format!("driver: {}", ready["ready"]["client"].as_str().unwrap_or(&language)));
        let routes = Routes::default();
        let reader = tokio::spawn(route(lines, Arc::clone(&routes)));
        Ok(Self { language, child, input: input.into(), routes, last_id: AtomicU64::new(0), reader })
    }

    /// Sends a command and gives its id. Its calls and its answer go to `inbox`.
    pub(super) async fn command(
        &self,
        mut command: Value,
        inbox: &UnboundedSender<Value>,
    ) -> Result<u64, Problem> {
        let id = self.last_id.fetch_add(1, Ordering::Relaxed) + 1;
        command["id"] = id.into();
        self.routes.lock().insert(id, inbox.clone());
        self.send(&command).await.map(|()| id)
    }

    pub(super) async fn send(&self, line: &Value) -> Result<(), Problem> {
        let written = self.input.lock().await.write_all(format!("{line}\n").as_bytes()).await;
        written.map_err(|error| format!("the driver takes no input: {error}"))
    }

    /// Closes its input, and says what it has done wrong beside its answers.
    pub(super) async fn end(mut self) -> Vec<Problem> {
        drop(self.input);
        let ended = match timeout(END_TIMEOUT, self.child.wait()).await {
            Ok(Ok(status)) if status.success() => None,
            Ok(Ok(status)) => Some(format!("the driver ended with {status}")),
            Ok(Err(_)) | Err(_) => Some(format!("the driver did not end within {END_TIMEOUT:?}")),
        };
        let broken = timeout(END_TIMEOUT, self.reader).await.ok().and_then(Result::ok).flatten();
        ended.into_iter().chain(broken).map(|problem| format!("{}: {problem}", self.language)).collect()
    }
}

async fn route(mut lines: Lines<BufReader<ChildStdout>>, routes: Routes) -> Option<Problem> {
    let (mut calls, mut broken) = (HashMap::new(), None);
    while let Ok(Some(text)) = lines.next_line().await {
        let line = serde_json::from_str(&text).unwrap_or(Value::String(text));
        let [id, call, of, cancelled] = ["id", "call", "of", "cancelled"].map(|name| line[name].as_u64());
        let inbox = match (id, call.zip(of), cancelled) {
            (Some(id), ..) => routes.lock().remove(&id),
            (_, Some((call, of)), _) => {
                routes.lock().get(&of).cloned().inspect(|inbox| drop(calls.insert(call, inbox.clone())))
            }
            (.., Some(call)) => calls.remove(&call),
            _ => None,
        };
        match inbox {
            // Its scenario may have ended.
            Some(inbox) => drop(inbox.send(line)),
            None => drop(broken.get_or_insert_with(|| {
                format!("the driver said {}, which belongs to no open command", shown(&line))
            })),
        }
    }
    broken
}
