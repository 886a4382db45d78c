//! The table of pages, and the way of a request through the guards to its page.

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::{RawPathParams, Request},
    http::{Method, StatusCode, header::SET_COOKIE, request::Parts},
    middleware::{from_fn, map_response},
    response::{IntoResponse, Redirect, Response},
    routing::{MethodFilter, get, on},
};
use futures::future::BoxFuture;
use tidemark_proto::{
    ApiError,
    text::figures::bytes,
    v1::{self, AccessMode},
};
use tokio::sync::Semaphore;

use crate::{
    Api, Credentials, assets,
    caller::{self, Login},
    failure, guard, links,
    pages::{
        access, boundaries, chain, cluster, connections, event, events, group, groups, leases, login,
        matches, parked, role, schedule, settings, subscribers, types, user, write,
    },
    params::Params,
    parts::layout::Answer,
    proxy, tail,
    visit::Visit,
};

/// Pages that are made at a time; others wait. A live tail counts until its stream begins.
const PAGES_AT_ONCE: usize = 16;

/// An event of the default largest size fits, even if each of its bytes is encoded.
const FORM_BYTES_MAX: usize = 4 << 20;

/// The form of a stranger.
const LOGIN_BYTES_MAX: usize = 64 << 10;

/// Each field takes memory, however short it is.
const FIELDS_MAX: usize = 200;

/// How long a form may take to come in.
const FORM_TIMEOUT: Duration = Duration::from_secs(30);

type Handler = for<'v> fn(&'v Visit) -> BoxFuture<'v, Result<Answer, ApiError>>;

macro_rules! routes {
    ($($method:ident $path:literal $handler:path;)+) => {
        &[$((Method::$method, $path, |visit| Box::pin($handler(visit)))),+]
    };
}

#[rustfmt::skip]
const ROUTES: &[(Method, &str, Handler)] = routes! {
    GET  "/console/"                                      boundaries::list;
    POST "/console/boundaries"                            boundaries::create;
    GET  "/console/b/{boundary}"                          events::list;
    GET  "/console/b/{boundary}/tail"                     tail::follow;
    GET  "/console/b/{boundary}/raw"                      matches::download;
    GET  "/console/b/{boundary}/e/{position}"             event::show;
    GET  "/console/b/{boundary}/e/{position}/raw"         event::raw;
    GET  "/console/b/{boundary}/e/{position}/chain"       chain::show;
    GET  "/console/b/{boundary}/types"                    types::list;
    GET  "/console/b/{boundary}/write"                    write::form;
    POST "/console/b/{boundary}/write"                    write::save;
    GET  "/console/b/{boundary}/schedule"                 schedule::list;
    POST "/console/b/{boundary}/schedule/cancel"          schedule::cancel;
    POST "/console/b/{boundary}/schedule/move"            schedule::reschedule;
    GET  "/console/b/{boundary}/settings"                 settings::show;
    POST "/console/b/{boundary}/settings/retry"           settings::retry;
    POST "/console/b/{boundary}/settings/delete"          settings::delete;
    POST "/console/b/{boundary}/settings/create-index"    settings::create_index;
    POST "/console/b/{boundary}/settings/drop-index"      settings::drop_index;
    GET  "/console/groups"                                groups::list;
    GET  "/console/b/{boundary}/groups"                   groups::list;
    GET  "/console/b/{boundary}/groups/{group}"           group::show;
    GET  "/console/b/{boundary}/groups/{group}/replay"    parked::confirm_replay;
    POST "/console/b/{boundary}/groups/{group}/replay"    parked::replay;
    GET  "/console/b/{boundary}/groups/{group}/purge"     parked::confirm_purge;
    POST "/console/b/{boundary}/groups/{group}/purge"     parked::purge;
    // The former name of those two, to which no page links.
    GET  "/console/b/{boundary}/groups/{group}/skip"      parked::confirm_purge;
    POST "/console/b/{boundary}/groups/{group}/skip"      parked::purge;
    GET  "/console/subscribers"                           subscribers::list;
    GET  "/console/cluster"                               cluster::show;
    GET  "/console/cluster/connections"                   connections::list;
    POST "/console/cluster/transfer"                      cluster::transfer;
    POST "/console/cluster/promote"                       cluster::promote;
    GET  "/console/leases"                                leases::list;
    GET  "/console/access"                                access::show;
    POST "/console/access/users"                          user::put;
    GET  "/console/access/users/{user}"                   user::show;
    POST "/console/access/users/{user}/password"          user::set_password;
    POST "/console/access/users/{user}/issue-token"       user::issue_token;
    POST "/console/access/users/{user}/revoke-token"      user::revoke_token;
    POST "/console/access/users/{user}/delete"            user::delete;
    POST "/console/access/roles"                          role::put;
    GET  "/console/access/roles/{role}"                   role::show;
    POST "/console/access/roles/{role}/delete"            role::delete;
    GET  "/console/login"                                 login::form;
    POST "/console/login"                                 login::log_in;
    POST "/console/logout"                                login::log_out;
};

