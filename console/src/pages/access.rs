//! Users and roles, what was refused, and who changed what.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{
    ApiError,
    query_text::observed_text,
    text::{figures::grouped, grant},
    v1::{self, AccessMode, AuditLevel, Right},
};

use super::{ROWS, role, user};
use crate::{
    Credentials, failure, links,
    params::Params,
    parts::{
        form, history,
        layout::{Answer, Page},
        quote,
        shell_command::Same,
        table::{Table, cells, pager},
        time,
    },
    visit::Visit,
};

const USERS: Table<4> =
    Table([("Name", "type"), ("Roles", "text"), ("Grants", "text"), ("Description", "text")]);
const ROLES: Table<3> = Table([("Name", "type"), ("Grants", "text"), ("Description", "text")]);
const REFUSALS: Table<5> =
    Table([("Last", "when"), ("Who", "text"), ("Call", "text"), ("Why", "text"), ("Times", "figure")]);

pub(crate) async fn show(visit: &Visit) -> Result<Answer, ApiError> {
    if !visit.is_granted(Right::Admin, "") {
        return Ok(own_rights(visit));
    }
    if !visit.has_leader() {
        let history = history::of(visit, None).await;
        let body = html! { p.empty { "Users and roles need a leader." } section { h2 { "Who changed what" } (history) } };
        return Ok(Page::new("Access", body).into());
    }
    let (from_user, from_role) =
        (visit.params.text("users").to_owned(), visit.params.text("roles").to_owned());
    let (access, users, roles, refusals, history) = tokio::join!(
        visit.call(v1::GetAccessRequest {}),
        visit.call(v1::ListUsersRequest { from_name: from_user, count: ROWS }),
        visit.call(v1::ListRolesRequest { from_name: from_role, count: ROWS }),
        visit.call(v1::ListRefusalsRequest {}),
        history::of(visit, None),
    );
    let body = html! {
        (failure::part(visit, access, |access| settings(&access)))
        section {
            h2 { "Users" }
            (failure::part(visit, users, |page| html! {
                (USERS.of(page.users.iter().map(user_row), "There is no user yet."))
                (pages(visit, "users", &page.next_name))
            }))
            (form::folded("New user", user::PUT, &user::fields(visit, None)))
        }
        section {
            h2 { "Roles" }
            (failure::part(visit, roles, |page| html! {
                (ROLES.of(page.roles.iter().map(role_row), "There is no role.")) (pages(visit, "roles", &page.next_name))
            }))
            (form::folded("New role", role::PUT, &role::fields(visit, None)))
        }
        section {
            h2 { "Refused in the last 24 hours" }
            (failure::part(visit, refusals, |list| html! {
                (REFUSALS.of(list.refusals.iter().take(ROWS as usize).map(refusal_row), "No call was refused."))
                @if list.refusals.len() > ROWS as usize {
                    p.muted { "These are the latest " (ROWS) " of " (list.refusals.len()) " kinds." }
                }
                @for node in &list.unanswered { p.muted { "Those of node " (node.node_id) " are missing: " (node.problem) } }
            }))
        }
        section { h2 { "Who changed what" } (history) }
    };
    Ok(Page::new("Access", body).same_as(Same::new("user list", "Access/ListUsers", json!({"count": ROWS}))))
}

/// The page of a visitor who is no administrator.
fn own_rights(visit: &Visit) -> Answer {
    let caller = visit.caller.clone().unwrap_or_default();
    let body = html! {
        p { (mode(caller.mode())) }
        @if !visit.is_open() {
            dl.facts {
                dt { "You are" } dd { (caller.name) }
                dt { "Your grants" } dd { @if caller.grants.is_empty() { "none" } (grants(&caller.grants)) }
            }
        }
        p.notice {
            "Users, roles and tokens need the permission ADMIN. "
            @if visit.credentials == Credentials::OfVisitor {
                a href=(links::with(links::LOGIN, &[("next", links::ACCESS)])) { "Log in" }
                " as an administrator, or with the file "
                code { "admin.token" } " from this node's data directory."
            } @else { "Start " code { "tidemark console" } " with the credentials of an administrator." }
        }
    };
    Page::new("Access", body).same_as(Same::new("whoami", "Access/GetCaller", json!({})))
}

fn mode(mode: AccessMode) -> &'static str {
    match mode {
        AccessMode::Open | AccessMode::Unspecified => {
            "The cluster is open: everybody who reaches it may read and write."
        }
        AccessMode::Reported => {
            "Access is reported: calls without the permissions go through, and are listed as refused."
        }
        AccessMode::Enforced => "Access is enforced: calls without the permissions are refused.",
    }
}

fn settings(access: &v1::GetAccessResponse) -> Html {
    let audit = match access.audit() {
        AuditLevel::Catalog | AuditLevel::Unspecified => "changes of boundaries, users, roles and tokens",
        AuditLevel::Changes => "all changes and refusals",
        AuditLevel::Use => "all changes and refusals, and who uses which permission",
    };
    html! { p { (mode(access.mode())) " The audit records " (audit) ". " code { "tidemark access" } " changes both." } }
}

fn pages(visit: &Visit, name: &str, next: &str) -> Html {
    pager([
        ("First", (!visit.params.text(name).is_empty()).then(|| links::ACCESS.to_owned())),
        ("Next", (!next.is_empty()).then(|| links::with(links::ACCESS, &[(name, next)]))),
    ])
}

fn user_row(user: &v1::User) -> [Html; 4] {
    cells![
        { a data-row href=(links::user(&user.name)) { (user.name) } @if user.disabled { " " span.badge { "disabled" } } },
        { (user.roles.join(", ")) },
        { (grants(&user.grants)) },
        { (quote::of(&user.description)) },
    ]
}

fn role_row(role: &v1::AccessRole) -> [Html; 3] {
    cells![{ a data-row href=(links::role(&role.name)) { (role.name) } }, { (grants(&role.grants)) }, { (quote::of(&role.description)) }]
}

fn refusal_row(refusal: &v1::Refusal) -> [Html; 5] {
    cells![
        { (time::of(refusal.last_at)) },
        { (refusal.caller) " " span.position { (refusal.host) } },
        { (refusal.rpc) @if !refusal.boundary.is_empty() { " in " (refusal.boundary) } },
        { (refusal.why) @if refusal.let_through { " " span.badge { "let through" } } },
        { (grouped(refusal.count)) },
    ]
}

pub(super) fn grants(grants: &[v1::Grant]) -> Html {
    html! { @for one in grants { code.grant { (grant::show(one)) } " " } }
}

pub(super) fn grants_field(grants: &[v1::Grant], hint: &str) -> Html {
    form::area("Grants", "grants", &Vec::from_iter(grants.iter().map(grant::show)).join("\n"), hint)
}

/// What was sent with a [`grants_field`].
pub(super) fn sent_grants(params: &Params) -> Result<Vec<v1::Grant>, ApiError> {
    params
        .lines("grants")
        .map(|line| grant::parse(line).map_err(|why| ApiError::invalid("grants", why)))
        .collect()
}

/// The name of a user or role: a field for a new one. A known one says which version the visitor has seen, so that no change of
/// another administrator is undone unseen.
pub(super) fn name_field(known: Option<(&str, Option<v1::Position>)>) -> Html {
    let Some((name, changed_at)) = known else { return form::required("Name", "name", "", "") };
    html! {
        (form::hidden("name", name))
        (form::hidden("changed_at", &observed_text(changed_at.as_ref())))
    }
}

pub(super) fn grants_hint() -> String {
    format!("One per line. {}.", grant::HELP)
}
