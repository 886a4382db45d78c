//! `tidemark server`: runs one node in this process.

use std::{path::PathBuf, time::Duration};

use clap::{Arg, ArgMatches, Args, FromArgMatches};
use tidemark_server::{
    config::{Config, ConfigError, Effective, KEYS, Key, Sources, reference},
    node::{Node, StartError, raise_descriptor_limit, start_runtime},
    telemetry::logging,
};
#[cfg(feature = "seeded-faults")]
use tidemark_state_machine::seeded_faults::SeededFault;

use crate::{
    exit::CliError,
    output::{Form, Output},
    signals,
};

/// For tasks that are left after the node has stopped.
const LEFTOVERS_TIMEOUT: Duration = Duration::from_millis(500);

pub const NO_CLIENT_PORT: CliError = CliError::Usage(
    "listen is \"none\", which only an embedded node can have: give it an address such as 127.0.0.1:7400",
);

/// Runs one node
///
/// Without any configuration it is a single durable node on 127.0.0.1:7400 in ./tidemark-data.
///
/// Every key of the configuration file is also a flag and an environment variable; docs/reference/configuration.md describes
/// them. Stops within 10 seconds on SIGTERM and SIGINT.
#[derive(Args, Debug)]
pub struct ServerArgs {
    /// The configuration file (TOML).
    #[arg(long, env = "TIDEMARK_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// Prints the effective configuration and the source of each value, then exits.
    #[arg(long)]
    print_config: bool,
    /// Prints docs/reference/configuration.md and exits.
    #[arg(long, hide = true)]
    config_reference: bool,
    /// Stops when standard input closes, so that the server cannot outlive its parent process.
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
    /// Adds this many milliseconds (may be negative) to the node's wall clock, to test that the cluster tolerates it.
    #[cfg(feature = "seeded-faults")]
    #[arg(long, allow_negative_numbers = true, default_value_t = 0, value_name = "MS")]
    clock_offset_ms: i64,
    /// Breaks the named rule on purpose, to test that the checks detect it; may be repeated.
    #[cfg(feature = "seeded-faults")]
    #[arg(long = "fault", value_name = "NAME", value_parser = fault)]
    faults: Vec<SeededFault>,
    #[command(flatten)]
    keys: KeyFlags,
}

pub const KEYS_HEADING: &str = "Configuration";

/// One flag per configuration key, made from the table of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyFlags {
    values: Vec<(String, String)>,
}

impl KeyFlags {
    /// The configuration of a node that is started with these flags, this file and this environment.
    pub fn load(self, file: Option<PathBuf>) -> Result<Effective, ConfigError> {
        Config::load(&Sources {
            file,
            // A variable that is no Unicode cannot be one of ours.
            environment: std::env::vars_os()
                .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
                .collect(),
            flags: self.values,
        })
    }
}

impl Args for KeyFlags {
    fn augment_args(command: clap::Command) -> clap::Command {
        command.args(KEYS.iter().map(flag))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Self::augment_args(command)
    }
}

impl FromArgMatches for KeyFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let given =
            KEYS.iter().filter_map(|key| Some((key.path.to_owned(), matches.get_one(key.path).cloned()?)));
        Ok(Self { values: given.collect() })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// Leaves in the help of other commands only the settings that matter to them. They still accept all.
pub fn hide_unused_settings(root: clap::Command) -> clap::Command {
    const CLUSTER: &str = "data-dir engine id-token node-id initial-members";
    const STORE: &str = "archive-url archive-key-file archive-credentials archive-endpoint archive-virtual-hosted archive-region archive-ca";
    fn showing(command: clap::Command, lists: &[&str]) -> clap::Command {
        command.mut_args(|arg| {
            let is_shown =
                lists.iter().flat_map(|list| list.split(' ')).any(|flag| arg.get_long() == Some(flag));
            if arg.get_help_heading() == Some(KEYS_HEADING) {
                arg.hide(!is_shown).hide_short_help(false)
            } else {
                arg
            }
        })
    }
    root.mut_subcommands(|command| match command.get_name() {
        "health" => showing(command, &["listen tls-certificate"]),
        "restore" => showing(command, &[CLUSTER, STORE]),
        "archive" => command.mut_subcommands(|own| match own.get_name() {
            "promote" => showing(own, &[CLUSTER, STORE]),
            "verify" => showing(own, &["engine", STORE]),
            _ => showing(own, &[STORE]),
        }),
        _ => command,
    })
}

/// Whether only someone who tunes the node's internals would change a setting. The help leaves those to the reference.
fn is_for_tuning(key: &Key) -> bool {
    const KEYS: [&str; 7] = [
        "archive.part_bytes",
        "leases.renew_ms",
        "limits.peer_append_bytes",
        "limits.queue_bytes",
        "limits.queue_requests",
        "raft.log_cache_bytes",
        "storage.table_file_bytes",
    ];
    key.section() == "sequencer" || KEYS.contains(&key.path)
}

