//! One role.

use maud::{Html, html};
use serde_json::json;
use tidemark_proto::{ApiError, v1};

use super::access;
use crate::{
    links,
    parts::{
        form,
        layout::{Answer, Page},
        notice::Change,
        shell_command::Same,
    },
    visit::Visit,
};

pub(super) const PUT: &str = "/console/access/roles";

pub(crate) async fn show(visit: &Visit) -> Result<Answer, ApiError> {
    let name = visit.params.text("role");
    let request = v1::ListRolesRequest { from_name: name.to_owned(), count: 1 };
    let role = visit.call(request).await?.roles.pop().filter(|role| role.name == name);
    let role = role.ok_or_else(|| ApiError::NotFound { what: format!("role {name}") })?;
    let body = html! {
        form.stack method="post" action=(PUT) { (fields(visit, Some(&role))) }
        section {
            h2 { "Delete" }
            p { "A role can be deleted when no user has it, unless it is built in." }
            form.stack method="post"
            action=(format!("{}/delete", links::role(name))) { (form::confirmation(visit, name, "Delete the role")) }
        }
    };
    let same =
        Same::new("role show", "Access/ListRoles", json!({"fromName": name, "count": 1})).argument(name);
    Ok(Page::new(format!("Role {name}"), body).same_as(same))
}

/// The form of a role, or of a new one.
pub(super) fn fields(visit: &Visit, known: Option<&v1::AccessRole>) -> Html {
    let role = known.cloned().unwrap_or_default();
    html! {
        (access::name_field(known.map(|role| (&*role.name, role.changed_at))))
        (form::field("Description", "description", &role.description, ""))
        (access::grants_field(&role.grants, &access::grants_hint()))
        (form::area("Claims", "claims", &role.claims.join("\n"), "One per line. A JWT with one of these values has the role."))
        (form::submit(visit, "primary", if known.is_some() { "Save" } else { "Create" }))
    }
}

pub(crate) async fn put(visit: &Visit) -> Result<Answer, ApiError> {
    let params = &visit.params;
    let role = v1::AccessRole {
        name: params.trimmed("name").to_owned(),
        description: params.trimmed("description").to_owned(),
        grants: access::sent_grants(params)?,
        claims: params.lines("claims").map(str::to_owned).collect(),
        changed_at: params.position("changed_at")?,
    };
    visit.call(v1::PutRoleRequest { role: Some(role) }).await?;
    Ok(Change::Saved.shown_at(&links::role(params.trimmed("name"))))
}

pub(crate) async fn delete(visit: &Visit) -> Result<Answer, ApiError> {
    let name = visit.params.text("role");
    visit.params.confirms(name)?;
    visit.call(v1::DeleteRoleRequest { name: name.to_owned() }).await?;
    Ok(Change::Removed.shown_at(links::ACCESS))
}