/// The method and the path of every page and form. `{name}` stands for one part of a path.
pub fn paths() -> impl Iterator<Item = (Method, &'static str)> {
    ROUTES.iter().map(|(method, path, _)| (method.clone(), *path))
}

/// Serves `/console/`, and sends visitors of `/` there. It does nothing between requests.
pub fn router(api: Api, credentials: Credentials) -> Router {
    let console = Arc::new(Console { api, credentials, pages: Semaphore::new(PAGES_AT_ONCE) });
    let home = || get(async || Redirect::to(links::HOME));
    let mut router = assets::router().route("/", home()).route("/console", home());
    for (method, path, handler) in ROUTES {
        let console = Arc::clone(&console);
        let serve = move |names: RawPathParams, request: Request| async move {
            let mut params = Params::default();
            names.iter().for_each(|(name, value)| params.add(name, links::name_in(value)));
            console.serve(*handler, params, request).await
        };
        router =
            router.route(path, on(MethodFilter::try_from(method.clone()).expect("a standard method"), serve));
    }
    let unknown: Handler = |_| Box::pin(async { Err(ApiError::NotFound { what: "page".to_owned() }) });
    let unknown =
        move |request: Request| async move { console.serve(unknown, Params::default(), request).await };
    let router = router.method_not_allowed_fallback(unknown.clone()).fallback(unknown);
    router
        .layer(from_fn(proxy::prefix_redirects))
        .layer(map_response(async |response: Response| guard::with_headers(response)))
}

struct Console {
    api: Api,
    credentials: Credentials,
    pages: Semaphore,
}

impl Console {
    async fn serve(&self, handler: Handler, params: Params, request: Request) -> Response {
        let (request, body) = request.into_parts();
        let Some(mut visit) = self.visit(request, params) else {
            return (StatusCode::BAD_REQUEST, "the request has no Host\n").into_response();
        };
        if visit.method == Method::POST && !guard::is_own_form(&visit.headers, &visit.host) {
            let why = "A form must come from a page of this console: its Origin must equal its Host.";
            return failure::refusal(why).into_response(&visit);
        }
        let had_login = visit.login.is_some();
        // Before a place is taken: strangers and slow senders must not keep others waiting.
        let answer = match admit(&mut visit).await {
            Ok(Some(refusal)) => Ok(refusal),
            Ok(None) => match read_form(&mut visit, body).await {
                Ok(()) => self.answer(handler, &mut visit).await,
                Err(error) => Err(error),
            },
            Err(error) => Err(error),
        };
        let answer = answer.unwrap_or_else(|error| failure::page(&visit, &error));
        let mut response = answer.into_response(&visit);
        if had_login && visit.login.is_none() && !response.headers().contains_key(SET_COOKIE) {
            response.headers_mut().insert(SET_COOKIE, caller::set_cookie(None, &visit));
        }
        response
    }