fn flag(key: &'static Key) -> Arg {
    let defaults = Config::default();
    let default = match (key.default_words, (key.get)(&defaults)) {
        (Some(words), _) => words.replace('`', ""),
        (None, value) => value.map_or_else(|| "unset".to_owned(), |value| value.to_string()),
    };
    let arg = Arg::new(key.path)
        .long(key.flag())
        .value_name("VALUE")
        .help(format!("{} [default: {default}]", key.description()))
        .help_heading(KEYS_HEADING)
        .hide(is_for_tuning(key))
        // `-h` shows what a first cluster needs, and `--help` also the rest.
        .hide_short_help(!matches!(key.section(), "" | "cluster"));
    if matches!((key.get)(&defaults), Some(toml::Value::Boolean(_))) {
        arg.num_args(0..=1).require_equals(true).default_missing_value("true")
    } else {
        arg
    }
}

/// Flushes the log, also after a panic.
struct LastLines;

impl Drop for LastLines {
    fn drop(&mut self) {
        logging::finish("", LEFTOVERS_TIMEOUT);
    }
}

/// Runs the command.
pub fn run(args: ServerArgs, output: Output) -> Result<(), CliError> {
    if args.config_reference {
        return output.line(reference().trim_end());
    }
    let effective = args.keys.load(args.config)?;
    if args.print_config {
        return match output.form() {
            Form::Json => output.json(&effective.to_json()),
            Form::Human => output.line(effective.to_toml().trim_end()),
        };
    }
    let config = effective.config.clone();
    config.client_address().ok_or(NO_CLIENT_PORT)?;
    logging::init(&config.log)?;
    logging::detach();
    let _last_lines = LastLines;
    for warning in effective.warnings() {
        tracing::warn!("{warning}");
    }
    raise_descriptor_limit();
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.enable_all().thread_name("tidemark");
    if config.server.runtime_threads > 0 {
        builder.worker_threads(config.server.runtime_threads);
    }
    let runtime = start_runtime(&mut builder)
        .map_err(|source| CliError::System { what: "start the threads of the server", source })?;
    #[cfg(feature = "seeded-faults")]
    args.faults.iter().for_each(|fault| fault.plant_everywhere());
    #[cfg(feature = "seeded-faults")]
    let start = Node::start_with_wrong_clock(config, args.clock_offset_ms);
    #[cfg(not(feature = "seeded-faults"))]
    let start = Node::start(config);
    let result = runtime.block_on(serve(start, args.stop_with_stdin, output));
    // The node has stopped in order, or its time was up; a task that is stuck must not keep the process.
    runtime.shutdown_timeout(LEFTOVERS_TIMEOUT);
    result
}

#[cfg(feature = "seeded-faults")]
fn fault(name: &str) -> Result<SeededFault, &'static str> {
    SeededFault::named(name).ok_or("there is no fault of this name")
}

async fn serve(
    start: impl Future<Output = Result<Node, StartError>>,
    stop_with_stdin: bool,
    output: Output,
) -> Result<(), CliError> {
    signals::ignore_hangups();
    let parent_gone = async move {
        if stop_with_stdin { signals::stdin_closed().await } else { std::future::pending().await }
    };
    tokio::pin!(parent_gone);
    let interrupted = signals::interrupted();
    tokio::pin!(interrupted);

    let node = tokio::select! {
        started = start => started.map_err(start_error)?,
        () = &mut interrupted => return Ok(()),
        () = &mut parent_gone => return Ok(()),
    };
    let address = node.client_address();
    // Standard output may be the same full pipe as the log.
    let announced = tokio::task::spawn_blocking(move || {
        output.result(
            &serde_json::json!({ "serving": address.to_string() }),
            format!("serving clients on {address}"),
        )
    });
    let fault = tokio::select! {
        Ok(Err(error)) = announced => return Err(error),
        reason = node.stopped() => Some(reason.to_string()),
        () = &mut interrupted => None,
        () = &mut parent_gone => None,
    };
    let is_removed = node.is_removed();
    let closed = node.close().await;
    match fault {
        Some(reason) if is_removed => Err(CliError::Removed(reason)),
        Some(reason) => Err(CliError::Fault(reason)),
        None => closed.map_err(CliError::Fault),
    }
}

fn start_error(error: StartError) -> CliError {
    match error {
        error if error.is_removed() => CliError::Removed(error.to_string()),
        StartError::Group(error) if error.is_disk_failure() => CliError::Fault(error.to_string()),
        error => CliError::Start(Box::new(error)),
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        args: ServerArgs,
    }

    fn values(line: &[&str]) -> Vec<(String, String)> {
        Command::try_parse_from([&["server"], line].concat()).unwrap().args.keys.values
    }

    #[test]
    fn every_key_is_a_flag() {
        for key in KEYS {
            let given = values(&[&format!("--{}=17", key.flag())]);
            assert_eq!(given, [(key.path.to_owned(), "17".to_owned())]);
        }
        assert_eq!(values(&[]), []);
    }

    #[test]
    fn a_switch_needs_no_value_and_takes_one() {
        assert_eq!(values(&["--insecure"]), [("insecure".to_owned(), "true".to_owned())]);
        assert_eq!(values(&["--insecure=false"]), [("insecure".to_owned(), "false".to_owned())]);
    }

    #[test]
    fn an_unknown_flag_is_refused() {
        assert!(Command::try_parse_from(["server", "--heartbeat-ms", "1"]).is_err());
    }
}
