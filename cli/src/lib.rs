//! The `tidemark` command: one file or folder per subcommand.
//!
//! Commands reach a cluster through the public client, so an application can do all that they do. `server` runs a node;
//! `restore`, `verify` and `doctor` work on files. The commands share `arguments`, `output`, `exit`, `signals` and
//! `api`.

mod access;
mod api;
mod append;
mod archive;
mod arguments;
mod backup;
pub mod bench;
mod boundary;
mod cert;
mod cluster;
mod completions;
mod connections;
#[cfg(feature = "console")]
mod console;
mod consume;
mod context;
mod count;
mod debug;
mod demo;
mod doctor;
mod each_node;
mod erasure;
mod event_type;
mod exit;
mod explain;
mod group;
mod health;
mod index;
mod lease;
mod output;
mod pages;
mod put;
mod read;
mod restore;
mod retention;
mod schedule;
mod server;
mod signals;
mod subscribe;
mod subscription;
mod tracking;
mod transfer;
mod verify;

#[cfg(fuzzing)]
pub use append::fuzzing;
#[doc(hidden)]
pub use transfer::in_memory::ImportContent;

use std::{ffi::OsString, process::ExitCode};

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};

use self::{
    access::Connection,
    arguments::{command_line, invocation::Invocation, overview, version},
    exit::{CliError, EXIT_CODES},
    output::{Form, Output},
};

/// A preview goes on without a cluster after this time.
const PREVIEW_TIMEOUT_SECONDS: u64 = 3;

/// A replicated event store: append events on the condition that what you read is still current.
#[derive(Parser, Debug)]
#[command(name = "tidemark", version, after_help = EXIT_CODES)]
struct Cli {
    /// Prints JSON.
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    Server(Box<server::ServerArgs>),
    Boundary {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: boundary::BoundaryCommand,
    },
    Put {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: put::PutArgs,
    },
    Append {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: append::AppendArgs,
    },
    Read {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: read::ReadArgs,
    },
    Count {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: count::CountArgs,
    },
    Subscribe {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: subscribe::SubscribeArgs,
    },
    Explain {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: explain::ExplainArgs,
    },
    Index {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: index::IndexCommand,
    },
    Type {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: event_type::TypeCommand,
    },
    Schedule {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: schedule::ScheduleCommand,
    },
    Lease {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: lease::LeaseCommand,
    },
    Subscription {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: subscription::SubscriptionCommand,
    },
    Group {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: group::GroupCommand,
    },
    Consume {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: consume::ConsumeArgs,
    },
    Context {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: context::ContextArgs,
    },
    Tracking {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: tracking::TrackingArgs,
    },
    Erase {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: erasure::EraseArgs,
    },
    Erasure {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: erasure::ErasureCommand,
    },
    Cluster {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: cluster::ClusterCommand,
    },
    Connections {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: connections::ConnectionsArgs,
    },
    Debug {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: debug::DebugCommand,
    },
    #[cfg(feature = "console")]
    Console {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: console::ConsoleArgs,
    },
    Archive {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: archive::ArchiveCommand,
    },
    Backup {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: backup::BackupArgs,
    },
    #[command(flatten)]
    Access(access::Command),
    Cert(cert::CertArgs),
    Export {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: transfer::export::ExportArgs,
    },
    Import {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: transfer::import::ImportArgs,
    },
    #[cfg(feature = "orisun")]
    ImportOrisun {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: transfer::orisun::ImportOrisunArgs,
    },
    Verify(verify::VerifyArgs),
    Restore(Box<restore::RestoreArgs>),
    Doctor(doctor::DoctorArgs),
    Health(health::HealthArgs),
    Bench {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: bench::BenchArgs,
    },
    Demo(demo::DemoArgs),
    Completions(completions::CompletionsArgs),
}

/// Parses the command line, runs the command, and gives the exit code.
pub fn main() -> ExitCode {
    main_with_commit("unknown")
}

/// As [`main`], with the commit that `--version` names.
pub fn main_with_commit(commit: &str) -> ExitCode {
    let root = root().version(version::describe(commit));
    // Usage errors end here with exit code 2.
    let (cli, invocation) = parse(root, std::env::args_os().collect()).unwrap_or_else(|error| error.exit());
    invocation.warnings().iter().for_each(output::warn);
    let output = Output::new(if cli.json { Form::Json } else { Form::Human });
    match run(cli.command, &invocation, output) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => error.with_command(invocation.boundary()).report(),
    }
}

