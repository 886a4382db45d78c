//! `tidemark consume`: prints the events of a consumer group, passes them to a command, or posts them to a URL.

mod blame;
mod cloud_event;
mod signature;
mod target;
mod webhook;

use std::{process::Stdio, sync::Arc, time::Duration};

use clap::Args;
use futures::{StreamExt, stream::FuturesUnordered};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::json;
use tidemark_client::{Client, Consumer, NotDone, SettleError, Settled, Summary, Work};
use tidemark_proto::v1::ConsumeOpen;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt},
    process::{Child, Command},
    sync::{mpsc, watch},
    time::timeout,
};

use self::{target::PostArgs, webhook::Webhook};
use crate::{
    exit::CliError,
    group::Name,
    output::{Form, Output, counted, event_lines::ndjson},
    signals::interrupted,
};

/// Events that are asked for or being acknowledged while others are printed.
const PRINTED_AHEAD: u32 = 256;

/// What was printed is acknowledged within this time after the end, or comes again.
const ACK_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a consumer that ends waits until the node has taken back what was not printed.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Bytes kept from the end of a command's standard error, to find its last line.
const TAIL_BYTES: usize = 4096;

/// How long to read standard error after a command has exited: its background processes may hold the pipe open.
const STDERR_TIMEOUT: Duration = Duration::from_secs(1);

/// At a second Ctrl-C commands are ended within this time.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

/// A shell ends with these if it cannot execute a command, or cannot find it (POSIX, Shell Command Language, 2.8.2).
const NOT_STARTED: [i32; 2] = [126, 127];

/// Consumes the events of a consumer group
///
/// Prints each event as one line of JSON and acknowledges it. An event printed just before a failure may be delivered
/// again.
///
/// With --exec, a command handles each event instead, and with --post, the receiver of a webhook. The first Ctrl-C lets
/// running commands and requests finish; the second exits at once.
#[derive(Args, Debug)]
pub struct ConsumeArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// The consumer group; create one with `tidemark group create`.
    #[arg(long, short)]
    group: String,
    /// Runs this shell command for each event, with the event as JSON on standard input. Exit code 0 acknowledges the
    /// event. After any other code the event is redelivered later; after the last attempt it is parked, with the last
    /// line of standard error as the reason. Codes 126 and 127 mean that the command cannot start: the consumer returns
    /// its events without using up their attempts and exits with code 1.
    #[arg(long, value_name = "COMMAND", group = "handler")]
    exec: Option<String>,
    /// Number of commands or requests that run concurrently. With 1, events are handled in delivery order.
    #[arg(long, default_value_t = 1, requires = "handler", value_name = "EVENTS", value_parser = clap::value_parser!(u32).range(1..=1_000))]
    concurrency: u32,
    /// Exits after this many events.
    #[arg(long, value_name = "EVENTS")]
    limit: Option<u64>,
    /// The name of this consumer in `group show`.
    #[arg(long, default_value = "tidemark consume", value_name = "NAME")]
    name: String,
    #[command(flatten)]
    webhook: PostArgs,
}

enum Handler {
    Command(String),
    Webhook(Box<Webhook>),
}

/// Why the worker stops early.
type Stop = watch::Sender<Option<CliError>>;

/// Runs the command until it is interrupted.
///
/// # Errors
/// There is no such group, the server refuses it, or cannot be reached.
pub async fn run(client: &Client, args: ConsumeArgs, output: Output) -> Result<(), CliError> {
    let limit = args.limit.unwrap_or(u64::MAX);
    let webhook = Webhook::new(args.webhook, &args.boundary)?.map(Box::new).map(Handler::Webhook);
    let Some(handler) = args.exec.map(Handler::Command).or(webhook).map(Arc::new) else {
        let credit = u32::try_from(limit).unwrap_or(u32::MAX).min(PRINTED_AHEAD);
        let group = Name::new(&args.boundary, &args.group);
        let consumer = client.consume(ConsumeOpen {
            boundary: args.boundary,
            group: args.group,
            consumer_name: args.name,
            credit,
            ..ConsumeOpen::default()
        });
        let left = limit - u64::from(credit);
        return Printer { consumer, group, left, output }.run(limit).await;
    };
    // Closed when the last handler is gone.
    let (alive, mut all_gone) = mpsc::channel::<()>(1);
    let stop = Stop::new(None);
    let (mut stopped, of_handlers) = (stop.subscribe(), stop.clone());
    let working = client
        .worker(&args.boundary, &args.group)
        .name(args.name)
        .concurrency(args.concurrency)
        .limit(limit)
        .grace(Duration::MAX)
        .stop_when(async move { _ = stopped.wait_for(Option::is_some).await })
        .run(move |work| {
            let (handler, alive, stop) = (handler.clone(), alive.clone(), of_handlers.clone());
            async move {
                let handled = match &*handler {
                    Handler::Command(command) => execute(command, work, &stop).await,
                    Handler::Webhook(webhook) => webhook.post(work, &stop).await,
                };
                drop(alive);
                handled
            }
        });
    let twice = async {
        interrupted().await;
        // Not in `stop_when`: a worker that is finishing no longer polls that, and a webhook may still be paused.
        stop.send_modify(|why| _ = why.get_or_insert(CliError::Interrupted));
        interrupted().await;
    };
    let summary = tokio::select! {
        worked = working => worked.map_err(|error| Name::new(&args.boundary, &args.group).explain(error))?,
        () = twice => {
            // The handlers were dropped with the worker, and each ends its command when its turn comes.
            let _ = timeout(KILL_TIMEOUT, all_gone.recv()).await;
            return Err(CliError::Interrupted);
        }
    };
    told(summary, output)?;
    stop.send_replace(None).map_or(Ok(()), Err)
}

