//! What the port of clients offers beside gRPC: JSON, Connect, gRPC-Web and the console.

use tidemark_http::{Handler, Layer, Options};

use crate::config::Config;

/// The layer in front of `grpc`.
pub(in crate::node) fn of(config: &Config, grpc: Handler, message_bytes_max: usize) -> Layer {
    let own = config.advertise.iter().chain([&config.listen]).map(|address| address.host.clone());
    let layer = Layer::new(&Options {
        hosts: config.http.hosts.iter().cloned().chain(own).collect(),
        allowed_origins: config.http.allowed_origins.clone(),
        message_bytes_max,
    });
    match config.console.enabled.then(|| console(grpc)).flatten() {
        Some(console) => layer.with_console(console),
        None => layer,
    }
}

#[cfg(not(feature = "console"))]
fn console(_: Handler) -> Option<Handler> {
    None
}

#[cfg(feature = "console")]
fn console(grpc: Handler) -> Option<Handler> {
    use axum::http::{Request, Response};
    use tidemark_console::{Api, Credentials, Visitor};
    use tidemark_raft::network::tls::CallerInfo;
    use tonic::body::Body;
    use tower::ServiceExt;

    let pages =
        tidemark_console::router(Api::new(grpc.map_err(|never| match never {})), Credentials::OfVisitor);
    let pages = pages.map_request(|mut request: Request<Body>| {
        let CallerInfo { host, is_encrypted, .. } = request.extensions().get().cloned().unwrap_or_default();
        let is_on_loopback = host.is_some_and(|host| host.is_loopback());
        request.extensions_mut().insert(Visitor { is_on_loopback, is_encrypted });
        request
    });
    Some(Handler::new(pages.map_response(|response: Response<_>| response.map(Body::new))))
}