fn root() -> clap::Command {
    let mut root = command_line::describe_boundaries(server::hide_unused_settings(Cli::command()));
    root.build();
    overview::by_topic(root)
}

fn parse(mut root: clap::Command, words: Vec<OsString>) -> Result<(Cli, Invocation), clap::Error> {
    let words = command_line::with_declared_boundary(&root, words);
    let matches =
        root.try_get_matches_from_mut(&words).map_err(|error| command_line::suggest(&root, &words, error))?;
    let mut cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut root))?;
    let invocation = Invocation::new(&root, &matches);
    if let Command::Bench { args, .. } = &mut cli.command
        && invocation.benches_running_cluster()
    {
        args.nodes = 0;
    }
    Ok((cli, invocation))
}

fn run(command: Command, invocation: &Invocation, output: Output) -> Result<(), CliError> {
    match command {
        // The server sizes its own runtimes.
        Command::Server(args) => server::run(*args, output),
        Command::Completions(args) => completions::run(&args),
        Command::Cert(args) => cert::run(&args, output),
        Command::Verify(args) => verify::run(&args, output),
        Command::Doctor(args) => doctor::run(&args, output),
        other => {
            let runtime = tokio::runtime::Runtime::new()
                .map_err(|source| CliError::System { what: "start threads", source })?;
            let result = runtime
                .block_on(ask(other, invocation.reads_locally(), output))
                .map_err(|error| runtime.block_on(boundary::with_nearest_name(error, invocation)));
            // A read of standard input cannot be interrupted and must not hold up the end.
            runtime.shutdown_background();
            result
        }
    }
}

