//! One user, with its password and its tokens.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{ApiError, v1};

use super::access;
use crate::{
    failure, links,
    parts::{
        form,
        layout::{Answer, Page},
        notice::Change,
        quote,
        shell_command::{Same, to_copy},
        table::{Table, cells},
        time,
    },
    visit::Visit,
};

pub(super) const PUT: &str = "/console/access/users";

const DAY_MS: u64 = 86_400_000;

const TOKENS: Table<5> = Table([
    ("Id", "type"),
    ("Description", "text"),
    ("Issued", "when"),
    ("Expires", "when"),
    ("Action", "act"),
]);

pub(crate) async fn show(visit: &Visit) -> Result<Answer, ApiError> {
    let (name, own) = (name(visit), links::user(visit.params.text("user")));
    let (users, tokens) = tokio::join!(
        visit.call(v1::ListUsersRequest { from_name: name.clone(), count: 1 }),
        visit.call(v1::ListTokensRequest { user: name.clone() }),
    );
    let user = users?.users.pop().filter(|user| user.name == name);
    let user = user.ok_or_else(|| ApiError::NotFound { what: format!("user {name}") })?;
    let body = html! {
        form.stack method="post" action=(PUT) { (fields(visit, Some(&user))) }
        section {
            h2 { "Password" }
            p { @if user.has_password { "The user has a password." } @else { "The user has no password." } }
            (form::folded("Set a password", &format!("{own}/password"), &html! {
                (form::labelled("Password", "At least 12 characters. It ends the user's sessions.", &html! {
                    input type="password" name="password" required autocomplete="new-password";
                }))
                (form::submit(visit, "primary", "Set"))
            }))
        }
        section {
            h2 { "Tokens" }
            (failure::part(visit, tokens, |list| TOKENS.of(list.tokens.iter().map(|token| token_row(visit, token)), "The user has no token.")))
            (form::folded("New token", &format!("{own}/issue-token"), &html! {
                (form::field("Description", "description", "", "Which program uses it."))
                (form::labelled("Valid for", "Days. Empty: for ever.", &html! {
                    input type="number" name="days" min="1" value="90";
                }))
                (access::grants_field(&[], "One per line, to allow less than the user may. Empty: all that the user may."))
                (form::submit(visit, "primary", "Issue"))
            }))
        }
        section {
            h2 { "Delete" }
            form.stack method="post" action=(format!("{own}/delete")) { (form::confirmation(visit, &name, "Delete the user")) }
        }
    };
    let same =
        Same::new("user show", "Access/ListUsers", json!({"fromName": name, "count": 1})).argument(&name);
    Ok(Page::new(format!("User {name}"), body).same_as(same))
}

/// The form of a user, or of a new one.
pub(super) fn fields(visit: &Visit, known: Option<&v1::User>) -> Html {
    let user = known.cloned().unwrap_or_default();
    html! {
        (access::name_field(known.map(|user| (&*user.name, user.changed_at))))
        (form::field("Description", "description", &user.description, ""))
        (form::field("Roles", "roles", &user.roles.join(", "), "With commas between them."))
        (access::grants_field(&user.grants, &access::grants_hint()))
        (form::area("Identities", "identities", &user.identities.join("\n"), "One per line: certificate:NAME or oidc:SUBJECT."))
        label.check {
            input type="checkbox" name="disabled" checked[user.disabled]; "Disabled: none of its credentials is valid"
        }
        (form::submit(visit, "primary", if known.is_some() { "Save" } else { "Create" }))
    }
}

pub(crate) async fn put(visit: &Visit) -> Result<Answer, ApiError> {
    let params = &visit.params;
    let user = v1::User {
        name: params.trimmed("name").to_owned(),
        description: params.trimmed("description").to_owned(),
        roles: params
            .text("roles")
            .split([',', ' '])
            .filter(|role| !role.is_empty())
            .map(str::to_owned)
            .collect(),
        grants: access::sent_grants(params)?,
        identities: params.lines("identities").map(str::to_owned).collect(),
        disabled: !params.text("disabled").is_empty(),
        has_password: false,
        changed_at: params.position("changed_at")?,
    };
    visit.call(v1::PutUserRequest { user: Some(user) }).await?;
    Ok(Change::Saved.shown_at(&links::user(params.trimmed("name"))))
}

pub(crate) async fn set_password(visit: &Visit) -> Result<Answer, ApiError> {
    let request = v1::SetPasswordRequest {
        user: name(visit),
        password: visit.params.text("password").to_owned(),
        old_password: String::new(),
    };
    visit.call(request).await?;
    Ok(Change::PasswordSet.shown_at(&links::user(&name(visit))))
}

/// Answers with a page, because the secret must not stand in an address.
pub(crate) async fn issue_token(visit: &Visit) -> Result<Answer, ApiError> {
    let request = v1::IssueTokenRequest {
        user: name(visit),
        description: visit.params.trimmed("description").to_owned(),
        grants: access::sent_grants(&visit.params)?,
        lifetime_ms: visit.params.number::<u64>("days")?.saturating_mul(DAY_MS),
    };
    let issued = visit.call(request).await?;
    let body = html! {
        p.notice.warn { "Copy the token now. It is not shown again, and a reload of this page issues another one." }
        (to_copy(&issued.secret))
        div.actions { a.button href=(links::user(&name(visit))) { "Back to the user" } }
    };
    Ok(Page::new("New token", body).into())
}

pub(crate) async fn revoke_token(visit: &Visit) -> Result<Answer, ApiError> {
    visit.call(v1::RevokeTokenRequest { id: visit.params.number("id")? }).await?;
    Ok(Change::Revoked.shown_at(&links::user(&name(visit))))
}

pub(crate) async fn delete(visit: &Visit) -> Result<Answer, ApiError> {
    visit.params.confirms(&name(visit))?;
    visit.call(v1::DeleteUserRequest { name: name(visit) }).await?;
    Ok(Change::Removed.shown_at(links::ACCESS))
}

fn name(visit: &Visit) -> String {
    visit.params.text("user").to_owned()
}

fn token_row(visit: &Visit, token: &v1::Token) -> [Html; 5] {
    let revoke = html! { (form::hidden("id", &token.id.to_string())) (form::submit(visit, "danger", "Revoke the token")) };
    cells![
        { code { (format!("{:x}", token.id)) } },
        { @if token.session { span.badge { "session" } " " } (quote::of(&token.description)) (access::grants(&token.grants)) },
        { (time::of(token.issued_at)) },
        { @if token.expires_at.is_some() { (time::of(token.expires_at)) } @else { "never" } },
        { (form::folded("Revoke", &format!("{}/revoke-token", links::user(&token.user)), &revoke)) },
    ]
}
