//! `tidemark type`: the event types of a boundary, and their schemas.

mod list;
mod schemas;
mod stored;

use clap::Subcommand;
use tidemark_client::Client;

pub use self::schemas::{mode_parser, set_mode};
use crate::{exit::CliError, output::Output};

/// Shows the event types of a boundary, and manages their schemas.
#[derive(Subcommand, Debug)]
pub enum TypeCommand {
    /// Lists the event types of a boundary, with their fields
    ///
    /// The first call to a node reads the whole boundary. Later calls read only new events.
    List(list::Source),
    /// Shows the fields of one event type, and how many events have each JSON type.
    #[command(visible_alias = "get")]
    Show {
        #[command(flatten)]
        source: list::Source,
        /// The event type.
        name: String,
    },
    /// Prints schemas that all stored events fit, as a file for `type declare`. It reads the whole boundary.
    Infer(stored::InferArgs),
    /// Adds schemas to those that their types accept, unless equal ones are there
    ///
    /// The file has a JSON Schema (2020-12, draft-07 or OpenAPI), or a list of them, for each event type:
    ///
    /// {"Spent": {"type": "object", "properties": {"amount": {"type": "number"}}, "required": ["amount"]}}
    ///
    /// `tidemark boundary change --schemas` sets what they do. The audit log keeps a schema for good.
    Declare(schemas::DeclareArgs),
    /// Prints the declared schemas with their numbers.
    Schemas(schemas::ListArgs),
    /// Stops accepting a schema. Conditions may still use its names.
    Retire(schemas::RetireArgs),
    /// Takes a mistaken declaration back, with its names and renames, and prints it as a file for `type declare`.
    Withdraw(schemas::Numbered),
    /// Validates the stored events, and lists the names that no schema has. It reads the whole boundary
    ///
    /// It exits with 1 if an event fits no schema of its type, or if a strict boundary has such a name.
    Check(stored::CheckArgs),
}

/// Runs the command.
pub async fn run(client: &Client, command: TypeCommand, output: Output) -> Result<(), CliError> {
    match command {
        TypeCommand::List(source) => list::run(client, &source, None, output).await,
        TypeCommand::Show { source, name } => list::run(client, &source, Some(&name), output).await,
        TypeCommand::Infer(args) => stored::infer(client, args, output).await,
        TypeCommand::Declare(args) => schemas::declare(client, args, output).await,
        TypeCommand::Schemas(args) => schemas::list(client, args, output).await,
        TypeCommand::Retire(args) => schemas::retire(client, args, output).await,
        TypeCommand::Withdraw(args) => schemas::withdraw(client, args, output).await,
        TypeCommand::Check(args) => stored::check(client, args, output).await,
    }
}
