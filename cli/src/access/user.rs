//! `tidemark user`: creates, changes, shows and deletes users.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use tidemark_client::Client;
use tidemark_proto::v1::{Grant, Right, SetPasswordRequest, User};

use super::{edit, grant, not_found, session};
use crate::{
    exit::CliError,
    output::{Form, Output, Table, note, or_dash},
};

/// Manages user accounts, for people and services.
#[derive(Subcommand, Debug)]
pub enum UserCommand {
    /// Creates a user. It calls with a password, a token (`tidemark token create`) or an identity.
    Create {
        /// Letters, digits and _ . @ -.
        name: String,
        #[command(flatten)]
        added: Added,
        /// Asks for a password, or reads it from standard input.
        #[arg(long)]
        password: bool,
    },
    /// Lists all users.
    List,
    /// Shows one user.
    Show {
        /// Its name.
        name: String,
    },
    /// Gives a user something or takes it away. Open streams that lose their permission end within a second.
    Change {
        /// Its name.
        name: String,
        #[command(flatten)]
        added: Added,
        #[command(flatten)]
        removed: Removed,
    },
    /// Deletes a user with its tokens and its password.
    #[command(visible_alias = "drop")]
    Delete {
        /// Its name.
        name: String,
    },
    /// Sets a password, and revokes the user's sessions. Without the permission ADMIN it asks for the old one first.
    Password {
        /// The user [default: the caller].
        name: Option<String>,
    },
}

#[derive(Args, Debug)]
pub struct Added {
    /// What the user is for.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// A role; `admin` may do everything.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    role: Vec<String>,
    #[arg(long, help = grant::HELP, value_name = "RIGHTS[:BOUNDARY[:NAMES]]", value_parser = grant::parse)]
    grant: Vec<Grant>,
    /// What stands for the user: certificate:NAME, a name in a client certificate, or oidc:SUBJECT, the subject of JWTs.
    #[arg(long)]
    identity: Vec<String>,
}

#[derive(Args, Debug, Default)]
pub struct Removed {
    /// Takes a role away.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    remove_role: Vec<String>,
    /// Takes permissions away, written as for --grant.
    #[arg(long, value_name = "GRANT", value_parser = grant::parse)]
    remove_grant: Vec<Grant>,
    /// Takes an identity away.
    #[arg(long, value_name = "IDENTITY")]
    remove_identity: Vec<String>,
    /// Makes all credentials of the user invalid, until --enable.
    #[arg(long, conflicts_with = "enable")]
    disable: bool,
    /// Undoes --disable.
    #[arg(long)]
    enable: bool,
}

/// Runs the command.
pub async fn run(client: &Client, command: UserCommand, output: Output) -> Result<(), CliError> {
    let existing = async |name: &str| client.user(name).await?.ok_or_else(|| not_found("user", name));
    let user = match command {
        UserCommand::List => return list(&client.list_users().await?, output),
        UserCommand::Show { name } => existing(&name).await?,
        UserCommand::Create { name, added, password } => {
            // Before anybody types a password in vain.
            client.user(&name).await?;
            let password = password.then(|| session::new_password(&name)).transpose()?;
            let mut user = client
                .put_user(changed(User { name, ..User::default() }, added, &Removed::default())?)
                .await?;
            if let Some(password) = password {
                let set = client.set_password(SetPasswordRequest {
                    user: user.name.clone(),
                    password,
                    old_password: String::new(),
                });
                let advice = format!("the user exists without it: tidemark user password {}", user.name);
                set.await.map_err(|error| CliError::from(error).advise(advice))?;
                user.has_password = true;
            }
            user
        }
        UserCommand::Change { name, added, removed } => {
            client.put_user(changed(existing(&name).await?, added, &removed)?).await?
        }
        UserCommand::Delete { name } => {
            client.delete_user(&name).await?;
            return output.result(&json!({"deleted": name}), format!("user {name} is deleted"));
        }
        UserCommand::Password { name } => return set_password(client, name, output).await,
    };
    if output.form() == Form::Json { output.json(&as_json(&user)) } else { list(&[user], output) }
}

fn changed(mut user: User, added: Added, removed: &Removed) -> Result<User, CliError> {
    edit(&mut user.roles, added.role, &removed.remove_role, String::clone)?;
    edit(&mut user.identities, added.identity, &removed.remove_identity, String::clone)?;
    grant::edit(&mut user.grants, &added.grant, &removed.remove_grant)?;
    let disabled = (user.disabled || removed.disable) && !removed.enable;
    Ok(User { description: added.description.unwrap_or(user.description), disabled, ..user })
}

async fn set_password(client: &Client, name: Option<String>, output: Output) -> Result<(), CliError> {
    let caller = client.caller().await?;
    let user = name.unwrap_or(caller.name);
    let is_admin = caller.grants.iter().flat_map(Grant::rights).any(|right| right == Right::Admin);
    let old_password =
        if is_admin { String::new() } else { session::password(&format!("Old password for {user}"))? };
    let password = session::new_password(&user)?;
    client.set_password(SetPasswordRequest { user: user.clone(), password, old_password }).await?;
    output.result(&json!({"user": user}), format!("{user} has a new password, and its sessions are revoked"))
}

fn list(users: &[User], output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        return output.json(&users.iter().map(as_json).collect::<Vec<_>>());
    }
    if users.is_empty() {
        note("no users: tidemark user create NAME");
        return Ok(());
    }
    let mut table = Table::new(["user", "state", "roles", "grants", "known by", "description"]);
    for user in users {
        let password = user.has_password.then(|| "password".to_owned());
        let known_by: Vec<_> = password.into_iter().chain(user.identities.clone()).collect();
        let lists =
            [&user.roles, &grant::show_all(&user.grants), &known_by].map(|list| or_dash(list.join(" ")));
        let state = if user.disabled { "disabled" } else { "active" };
        table.row(
            [user.name.clone(), state.to_owned()].into_iter().chain(lists).chain([user.description.clone()]),
        );
    }
    table.print(&output)
}

fn as_json(user: &User) -> Value {
    json!({
        "name": user.name, "description": user.description, "roles": user.roles, "grants": grant::show_all(&user.grants),
        "identities": user.identities, "disabled": user.disabled, "has_password": user.has_password,
    })
}
