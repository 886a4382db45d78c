//! Answers `GET /metrics`, and the probes `/livez` and `/readyz`, which need no credentials.

use std::{io, sync::Weak, time::Duration};

use axum::{
    extract::{ConnectInfo, connect_info::Connected},
    http::{HeaderMap, StatusCode, Uri, header::CONTENT_TYPE},
    routing::get,
    serve::IncomingStream,
};
use futures::{StreamExt, stream::BoxStream};
use tidemark_proto::ApiError;
use tidemark_raft::network::{
    listener::Listener,
    tls::{Accepted, CallerInfo},
};
use tokio_util::sync::CancellationToken;
use tonic::{Request, metadata::MetadataMap, transport::server::Connected as _};

use super::{health::Health, security::Port};
use crate::{
    access::MetricsRequest,
    api::Api,
    metrics::{self, Metrics},
};

/// How long the check of a caller may wait for a quorum.
const ADMIT_TIMEOUT: Duration = Duration::from_secs(2);

/// Serves until the node stops. A connection that outlives the node must not keep its database open, so this holds the node's
/// parts weakly.
pub(in crate::node) async fn serve_metrics(
    (metrics, api): (Weak<Metrics>, Weak<Api>),
    health: Health,
    listener: Listener,
    port: Port,
    stop: CancellationToken,
) {
    let (ready_health, ready_api) = (health.clone(), api.clone());
    let ready = async move |uri: Uri| {
        if !asks_for_quorum(&uri) {
            return probed(ready_health.problem());
        }
        match (ready_health.problem_with_quorum(), ready_api.upgrade()) {
            (None, Some(api)) => probed(api.absence().await),
            (problem, _) => probed(problem.or(Some("stopping"))),
        }
    };
    let live = async move || probed((!health.is_live()).then_some("the threads of consensus do not respond"));
    let page = async move |ConnectInfo(Peer(caller)), headers: HeaderMap| {
        let (metrics, api) =
            metrics.upgrade().zip(api.upgrade()).ok_or_else(|| refusal(ApiError::Stopping))?;
        if !port.entrance.takes_plain {
            let mut request =
                Request::from_parts(MetadataMap::from_headers(headers), Default::default(), MetricsRequest);
            request.extensions_mut().insert(caller);
            api.gate().admit(request, Some(ADMIT_TIMEOUT)).await.map_err(refusal)?;
        }
        let text = metrics.text().await.map_err(|_| (StatusCode::INTERNAL_SERVER_ERROR, String::new()))?;
        Ok::<_, (StatusCode, String)>(([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text))
    };
    let router = axum::Router::new()
        .route("/metrics", get(page))
        .route("/livez", get(live))
        .route("/readyz", get(ready));
    serve(router, listener, port, stop).await;
}

pub(in crate::node) async fn serve(
    router: axum::Router,
    listener: Listener,
    port: Port,
    stop: CancellationToken,
) {
    let connections = Connections(port.entrance.accept(listener.incoming(), port.certificate).boxed());
    let served = axum::serve(connections, router.into_make_service_with_connect_info::<Peer>());
    // It ends only when it is told to.
    let _ = served.with_graceful_shutdown(stop.cancelled_owned()).await;
}

pub(in crate::node) fn asks_for_quorum(uri: &Uri) -> bool {
    uri.query().is_some_and(|query| query.split('&').any(|key| key == "quorum"))
}

pub(in crate::node) fn probed(problem: Option<&str>) -> (StatusCode, String) {
    match problem {
        None => (StatusCode::OK, "ok\n".to_owned()),
        Some(problem) => (StatusCode::SERVICE_UNAVAILABLE, format!("{problem}\n")),
    }
}

fn refusal(error: ApiError) -> (StatusCode, String) {
    let code = match error {
        ApiError::Unauthenticated { .. } => StatusCode::UNAUTHORIZED,
        ApiError::PermissionDenied { .. } => StatusCode::FORBIDDEN,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    (code, format!("{error}\n"))
}

/// A listener as axum takes it.
struct Connections(BoxStream<'static, io::Result<Accepted>>);

#[derive(Clone, Debug)]
struct Peer(CallerInfo);

impl axum::serve::Listener for Connections {
    type Io = Accepted;
    type Addr = ();

    async fn accept(&mut self) -> (Accepted, ()) {
        loop {
            match self.0.next().await {
                Some(Ok(connection)) => return (connection, ()),
                Some(Err(_)) => {}
                None => std::future::pending().await,
            }
        }
    }

    fn local_addr(&self) -> io::Result<()> {
        Ok(())
    }
}

impl Connected<IncomingStream<'_, Connections>> for Peer {
    fn connect_info(stream: IncomingStream<'_, Connections>) -> Self {
        Self(stream.io().connect_info())
    }
}