async fn ask(command: Command, is_local: bool, output: Output) -> Result<(), CliError> {
    match command {
        Command::Boundary { connection, command } => {
            boundary::run(&connection.client().await?, command, output).await
        }
        Command::Put { connection, args } => put::run(&connection.client().await?, args, output).await,
        Command::Append { mut connection, args } => {
            if args.is_preview() {
                connection.timeout =
                    Some(connection.timeout.unwrap_or(u64::MAX).min(PREVIEW_TIMEOUT_SECONDS));
            }
            append::run(connection.client().await, args, output).await
        }
        Command::Read { connection, args } => {
            read::run(&connection.client_to_read(is_local).await?, args, output).await
        }
        Command::Count { connection, args } => {
            count::run(&connection.client_to_read(is_local).await?, args, output).await
        }
        Command::Subscribe { connection, args } => {
            subscribe::run(&connection.client_to_read(is_local).await?, args, output).await
        }
        Command::Explain { connection, args } => {
            explain::run(&connection.client_to_read(is_local).await?, args, output).await
        }
        Command::Index { connection, command } => {
            index::run(&connection.client().await?, command, output).await
        }
        Command::Type { connection, command } => {
            event_type::run(&connection.client_to_read(is_local).await?, command, output).await
        }
        Command::Schedule { connection, command } => {
            schedule::run(&connection.client().await?, command, output).await
        }
        Command::Lease { connection, command } => {
            lease::run(&connection.client().await?, &command, output).await
        }
        Command::Subscription { connection, command } => {
            subscription::run(&connection.client().await?, command, output).await
        }
        Command::Group { connection, command } => {
            group::run(&connection.client().await?, command, output).await
        }
        Command::Consume { connection, args } => {
            consume::run(&connection.client().await?, args, output).await
        }
        Command::Context { connection, args } => {
            context::run(&connection.client().await?, args, output).await
        }
        Command::Tracking { connection, args } => {
            tracking::run(&connection.client().await?, args, output).await
        }
        Command::Erase { connection, args } => erasure::erase(&connection, args, output).await,
        Command::Erasure { connection, command } => {
            erasure::list(&connection.client().await?, command, output).await
        }
        // Works on a stopped node, so it does not connect.
        Command::Cluster { command: cluster::ClusterCommand::ForceNew(args), .. } => {
            cluster::force_new::run(args, output).await
        }
        Command::Cluster { connection, command } => {
            cluster::run(&connection.client().await?, command, output).await
        }
        #[cfg(feature = "console")]
        Command::Console { connection, args } => console::run(&connection, &args, output).await,
        Command::Connections { connection, args } => {
            connections::run(&connection.client().await?, &args, output).await
        }
        Command::Debug { connection, command } => {
            debug::run(&connection.client().await?, command, output).await
        }
        Command::Archive { connection, command } => archive::run(&connection, command, output).await,
        Command::Backup { connection, args } => backup::run(&connection, args, output).await,
        Command::Export { connection, args } => {
            transfer::export::run(&connection.client_of_these().await?, args, output).await
        }
        Command::Import { connection, args } => {
            transfer::import::run(&connection.client().await?, args, output).await
        }
        #[cfg(feature = "orisun")]
        Command::ImportOrisun { connection, args } => {
            transfer::orisun::run(&connection.client().await?, args, output).await
        }
        Command::Restore(args) => restore::run(*args, output).await,
        Command::Bench { connection, args } => bench::run(&connection, args, output).await,
        Command::Access(command) => access::run(command, output).await,
        Command::Health(args) => health::run(args, output).await,
        Command::Demo(args) => demo::run(args, output).await,
        Command::Server(_)
        | Command::Completions(_)
        | Command::Cert(_)
        | Command::Verify(_)
        | Command::Doctor(_) => unreachable!("handled by the caller"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parsed(line: &str) -> Result<String, String> {
        let words = std::iter::once("tidemark").chain(line.split(' ')).map(OsString::from).collect();
        parse(root(), words).map(|(cli, _)| format!("{cli:?}")).map_err(|error| error.to_string())
    }

    #[test]
    fn the_boundary_is_the_first_argument_or_has_its_flag() {
        for (typed, meant) in [
            ("read orders --limit 3", "read -b orders --limit 3"),
            ("--json read --query a=1 --descending read", "--json read --query a=1 --descending -b read"),
            ("append file -b orders", "append -b orders file"),
            ("put orders T a=1", "put -b orders T a=1"),
            ("group --url a:1 show orders g", "group --url a:1 show -b orders g"),
            ("subscription list orders", "subscription list -b orders"),
            ("boundary show -b orders", "boundary show orders"),
            ("boundary drop --confirm orders --boundary=orders", "boundary delete orders --confirm orders"),
            ("index delete orders i", "index drop -b orders i"),
            ("group drop orders g", "group delete -b orders g"),
        ] {
            assert_eq!(parsed(typed).expect(typed), parsed(meant).expect(meant));
        }
        assert!(parsed("append events.ndjson").unwrap_err().contains("--boundary"));
        assert!(parsed("restore file").is_ok_and(|restore| restore.contains("boundary: None")));
    }

    #[test]
    fn words_of_other_tools_lead_to_the_right_command() {
        for (typed, meant) in [
            ("ls", "'boundary list'"),
            ("get orders", "'read'"),
            ("pub orders", "'put', 'append'"),
            ("pub orders {}", "Usage: tidemark put "),
            ("boundary rm orders", "--confirm"),
            ("tail", "'subscribe'"),
            ("group ls", "'list'"),
            ("schedule rm", "'cancel'"),
        ] {
            let refused = parsed(typed).unwrap_err();
            assert!(refused.contains(meant), "{refused}");
        }
    }

    #[test]
    fn the_help_of_a_server_leaves_out_settings_for_tuning_and_still_accepts_them() {
        let help = parsed("server --help").unwrap_err();
        for key in ["sequencer.flush_timeout_ms", "limits.queue_requests", "leases.renew_ms"] {
            let flag = format!("--{}", key.replace(['.', '_'], "-"));
            assert!(!help.contains(&flag), "{flag}");
            assert!(parsed(&format!("server {flag} 5")).unwrap().contains(key));
        }
    }

    #[test]
    fn the_help_for_an_outage_is_short_and_hidden_settings_are_accepted() {
        let flag = "--leases-duration-ms";
        assert!(parsed("server --help").unwrap_err().contains(flag));
        for command in ["restore --archive", "archive promote", "archive verify", "archive status", "health"]
        {
            let needed = if command == "health" { "--tls-certificate" } else { "--archive-key-file" };
            for asked in ["-h", "--help"] {
                let help = parsed(&format!("{command} {asked}")).unwrap_err();
                assert!(help.contains(needed) && !help.contains(flag), "{help}");
            }
            assert!(parsed(&format!("{command} {flag} 5")).unwrap().contains("leases.duration_ms"));
        }
    }

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_command_is_parsed_with_its_arguments() {
        // Reading the values out, not only checking the definition, finds arguments of two types with one name.
        for line in [
            "server --listen 127.0.0.1:0 --print-config",
            "boundary create flights --idempotency-retention 12h --timeout 3",
            "boundary list",
            "boundary show flights",
            "boundary delete flights --confirm flights --wait 0",
            "boundary retry flights",
            "append --boundary flights - --batch 10 --rate 5 --key feed",
            "read --boundary flights --from 1/2 --limit 3 --descending --format table",
            "read --boundary flights --query a=1 --latest",
            "read --boundary flights --query a=1 --context",
            "read --boundary flights --query a=1 --from 1/2 --follow --limit 5",
            "subscribe --boundary flights --query a=1 --after 1/2 --name n --resume --limit 5",
            "subscribe --boundary flights --all --until-caught-up",
            "subscription list --boundary flights",
            "group create --boundary flights g --query a=1 --all --ack-timeout 1m --max-attempts 3 --ordered-by b",
            "group create --boundary flights g --after 1/2 --shortest-backoff 2s --longest-backoff 1h --max-in-flight 5",
            "group list --boundary flights",
            "group show --boundary flights g",
            "group delete --boundary flights g",
            "group parked --boundary flights g --from 1/2 --limit 5",
            "group replay --boundary flights g",
            "group replay --boundary flights g 1/2",
            "group purge --boundary flights g --from 1/2 --to 3/4",
            "group purge --boundary flights g --all",
            "consume --boundary flights --group g --limit 5 --name n --json",
            "consume --boundary flights --group g --exec cat --concurrency 4",
            "append --boundary flights - --expect none:a=1",
            "explain --boundary flights a=1",
            "index create --boundary flights by_a --field a:numeric --field b --where c=1 --wait",
            "index list --boundary flights --all",
            "index get --boundary flights by_a",
            "index drop --boundary flights by_a",
            "schedule list --boundary flights --limit 5",
            "schedule cancel --boundary flights 1/2",
            "schedule move --boundary flights 1/2 --in 5m",
            "schedule move --boundary flights 1/2 --at 2026-12-24T18:00:00Z",
            "lease list --json",
            "context --boundary flights 00",
            "tracking --boundary flights feed",
            "cluster status --timeout 3",
            "cluster verify --patience 3",
            "cluster add 127.0.0.1:7501 --learner",
            "cluster promote 4 --wait 3",
            "cluster remove 4 --json",
            "cluster replace 2 4 --wait 3",
            "cluster transfer",
            "cluster transfer 3",
            "cluster force-new --data-dir node3 --engine sqlite --yes",
            "backup --to b --local --url a:1 --json",
            "cert --dir d --days 30 db1,10.0.0.1 db2 --json",
            "export --boundary flights --to f.gz --local --json",
            "export --boundary flights",
            "import f.gz --as g",
            "import - --url a:1 --timeout 3",
            "restore b --boundary flights --as g --url a:1",
            "verify b --json",
            "doctor d --json",
            "health --config c --listen a:1 --timeout 3",
            "backup --to-dir d --keep 3 --metrics-file m",
            "restore b --node-id 1 --initial-members 1=127.0.0.1:1 --data-dir d",
            "bench --engine sqlite --nodes 3 --clients 4 --batch 1 --seconds 2 --json",
            "demo --engine sqlite --flights f --rate 100 --keep",
            "completions bash",
            "user create a --role r,s --grant READ:a --identity oidc:a --password --token-file t --ca c",
            "user change a --remove-role r --remove-grant READ:a --remove-identity oidc:a --disable --profile p",
            "role change r --grant OBSERVE --claim c --remove-claim d",
            "token create a --expires never --grant READ:a",
            "token revoke 2f1a --client-certificate c --client-key k",
            "access enforce --yes",
            "access audit use",
            "audit --since 24h --follow",
            "profile add p --url a:1,b:2 --ca c --use",
            "login a",
            "boundary quota a --events-per-second 0 --stored-bytes 5GiB",
            "cert --client anna",
        ] {
            let words = std::iter::once("tidemark").chain(line.split(' '));
            assert!(Cli::try_parse_from(words).is_ok(), "{line}");
        }
    }

    #[test]
    fn json_and_addresses_are_taken_after_subcommands() {
        let line = ["tidemark", "cluster", "status", "--url", "a:1,b:2", "--json"];
        let cli = Cli::try_parse_from(line).unwrap();
        assert!(cli.json);
        let Command::Cluster { connection, .. } = cli.command else { panic!("cluster status") };
        assert_eq!(connection.url, ["a:1", "b:2"]);
    }
}