    fn visit(&self, request: Parts, mut params: Params) -> Option<Visit> {
        let host = guard::host(&request)?;
        params.add_encoded(request.uri.query().unwrap_or_default().as_bytes());
        let login =
            Login::in_request(&request.headers, &host).filter(|_| self.credentials == Credentials::OfVisitor);
        let Parts { method, uri, headers, extensions, .. } = request;
        let (api, credentials, node) = (self.api.clone(), self.credentials.clone(), Default::default());
        Some(Visit {
            api,
            credentials,
            method,
            uri,
            host,
            headers,
            extensions,
            params,
            login,
            caller: None,
            node,
        })
    }

    async fn answer(&self, handler: Handler, visit: &mut Visit) -> Result<Answer, ApiError> {
        // The node has limits of its own for logins, and a stranger must not take the places of others.
        if visit.caller.is_none() {
            return handler(visit).await;
        }
        let _place = self.pages.acquire().await;
        // The page is shown even if this call fails.
        let state = visit.call(v1::GetNodeStateRequest::default()).await;
        visit.node = state.unwrap_or_default();
        handler(visit).await
    }
}

/// Finds out who the visitor is. Gives the answer for one who may not go on.
async fn admit(visit: &mut Visit) -> Result<Option<Answer>, ApiError> {
    let refusal =
        |mode, visit: &Visit| guard::refusal(mode, visit.visitor(), &visit.host).map(failure::refusal);
    if visit.credentials != Credentials::OfVisitor {
        if let Some(refusal) = refusal(AccessMode::Open, visit) {
            return Ok(Some(refusal));
        }
        visit.caller = Some(visit.read(visit.request(v1::GetCallerRequest {})).await?);
        return Ok(None);
    }
    let mut caller = visit.read(visit.request(v1::GetCallerRequest {})).await;
    if matches!(caller, Err(ApiError::Unauthenticated { .. })) && visit.login.take().is_some() {
        caller = visit.read(visit.request(v1::GetCallerRequest {})).await;
    }
    let caller = match caller {
        // The browser shows a certificate of no user.
        Err(ApiError::Unauthenticated { .. }) => None,
        // A node that has had no leader since its start still takes its `admin.token`.
        Err(_) if visit.uri.path() == links::LOGIN => None,
        caller => Some(caller?),
    };
    let mode = caller.as_ref().map_or(AccessMode::Enforced, v1::GetCallerResponse::mode);
    if let Some(refusal) = refusal(mode, visit) {
        return Ok(Some(refusal));
    }
    visit.caller = caller
        .filter(|caller| mode == AccessMode::Open || visit.login.is_some() || !caller.grants.is_empty());
    if visit.caller.is_some() || visit.uri.path() == links::LOGIN {
        return Ok(None);
    }
    let wanted = visit
        .uri
        .path_and_query()
        .filter(|_| visit.method == Method::GET)
        .map_or("", |wanted| wanted.as_str());
    Ok(Some(Answer::redirect(&links::with(links::LOGIN, &[("next", wanted)]))))
}

async fn read_form(visit: &mut Visit, body: Body) -> Result<(), ApiError> {
    if visit.method == Method::POST {
        let bytes_max = if visit.caller.is_some() { FORM_BYTES_MAX } else { LOGIN_BYTES_MAX };
        let form =
            tokio::time::timeout(FORM_TIMEOUT, to_bytes(body, bytes_max)).await.ok().and_then(Result::ok);
        let form = form
            .filter(|form| form.split(|byte| *byte == b'&').nth(FIELDS_MAX).is_none())
            .ok_or_else(|| {
                let limits = format!("at most {} and {FIELDS_MAX} fields", bytes(bytes_max as u64));
                ApiError::invalid(
                    "form",
                    format!("must have {limits}, and come in within 30 s; nothing was changed"),
                )
            })?;
        visit.params.add_encoded(&form);
    }
    Ok(())
}