fn told(summary: Summary, output: Output) -> Result<(), CliError> {
    let Summary { acked, failed, parked, given_back, unconfirmed } = summary;
    match output.form() {
        Form::Json => output.json(&json!({
            "acked": acked,
            "failed": failed,
            "parked": parked,
            "given_back": given_back,
            "unconfirmed": unconfirmed,
        })),
        Form::Human => {
            let mut text = format!("{} handled", counted(acked, "event"));
            for (number, what) in [
                (failed, "to be tried again"),
                (parked, "parked"),
                (given_back, "given back"),
                (unconfirmed, "not confirmed: they may come again"),
            ] {
                if number > 0 {
                    text.push_str(&format!(", {number} {what}"));
                }
            }
            output.line(text)
        }
    }
}

struct Printer {
    consumer: Consumer,
    group: Name,
    /// Events that may still be asked for.
    left: u64,
    output: Output,
}

impl Printer {
    async fn run(mut self, limit: u64) -> Result<(), CliError> {
        let mut settling = FuturesUnordered::new();
        let mut printed = 0;
        let mut unconfirmed = 0;
        let mut count =
            |settled: Result<Settled, SettleError>| unconfirmed += u64::from(settled != Ok(Settled::Done));
        let mut stop = std::pin::pin!(interrupted());
        let mut unprinted = None;
        let ended = loop {
            if printed == limit {
                break Ok(());
            }
            let delivery = tokio::select! {
                biased;
                () = &mut stop => break Err(CliError::Interrupted),
                Some(settled) = settling.next() => {
                    count(settled);
                    self.ask_for_more();
                    continue;
                }
                delivery = self.consumer.next() => match delivery {
                    Ok(delivery) => delivery,
                    Err(error) => break Err(self.group.explain(error)),
                },
            };
            if let Err(error) = self.output.record(ndjson(&delivery.event)) {
                unprinted = Some(delivery);
                break Err(error);
            }
            printed += 1;
            settling.push(async move { delivery.ack().await });
        };
        // Acknowledge the printed events, even after an error.
        let confirmed = timeout(ACK_TIMEOUT, async {
            while let Some(settled) = settling.next().await {
                count(settled);
            }
        });
        if confirmed.await.is_err() {
            unconfirmed += settling.len() as u64;
        }
        // Otherwise a reader that keeps closing the pipe would get events parked that it never saw.
        let released = async {
            if let Some(delivery) = unprinted {
                // After a failure the event comes again all the same.
                let _ = delivery.release().await;
            }
            self.consumer.stop().await;
        };
        let _ = timeout(RELEASE_TIMEOUT, released).await;
        match ended {
            Ok(()) if unconfirmed > 0 => Err(CliError::Unconfirmed { events: unconfirmed }),
            ended => ended,
        }
    }

    fn ask_for_more(&mut self) {
        if self.left > 0 {
            self.left -= 1;
            self.consumer.add_credit(1);
        }
    }
}

