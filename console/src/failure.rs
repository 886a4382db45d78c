//! Shows an error with the next step: in the place of a part, or as a page of its own.

use axum::http::{Method, StatusCode};
use maud::{Html, html};
use tidemark_proto::{ApiError, Retry};
use tonic::Code;

use crate::{
    Credentials, links,
    parts::{
        form::hidden,
        layout::{Answer, Page},
    },
    visit::Visit,
};

/// Fields that no page sends back.
const SECRETS: [&str; 2] = ["password", "token"];

/// A part of a page, or what kept it from being there.
pub(crate) fn part<T>(visit: &Visit, answer: Result<T, ApiError>, show: impl FnOnce(T) -> Html) -> Html {
    answer.map_or_else(|error| notice(visit, &error), show)
}

pub(crate) fn notice(visit: &Visit, error: &ApiError) -> Html {
    html! {
        div.notice.bad role="alert" {
            p { strong { (sentence(visit, error)) } }
            @if let Some(advice) = advice(visit, error) { p { (advice) } }
        }
    }
}

pub(crate) fn page(visit: &Visit, error: &ApiError) -> Answer {
    let is_change = visit.method == Method::POST;
    let title = match error {
        _ if is_unknown(visit, error) => "This may have been written",
        _ if is_change => "That did not work",
        _ if status(error) == StatusCode::NOT_FOUND => "Not found",
        _ => "This page cannot be shown",
    };
    let has_secret = visit.params.pairs().any(|(name, _)| SECRETS.contains(&name));
    let has_form = visit.caller.is_some() && is_change && !has_secret;
    let body = html! {
        (notice(visit, error))
        div.actions {
            @if has_form && error.retryable() != Retry::Never {
                form method="post" action=(visit.uri.path()) {
                    @for (name, value) in visit.params.pairs() { (hidden(name, value)) }
                    button.primary { "Ask again" }
                }
            }
            button type="button" data-back hidden { "Back" }
            a.button href=(links::HOME) { "All boundaries" }
        }
    };
    Page::new(title, body).with_status(status(error)).into()
}

/// The page of a visitor who gets no other.
pub(crate) fn refusal(why: &str) -> Answer {
    Page::new("Not permitted", html! { div.notice.bad { p { (why) } } })
        .with_status(StatusCode::FORBIDDEN)
        .into()
}

/// Whether a change may have happened in spite of the error.
pub(crate) fn is_unknown(visit: &Visit, error: &ApiError) -> bool {
    visit.method == Method::POST && visit.caller.is_some() && error.retryable() == Retry::WithIdempotencyKey
}

pub(crate) fn is_boundary_gone(error: &ApiError) -> bool {
    matches!(
        error,
        ApiError::BoundaryUnknown { .. }
            | ApiError::BoundaryInactive { .. }
            | ApiError::BoundaryDeleted { .. }
    )
}

pub(crate) fn status(error: &ApiError) -> StatusCode {
    match error.code() {
        _ if is_boundary_gone(error) => StatusCode::NOT_FOUND,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => StatusCode::BAD_REQUEST,
        Code::Unauthenticated | Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}

fn sentence(visit: &Visit, error: &ApiError) -> String {
    if is_unknown(visit, error) {
        return "The node did not learn in time whether the change was written.".to_owned();
    }
    let text = error.to_string();
    // A key or a field keeps its spelling.
    if text.split(' ').next().is_some_and(|word| word.contains(['_', '.'])) {
        return text + ".";
    }
    let mut characters = text.chars();
    characters.next().into_iter().flat_map(char::to_uppercase).chain(characters).chain(['.']).collect()
}

fn advice(visit: &Visit, error: &ApiError) -> Option<Html> {
    let settings = |name| html! { a href=(links::tab(name, "settings")) { "Its settings" } " say more." };
    Some(match error {
        _ if is_unknown(visit, error) => html! { "Ask again to find out. An append is written only once." },
        _ if is_boundary_gone(error) => {
            html! { "Choose or create one in the " a href=(links::HOME) { "list of boundaries" } "." }
        }
        ApiError::BoundaryFailed { boundary, .. } | ApiError::BoundaryProvisioning { boundary } => {
            settings(boundary)
        }
        ApiError::ContextConflict { actual, .. } if actual.commit_position > 0 => html! {
            "Nothing was written. Look at "
            a href=(links::event(visit.boundary(), *actual)) { "the latest match" } " and decide again."
        },
        _ if error.is_about_caller() && visit.credentials == Credentials::OfVisitor => html! {
            "Ask an administrator for the permission, or " a href=(links::LOGIN) { "log in" } " as another user."
        },
        _ if error.is_about_caller() => html! {
            "Run " code { "tidemark login" } " or choose another profile, and start " code { "tidemark console" } " again."
        },
        ApiError::Recovering | ApiError::NoQuorum
            if visit.caller.is_none() && visit.credentials == Credentials::OfVisitor =>
        {
            html! {
                "Until it has found a leader, " a href=(links::LOGIN) { "log in" }
                " with the file " code { "admin.token" } " from its data directory."
            }
        }
        _ if error.retryable() != Retry::Never && visit.uri.path() != links::CLUSTER => html! {
            "Try again in a moment. The " a href=(links::CLUSTER) { "cluster page" } " shows which nodes respond and have room."
        },
        _ => return None,
    })
}
