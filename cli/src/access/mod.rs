//! How the command reaches a cluster and as whom, and the commands about users, roles, tokens and the audit.

mod audit;
mod connection;
mod grant;
pub mod local;
mod mode;
pub mod profile;
pub mod quota;
mod role;
mod session;
mod token;
mod user;

use clap::Subcommand;

pub use self::connection::{Connection, HEADING as CONNECTION_HEADING};
use crate::{exit::CliError, output::Output};

/// The commands of `docs/operations/security.md`.
#[derive(Subcommand, Debug)]
pub enum Command {
    Access {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: mode::AccessCommand,
    },
    User {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: user::UserCommand,
    },
    Role {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: role::RoleCommand,
    },
    Token {
        #[command(flatten)]
        connection: Connection,
        #[command(subcommand)]
        command: token::TokenCommand,
    },
    Audit {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        args: audit::AuditArgs,
    },
    #[command(subcommand)]
    Profile(profile::ProfileCommand),
    /// Logs in with a password, and keeps the session of 12 hours in the profile.
    Login {
        /// The name of the user. The password is asked for, or read from standard input.
        user: String,
        #[command(flatten)]
        connection: Connection,
    },
    /// Shows the current user and their permissions.
    Whoami {
        #[command(flatten)]
        connection: Connection,
    },
}

/// Runs the command.
pub async fn run(command: Command, output: Output) -> Result<(), CliError> {
    match command {
        Command::Access { connection, command } => {
            mode::run(&connection.client().await?, command, output).await
        }
        Command::User { connection, command } => {
            user::run(&connection.client().await?, command, output).await
        }
        Command::Role { connection, command } => {
            role::run(&connection.client().await?, command, output).await
        }
        Command::Token { connection, command } => {
            token::run(&connection.client().await?, command, output).await
        }
        Command::Audit { connection, args } => audit::run(&connection.client().await?, args, output).await,
        Command::Profile(command) => profile::run(command, output),
        Command::Login { user, connection } => session::log_in(&connection, user, output).await,
        Command::Whoami { connection } => session::whoami(&connection.client().await?, output).await,
    }
}

/// Takes `removed` out of `list`, and adds what it lacks of `added`. Something that is not there is a slip: the caller would
/// believe that a right is gone.
fn edit<T: PartialEq>(
    list: &mut Vec<T>,
    added: Vec<T>,
    removed: &[T],
    show: impl Fn(&T) -> String,
) -> Result<(), CliError> {
    if let Some(missing) = removed.iter().find(|item| !list.contains(item)) {
        let present = crate::output::or_dash(list.iter().map(&show).collect::<Vec<_>>().join(" "));
        return Err(CliError::Refused(format!(
            "nothing was changed: {} is not among {present}",
            show(missing)
        )));
    }
    list.retain(|item| !removed.contains(item));
    for item in added {
        if !list.contains(&item) {
            list.push(item);
        }
    }
    Ok(())
}

fn not_found(kind: &str, name: &str) -> CliError {
    CliError::Refused(format!("there is no {kind} {name:?}: `tidemark {kind} list` shows all"))
}