/// Runs the command for one event. If it cannot be started, the worker stops and `stop` says why.
async fn execute(command: &str, work: Work, stop: &Stop) -> Result<(), NotDone> {
    let stop = |why: String| {
        let source = std::io::Error::other(format!("{why}; correct the command and consume again"));
        stop.send_replace(Some(CliError::System { what: "start the command of --exec", source }));
        NotDone::stop_worker()
    };
    let mut line = ndjson(&work.event);
    line.push('\n');
    let mut child = Command::new("sh")
        .args(["-c", command])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        // Ctrl-C on a terminal goes to a whole process group: the command is to finish.
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(|error| stop(format!("sh: {error}")))?;
    let mut group = ProcessGroup::of(&child);
    let (stdin, stderr) = (child.stdin.take(), child.stderr.take());
    let mut tail = Vec::new();
    let status = {
        let mut exited = std::pin::pin!(async {
            let given = async {
                if let Some(mut stdin) = stdin {
                    // A command need not read what it is given.
                    let _ = stdin.write_all(line.as_bytes()).await;
                }
            };
            tokio::join!(given, child.wait()).1
        });
        let mut copied = std::pin::pin!(async {
            if let Some(stderr) = stderr {
                copy_stderr(stderr, &mut tail).await;
            }
        });
        tokio::select! {
            status = &mut exited => {
                let _ = timeout(STDERR_TIMEOUT, copied).await;
                status?
            }
            () = &mut copied => exited.await?,
        }
    };
    group.leave_alone();
    if status.success() {
        return Ok(());
    }
    let said = last_line(&tail);
    let why = if said.is_empty() { format!("the command ended with {status}") } else { said };
    match status.code() {
        Some(code) if NOT_STARTED.contains(&code) => Err(stop(format!("{why} (exit code {code})"))),
        _ => Err(NotDone::retry(why)),
    }
}

/// The processes that a shell started. Dropping this value kills them and the shell.
struct ProcessGroup(Option<Pid>);

impl ProcessGroup {
    fn of(leader: &Child) -> Self {
        Self(leader.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)))
    }

    /// The shell has ended: what it left running is meant to run on, and its id may be another's soon.
    fn leave_alone(&mut self) {
        self.0 = None;
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        if let Some(leader) = self.0 {
            // Fails if all of it has ended by itself.
            let _ = kill_process_group(leader, Signal::TERM);
        }
    }
}

/// Forwards a command's standard error and keeps its end.
async fn copy_stderr(mut from: impl AsyncRead + Unpin, tail: &mut Vec<u8>) {
    let mut buffer = [0; TAIL_BYTES];
    let mut own = tokio::io::stderr();
    while let Ok(read @ 1..) = from.read(&mut buffer).await {
        // A closed standard error does not affect the event.
        let _ = own.write_all(&buffer[..read]).await;
        tail.extend_from_slice(&buffer[..read]);
        tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
    }
}

fn last_line(said: &[u8]) -> String {
    let said = String::from_utf8_lossy(said);
    said.lines().rev().map(str::trim).find(|line| !line.is_empty()).unwrap_or_default().to_owned()
}

#[cfg(test)]
mod tests {
    use tidemark_proto::v1::Event;

    use super::*;

    async fn handle(command: String, work: Work) -> Result<(), NotDone> {
        execute(&command, work, &Stop::new(None)).await
    }

    fn work() -> Work {
        Work { event: Event { data: (&b"{\"a\":1}"[..]).into(), ..Event::default() }, attempt: 1 }
    }

    #[tokio::test]
    async fn a_command_gets_the_event_and_its_exit_code_decides() {
        assert_eq!(handle("grep -q '\"data\":{\"a\":1}'".to_owned(), work()).await, Ok(()));
        let failing = "echo first >&2; echo ' the disk is full ' >&2; echo >&2; exit 3";
        assert_eq!(handle(failing.to_owned(), work()).await, Err(NotDone::retry("the disk is full")));
        let silent = handle("exit 3".to_owned(), work()).await;
        assert_eq!(silent, Err(NotDone::retry("the command ended with exit status: 3")));
    }

    #[tokio::test]
    async fn a_command_that_is_not_waited_for_ends_with_everything_it_started() {
        let directory = tempfile::tempdir().unwrap();
        let fifo = directory.path().join("fifo");
        // The shell's child opens the pipe for writing, so the reader sees end of file when that child exits.
        let command = format!("mkfifo {0}; sleep 600 > {0}; true", fifo.display());
        let handling = tokio::spawn(handle(command, work()));
        let reading = async {
            while !fifo.exists() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            let mut pipe = tokio::fs::File::open(&fifo).await.unwrap();
            // Opened, so the child runs.
            handling.abort();
            pipe.read_to_end(&mut Vec::new()).await.unwrap()
        };
        assert_eq!(timeout(Duration::from_secs(60), reading).await.unwrap(), 0);
    }

    #[tokio::test]
    async fn a_command_need_not_read_its_event_and_may_say_a_lot() {
        let large = Event { data: vec![b'x'; 1 << 20].into(), ..Event::default() };
        assert_eq!(handle("true".to_owned(), Work { event: large, attempt: 1 }).await, Ok(()));
        let loud = "head -c 100000 /dev/zero | tr '\\0' x >&2; echo >&2; echo done >&2; exit 1";
        assert_eq!(handle(loud.to_owned(), work()).await, Err(NotDone::retry("done")));
    }
}
