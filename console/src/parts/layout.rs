//! The frame of every page: menu, the line that says that there is no leader, tabs of a boundary, and the keys.

use axum::{
    http::StatusCode,
    response::{IntoResponse, Redirect, Response},
};
use maud::{DOCTYPE, Html, html};
use tidemark_proto::{
    text::figures::duration_ms,
    v1::{NodeState, Right},
};

use super::{notice, shell_command::Same, time};
use crate::{Credentials, assets, links, visit::Visit};

const MENU: [(&str, &str); 6] = [
    ("Boundaries", links::HOME),
    ("Groups", links::GROUPS),
    ("Subscribers", links::SUBSCRIBERS),
    ("Cluster", links::CLUSTER),
    ("Leases", links::LEASES),
    ("Access", links::ACCESS),
];

/// Each with the rights of which a visitor needs one, if any.
const TABS: [(&str, &str, &[Right]); 6] = [
    ("Events", "", &[Right::Read]),
    ("Types", "/types", &[Right::Read]),
    ("Groups", "/groups", &[Right::Consume, Right::Manage]),
    ("Schedule", "/schedule", &[Right::Read]),
    ("Write", "/write", &[Right::Append]),
    ("Settings", "/settings", &[]),
];

const KEYS: [(&str, &str); 6] = [
    ("/", "Go to the query or the search"),
    ("j", "Next row"),
    ("k", "Previous row"),
    ("Enter", "Open the row"),
    ("l", "Live on or off"),
    ("?", "This list"),
];

pub(crate) enum Answer {
    Page(Page),
    Other(Response),
}

pub(crate) struct Page {
    title: String,
    body: Html,
    same: Option<Same>,
    status: StatusCode,
}

impl Answer {
    pub(crate) fn redirect(link: &str) -> Self {
        Self::Other(Redirect::to(link).into_response())
    }

    pub(crate) fn into_response(self, visit: &Visit) -> Response {
        match self {
            Self::Page(page) => {
                (page.status, axum::response::Html(crate::html::finish(page.render(visit), visit.prefix())))
                    .into_response()
            }
            Self::Other(response) => response,
        }
    }
}

impl From<Page> for Answer {
    fn from(page: Page) -> Self {
        Self::Page(page)
    }
}

impl Page {
    pub(crate) fn new(title: impl Into<String>, body: Html) -> Self {
        Self { title: title.into(), body, same: None, status: StatusCode::OK }
    }

    pub(crate) fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// Ends the page with the command and the `curl` that do the same.
    pub(crate) fn same_as(self, same: Same) -> Answer {
        Self { same: Some(same), ..self }.into()
    }

    fn render(self, visit: &Visit) -> Html {
        let boundary = Some(visit.boundary()).filter(|name| !name.is_empty() && visit.caller.is_some());
        html! {
            (DOCTYPE)
            html lang="en" {
                head {
                    meta charset="utf-8";
                    meta name="viewport" content="width=device-width, initial-scale=1";
                    title { (self.title) @if let Some(name) = boundary { " · " (name) } " · Tidemark" }
                    link rel="stylesheet" href=(assets::STYLE);
                    link rel="icon" href=(assets::ICON);
                    script defer src=(assets::SCRIPT) {}
                }
                body {
                    a.skip href="#main" { "Skip to the content" }
                    (header(visit))
                    div #state role="status" { (state(visit)) }
                    main #main {
                        @if let Some(name) = boundary { (tabs(visit, name)) }
                        h1 { (self.title) }
                        (notice::of_change(visit))
                        (self.body)
                        @if let Some(same) = self.same { (same.render(visit)) }
                    }
                    dialog #keys aria-label="Shortcuts" {
                        h2 { "Shortcuts" }
                        dl.facts { @for (key, meaning) in KEYS { dt { kbd { (key) } } dd { (meaning) } } }
                        form method="dialog" { button { "Close" } }
                    }
                }
            }
        }
    }
}

fn header(visit: &Visit) -> Html {
    let path = visit.uri.path();
    let current = MENU.iter().rfind(|(_, link)| path.starts_with(link) && path != links::LOGIN);
    html! {
        header {
            a.brand href=(links::HOME) { img src=(assets::ICON) alt="" width="22" height="22"; "Tidemark" }
            @if let Some(caller) = &visit.caller {
                nav aria-label="Console" {
                    @for entry @ (name, link) in &MENU {
                        a href=(link) aria-current=[(current == Some(entry)).then_some("page")] { (name) }
                    }
                }
                div.caller {
                    @if visit.node.node_id > 0 { span { "node " (visit.node.node_id) } }
                    @if !visit.is_open() || visit.login.is_some() { span { (caller.name) } }
                    @if visit.login.is_some() {
                        form method="post" action=(links::LOGOUT) { button.small { "Log out" } }
                    } @else if visit.credentials == Credentials::OfVisitor && !visit.is_open() {
                        a href=(links::LOGIN) { "Log in" }
                    }
                    button.small type="button" data-keys hidden { "Shortcuts" }
                }
            }
        }
    }
}

fn state(visit: &Visit) -> Html {
    let node = &visit.node;
    let what = match (node.state(), node.quorum_contact_ms) {
        (NodeState::Serving | NodeState::Unspecified, _) => return html! {},
        (NodeState::NoLeader, Some(since_ms)) => format!("No leader for {}.", duration_ms(since_ms)),
        (NodeState::NoLeader, None) => "No leader.".to_owned(),
        (NodeState::Recovering, _) => {
            "This node has started and waits for a leader to catch up with.".to_owned()
        }
        (NodeState::Stopping, _) => "This node is stopping.".to_owned(),
    };
    let had_at_ms = node.wall_clock_ms.saturating_sub(node.quorum_contact_ms.unwrap_or(0));
    html! {
        p.banner {
            strong { (what) } " This is what node " (node.node_id) " had"
            @if node.quorum_contact_ms.is_some() { " at " (time::of_ms(had_at_ms)) } @else { " when it started" }
            ". Buttons that write are off. "
            @if visit.uri.path() != links::CLUSTER { a href=(links::CLUSTER) { "See which nodes respond" } }
        }
    }
}

fn tabs(visit: &Visit, boundary: &str) -> Html {
    let offered = TABS
        .iter()
        .filter(|(.., rights)| rights.is_empty() || rights.iter().any(|right| visit.may(*right, boundary)));
    let tabs: Vec<_> = offered.map(|(name, path, _)| (name, links::boundary(boundary) + path)).collect();
    let current = tabs.iter().rposition(|(_, link)| visit.uri.path().starts_with(link));
    html! {
        div.boundary {
            p.name { (boundary) }
            nav.tabs aria-label="Boundary" {
                @for (index, (name, link)) in tabs.iter().enumerate() {
                    a href=(link) aria-current=[(current == Some(index)).then_some("page")] { (name) }
                }
            }
        }
    }
}
