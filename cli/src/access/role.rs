//! `tidemark role`: creates, changes, shows and deletes roles.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidemark_client::Client;
use tidemark_proto::v1::{AccessRole, Grant};

use super::{edit, grant, not_found};
use crate::{
    exit::CliError,
    output::{Form, Output, Table, or_dash},
};

/// Manages roles: grants that users share. `admin` and `anonymous` are built in.
#[derive(Subcommand, Debug)]
pub enum RoleCommand {
    /// Creates a role.
    Create {
        /// Letters, digits and _ . @ -.
        name: String,
        #[command(flatten)]
        added: RoleParts,
    },
    /// Lists all roles.
    List,
    /// Shows one role.
    Show {
        /// Its name.
        name: String,
    },
    /// Gives a role something or takes it away. The grants of `anonymous` are for callers without credentials.
    Change {
        /// Its name.
        name: String,
        #[command(flatten)]
        added: RoleParts,
        /// Takes permissions away, written as for --grant.
        #[arg(long, value_name = "GRANT", value_parser = grant::parse)]
        remove_grant: Vec<Grant>,
        /// Takes a claim away.
        #[arg(long, value_name = "VALUE")]
        remove_claim: Vec<String>,
    },
    /// Deletes a role that no user has.
    #[command(visible_alias = "drop")]
    Delete {
        /// Its name.
        name: String,
    },
}

#[derive(Args, Debug)]
pub struct RoleParts {
    /// What the role is for.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    #[arg(long, help = grant::HELP, value_name = "RIGHTS[:BOUNDARY[:NAMES]]", value_parser = grant::parse)]
    grant: Vec<Grant>,
    /// JWTs that have this value in their claim of roles get the role.
    #[arg(long, value_name = "VALUE")]
    claim: Vec<String>,
}

/// Runs the command.
pub async fn run(client: &Client, command: RoleCommand, output: Output) -> Result<(), CliError> {
    let existing = async |name: &str| client.role(name).await?.ok_or_else(|| not_found("role", name));
    let role = match command {
        RoleCommand::List => return list(&client.list_roles().await?, output),
        RoleCommand::Show { name } => existing(&name).await?,
        RoleCommand::Create { name, added } => {
            client.put_role(changed(AccessRole { name, ..AccessRole::default() }, added, &[], &[])?).await?
        }
        RoleCommand::Change { name, added, remove_grant, remove_claim } => {
            client.put_role(changed(existing(&name).await?, added, &remove_grant, &remove_claim)?).await?
        }
        RoleCommand::Delete { name } => {
            client.delete_role(&name).await?;
            return output.result(&json!({"deleted": name}), format!("role {name} is deleted"));
        }
    };
    if output.form() == Form::Json { output.json(&as_json(&role)) } else { list(&[role], output) }
}

fn changed(
    mut role: AccessRole,
    added: RoleParts,
    grants: &[Grant],
    claims: &[String],
) -> Result<AccessRole, CliError> {
    edit(&mut role.claims, added.claim, claims, String::clone)?;
    grant::edit(&mut role.grants, &added.grant, grants)?;
    Ok(AccessRole { description: added.description.unwrap_or(role.description), ..role })
}

fn list(roles: &[AccessRole], output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        return output.json(&roles.iter().map(as_json).collect::<Vec<_>>());
    }
    let mut table = Table::new(["role", "grants", "claims", "description"]);
    for role in roles {
        let (grants, claims) = (grant::show_all(&role.grants).join(" "), role.claims.join(" "));
        table.row([role.name.clone(), or_dash(grants), or_dash(claims), role.description.clone()]);
    }
    table.print(&output)
}

fn as_json(role: &AccessRole) -> Value {
    json!({"name": role.name, "description": role.description, "grants": grant::show_all(&role.grants), "claims": role.claims})
}
