//! Logs in with a password or a token, and out.

use axum::{
    http::{HeaderValue, header::SET_COOKIE},
    response::{IntoResponse, Redirect},
};
use maud::html;
use tidemark_proto::{ApiError, Retry, v1};

use crate::{
    Credentials,
    caller::{self, Login},
    failure, links,
    parts::{
        form,
        layout::{Answer, Page},
    },
    visit::Visit,
};

pub(crate) async fn form(visit: &Visit) -> Result<Answer, ApiError> {
    Ok(match visit.credentials {
        Credentials::OfVisitor => page(visit, None).into(),
        Credentials::OfConnection { .. } => Answer::redirect(links::HOME),
    })
}

pub(crate) async fn log_in(visit: &Visit) -> Result<Answer, ApiError> {
    if visit.credentials != Credentials::OfVisitor {
        return form(visit).await;
    }
    Ok(match check(visit).await {
        Ok(login) => redirect(visit, next(visit), Some(&login)),
        Err(error) => page(visit, Some(&error)).with_status(failure::status(&error)).into(),
    })
}

/// The browser forgets the session even if the cluster cannot revoke it now.
pub(crate) async fn log_out(visit: &Visit) -> Result<Answer, ApiError> {
    if let Some(id) =
        visit.login.as_ref().map(|login| login.session_id).filter(|id| *id > 0 && visit.has_leader())
    {
        let _ = visit.call(v1::RevokeTokenRequest { id }).await;
    }
    Ok(redirect(visit, links::HOME, None))
}

async fn check(visit: &Visit) -> Result<Login, ApiError> {
    let params = &visit.params;
    if params.text("token").is_empty() {
        let request = v1::LogInRequest {
            user: params.trimmed("user").to_owned(),
            password: params.text("password").to_owned(),
        };
        let session = visit.call(request).await?;
        return Login::new(session.token.unwrap_or_default().id, &session.secret);
    }
    let login = Login::new(0, params.text("token"))?;
    let mut request = visit.request(v1::GetCallerRequest {});
    request.metadata_mut().insert("authorization", login.authorization());
    visit.read(request).await.map(|_| login)
}

/// The page that the visitor wanted, if it is one of the console.
fn next(visit: &Visit) -> &str {
    let is_ours = |next: &&str| next.starts_with(links::HOME) && HeaderValue::from_str(next).is_ok();
    Some(visit.params.text("next")).filter(is_ours).unwrap_or(links::HOME)
}

fn redirect(visit: &Visit, link: &str, login: Option<&Login>) -> Answer {
    let cookie = caller::set_cookie(login, visit);
    Answer::Other(([(SET_COOKIE, cookie)], Redirect::to(link)).into_response())
}

fn page(visit: &Visit, error: Option<&ApiError>) -> Page {
    let next = form::hidden("next", next(visit));
    let body = html! {
        @if let Some(error) = error {
            p.notice.bad role="alert" {
                "You are not logged in: " (error) "."
                @if !error.is_about_caller() && error.retryable()
                != Retry::Never { " Without a leader, use this node's admin.token." }
            }
        }
        form.stack.narrow method="post" action=(links::LOGIN) {
            (next)
            (form::labelled("User", "", &html! {
                input name="user" value=(visit.params.text("user"))
                required autofocus autocomplete="username" autocapitalize="off";
            }))
            (form::labelled("Password", "", &html! {
                input type="password" name="password" required autocomplete="current-password";
            }))
            button.primary { "Log in" }
        }
        section {
            h2 { "With a token" }
            form.stack.narrow method="post" action=(links::LOGIN) {
                (next)
                (form::labelled("Token", "One of the cluster, a JWT, or the content of admin.token in this node's data directory.", &html! {
                    input type="password" name="token" required autocomplete="off";
                }))
                button { "Log in with the token" }
            }
        }
    };
    Page::new("Log in", body)
}
