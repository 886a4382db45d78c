//! `tidemark token`: creates, lists and revokes tokens.

use clap::Subcommand;
use serde_json::{Value, json};
use tidemark_client::Client;
use tidemark_proto::v1::{Grant, IssueTokenRequest, Token};

use super::grant;
use crate::{
    arguments::time::{parse_duration, timestamp},
    exit::CliError,
    output::{Form, Output, Table, note},
};

/// Manages API tokens.
#[derive(Subcommand, Debug)]
pub enum TokenCommand {
    /// Creates a token and prints it, once: tidemark token create shop > shop.token
    Create {
        /// Its user [default: the caller].
        user: Option<String>,
        /// How long it is valid, like 90d or 12h, or never.
        #[arg(long, default_value = "365d", value_name = "DURATION", value_parser = parse_lifetime_ms)]
        expires: u64,
        /// What the token is for.
        #[arg(long, default_value = "", value_name = "TEXT")]
        description: String,
        /// Limits the token to these of its user's permissions, written as for `tidemark user create`.
        #[arg(long, value_name = "RIGHTS[:BOUNDARY[:NAMES]]", value_parser = grant::parse)]
        grant: Vec<Grant>,
    },
    /// Lists the tokens and sessions of a user.
    List {
        /// The user [default: the caller].
        user: Option<String>,
    },
    /// Ends a token. Its open streams end within a second.
    #[command(visible_aliases = ["delete", "drop"])]
    Revoke {
        /// Its id, as `tidemark token list` shows it. It also appears in the token, after tmk_.
        #[arg(value_parser = parse_id)]
        id: u64,
    },
}

fn parse_lifetime_ms(text: &str) -> Result<u64, String> {
    if text == "never" {
        return Ok(0);
    }
    parse_duration(text)
        .map(|lifetime| lifetime.as_millis() as u64)
        .map_err(|error| format!("{error}, or never"))
}

fn parse_id(text: &str) -> Result<u64, &'static str> {
    let id = text.trim_start_matches("tmk_").split('_').next().unwrap_or_default();
    u64::from_str_radix(id, 16)
        .map_err(|_| "an id has hexadecimal digits: `tidemark token list USER` shows them")
}

/// Runs the command.
pub async fn run(client: &Client, command: TokenCommand, output: Output) -> Result<(), CliError> {
    match command {
        TokenCommand::Create { user, expires, description, grant } => {
            let request = IssueTokenRequest {
                user: user.unwrap_or_default(),
                description,
                grants: grant,
                lifetime_ms: expires,
            };
            let issued = client.issue_token(request).await?;
            let token = issued.token.unwrap_or_default();
            let mut json = as_json(&token);
            json["secret"] = issued.secret.clone().into();
            output.result(&json, issued.secret)?;
            let until = token
                .expires_at
                .map_or_else(|| "with no expiry".to_owned(), |at| format!("until {}", timestamp(&at)));
            note(format!("token {:x} of {}, {until}; it is not shown again", token.id, token.user));
            Ok(())
        }
        TokenCommand::List { user } => list(&client.list_tokens(user.unwrap_or_default()).await?, output),
        TokenCommand::Revoke { id } => {
            client.revoke_token(id).await?;
            output.result(&json!({"revoked": format!("{id:x}")}), format!("token {id:x} is revoked"))
        }
    }
}

fn list(tokens: &[Token], output: Output) -> Result<(), CliError> {
    if output.form() == Form::Json {
        return output.json(&tokens.iter().map(as_json).collect::<Vec<_>>());
    }
    if tokens.is_empty() {
        note("no tokens: tidemark token create USER");
        return Ok(());
    }
    let mut table = Table::new(["id", "kind", "issued", "expires", "permissions", "description"]);
    for token in tokens {
        table.row([
            format!("{:x}", token.id),
            if token.session { "session" } else { "token" }.to_owned(),
            timestamp(&token.issued_at.unwrap_or_default()),
            token.expires_at.as_ref().map_or_else(|| "never".to_owned(), timestamp),
            if token.grants.is_empty() {
                format!("those of {}", token.user)
            } else {
                grant::show_all(&token.grants).join(" ")
            },
            token.description.clone(),
        ]);
    }
    table.print(&output)
}

pub(super) fn as_json(token: &Token) -> Value {
    json!({
        "id": format!("{:x}", token.id), "user": token.user, "description": token.description, "session": token.session,
        "grants": grant::show_all(&token.grants), "issued_at": token.issued_at.as_ref().map(timestamp),
        "expires_at": token.expires_at.as_ref().map(timestamp),
    })
}
