//! `tidemark login` and `tidemark whoami`, and how passwords are asked for.

use std::io::{self, IsTerminal};

use serde_json::json;
use tidemark_client::{ApiError, Client, Error, Options};

use super::{
    Connection, grant, mode,
    profile::{Profile, Profiles, session_file, write_private},
    token,
};
use crate::{
    arguments::time::timestamp,
    exit::CliError,
    output::{Form, Output, Table, or_dash},
};

/// Asks at the terminal without an echo, or reads a line of standard input.
pub(super) fn password(prompt: &str) -> Result<String, CliError> {
    let read = if io::stdin().is_terminal() {
        rpassword::prompt_password(format!("{prompt}: "))
    } else {
        io::stdin().lines().next().unwrap_or_else(|| Err(io::Error::other("standard input is empty")))
    };
    let password = read.map_err(|source| CliError::System { what: "read the password", source })?;
    Ok(password.trim_start_matches('\u{feff}').to_owned())
}

/// At a terminal it is typed twice.
pub(super) fn new_password(user: &str) -> Result<String, CliError> {
    let typed = password(&format!("Password for {user}"))?;
    if io::stdin().is_terminal() && password("The same again")? != typed {
        return Err(CliError::Refused("the two passwords differ; nothing was changed".to_owned()));
    }
    Ok(typed)
}

pub(super) async fn log_in(connection: &Connection, user: String, output: Output) -> Result<(), CliError> {
    let (mut profiles, options) = (Profiles::load()?, connection.options()?);
    let Some((name, profile)) = connection.profile(&profiles)? else {
        let ca = options
            .tls
            .and_then(|tls| tls.ca)
            .map(|ca| format!(" --ca {}", ca.display()))
            .unwrap_or_default();
        let add = format!("tidemark profile add NAME --url {}{ca} --use", options.addresses.join(","));
        return Err(CliError::Usage("a session is kept in a profile, and none is in use for this cluster")
            .advise(format!("run: {add}")));
    };
    let path = session_file(&name)?;
    let client = connection.connect(Options { credentials: None, ..options }).await?;
    let session = client.log_in(&user, password(&format!("Password for {user}"))?).await.map_err(
        |error| match error {
            Error::Api(ApiError::Unauthenticated { .. }) => {
                CliError::Refused("the user or the password is wrong".to_owned())
            }
            error => error.into(),
        },
    )?;
    write_private(&path, &format!("{}\n", session.secret))?;
    profiles.profiles.insert(name.clone(), Profile { token_file: Some(path), ..profile });
    profiles.save()?;
    let token = session.token.unwrap_or_default();
    let until = timestamp(&token.expires_at.unwrap_or_default());
    output.result(&token::as_json(&token), format!("{user} is logged in at {name} until {until}"))
}

pub(super) async fn whoami(client: &Client, output: Output) -> Result<(), CliError> {
    let caller = client.caller().await?;
    let (grants, mode) = (grant::show_all(&caller.grants), caller.mode());
    if output.form() == Form::Json {
        return output.json(
            &json!({"name": caller.name, "shown": caller.shown, "grants": grants, "mode": mode::name(mode)}),
        );
    }
    let mut table = Table::new(["caller", "shown", "grants", "mode"]);
    table.row([caller.name, caller.shown, or_dash(grants.join(" ")), mode::explained(mode)]);
    table.print(&output)
}
