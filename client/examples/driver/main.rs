//! Lets the conformance suite drive the Rust client: commands come as lines of JSON on standard input, and answers go to standard
//! output. `clients/conformance/README.md` has the protocol.

mod commands;
mod request;
mod shown;
mod warnings;

use std::{
    collections::HashMap,
    io::{BufRead, Write},
    process::ExitCode,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use tidemark_client::{Client, Subscription, UnknownOutcome};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

use self::request::Command;

/// A mistake that a client could make. The suite must notice each.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum Fault {
    RepeatsEvent,
    OmitsEvent,
    NewKey,
    UnknownIsUnavailable,
}

/// An `ok` or an `error` of the protocol.
type Answer = Result<Value, Value>;

/// Rust closes a client by dropping it, and with it everything that uses it.
#[derive(Clone)]
struct Connection {
    client: Client,
    closed: CancellationToken,
}

#[derive(Clone)]
struct Subscribed {
    subscription: Arc<tokio::sync::Mutex<Subscription>>,
    closed: CancellationToken,
}

/// Everything by the id of the command that has made it.
#[derive(Default)]
struct Driver {
    fault: Option<Fault>,
    connections: Mutex<HashMap<u64, Connection>>,
    subscriptions: Mutex<HashMap<u64, Subscribed>>,
    unknown: Mutex<HashMap<u64, UnknownOutcome>>,
    stops: Mutex<HashMap<u64, CancellationToken>>,
    cancellations: Mutex<HashMap<u64, CancellationToken>>,
    replies: Mutex<HashMap<u64, oneshot::Sender<Value>>>,
    last_call: AtomicU64,
}

/// A call of a user's function. If it is dropped without its reply, it was cancelled.
struct Call(Option<u64>);

impl Drop for Call {
    fn drop(&mut self) {
        self.0.inspect(|call| say(&json!({ "cancelled": call })));
    }
}

impl Driver {
    fn take(self: &Arc<Self>, line: Value) {
        if let Some(call) = line["reply"].as_u64() {
            self.replies.lock().remove(&call).map(|waiting| waiting.send(line));
            return;
        }
        let (id, driver) = (line["id"].as_u64().unwrap_or_default(), Arc::clone(self));
        // Before the next line is read, which may end this command.
        let [cancelled, stopped] =
            [&self.cancellations, &self.stops].map(|all| all.lock().entry(id).or_default().clone());
        tokio::spawn(async move {
            let answer = match Command::deserialize(&line) {
                Ok(command) => cancelled.run_until_cancelled(driver.run(id, command, stopped)).await,
                Err(error) => Some(Err(shown::failure("unsupported", &error))),
            };
            driver.cancellations.lock().remove(&id);
            driver.stops.lock().remove(&id);
            say(
                &match answer.unwrap_or_else(|| Err(shown::failure("cancelled", &"the command was given up")))
                {
                    Ok(ok) => json!({"id": id, "ok": ok}),
                    Err(error) => json!({"id": id, "error": error}),
                },
            );
        });
    }

    /// Asks the suite what a function of the user does.
    async fn call(&self, of: u64, mut question: Value) -> Value {
        let (id, (sender, reply)) = (self.last_call.fetch_add(1, Ordering::Relaxed) + 1, oneshot::channel());
        self.replies.lock().insert(id, sender);
        (question["call"], question["of"]) = (id.into(), of.into());
        say(&question);
        let mut call = Call(Some(id));
        let reply = reply.await.unwrap_or_default();
        call.0.take();
        reply
    }
}

fn say(line: &Value) {
    // A suite that has gone also closes standard input.
    let _ = std::io::stdout().lock().write_all(format!("{line}\n").as_bytes());
}

#[expect(clippy::print_stderr, reason = "standard error goes into the report")]
fn main() -> ExitCode {
    match serve() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

fn serve() -> Result<(), Box<dyn std::error::Error>> {
    let fault = match &Vec::from_iter(std::env::args().skip(1))[..] {
        [] => None,
        [flag, name] if flag == "--fault" => Some(Fault::deserialize(json!(name))?),
        _ => return Err("usage: driver [--fault NAME]".into()),
    };
    warnings::record();
    let (runtime, driver) =
        (tokio::runtime::Runtime::new()?, Arc::new(Driver { fault, ..Driver::default() }));
    say(&json!({"ready": {"client": concat!("rust ", env!("CARGO_PKG_VERSION")), "protocol": 1}}));
    let read = std::io::stdin().lock().lines().try_for_each(|line| {
        let _entered = runtime.enter();
        driver.take(serde_json::from_str(&line?)?);
        Ok(())
    });
    // A deciding function may still wait for its reply.
    runtime.shutdown_background();
    read
}
