//! Decides who answers a request. gRPC goes on untouched; everything else passes the guard, CORS and compression.

use std::{
    collections::HashMap,
    convert::Infallible,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures::{
    FutureExt,
    future::{BoxFuture, Either},
};
use http::{
    Extensions, HeaderMap, HeaderName, Method, Request, Response, StatusCode, Version,
    header::{AUTHORIZATION, CONTENT_ENCODING, CONTENT_TYPE},
};
use prost_reflect::MethodDescriptor;
use tidemark_proto::{ApiError, INCARNATION_KEY};
use tonic::{Code, body::Body};
use tonic_web::GrpcWebLayer;
use tower::{Layer as _, ServiceBuilder, ServiceExt, service_fn, util::BoxCloneSyncService};
use tower_http::{
    compression::{CompressionLayer, CompressionLevel, Predicate, predicate::SizeAbove},
    cors::{AllowOrigin, CorsLayer},
};

use crate::{
    connect::{self, Call},
    descriptors::API,
    expect,
    guard::Guard,
    gzip, health,
    linger::Lingering,
    protocol::{self, Protocol},
    refusal::Refusal,
};

/// Smaller answers fit into one packet anyway.
const COMPRESS_ABOVE_BYTES: u64 = 1024;

/// How long a browser may remember that a site is allowed. Chromium keeps it no longer.
const PREFLIGHT_AGE_MAX: Duration = Duration::from_secs(2 * 60 * 60);

/// Where the console is.
const CONSOLE: &str = "/console";

/// Answers requests.
pub type Handler = BoxCloneSyncService<Request<Body>, Response<Body>, Infallible>;

/// Who may call over HTTP, and with how much.
#[derive(Clone, Debug)]
pub struct Options {
    /// Names by which callers may reach this node, beside IP addresses and `localhost`.
    pub hosts: Vec<String>,
    /// Sites whose scripts may call, such as `https://shop.example`.
    pub allowed_origins: Vec<String>,
    /// The largest message that a service takes, as protobuf. Its JSON may be twice as long.
    pub message_bytes_max: usize,
}

/// Adds JSON, Connect, gRPC-Web and `GET /healthz` to the gRPC services of the API.
#[derive(Clone)]
pub struct Layer {
    guard: Arc<Guard>,
    methods: Arc<HashMap<String, MethodDescriptor>>,
    message_bytes_max: usize,
    console: Option<Handler>,
}

impl Layer {
    /// A layer for all methods of `tidemark.v1`.
    pub fn new(options: &Options) -> Self {
        let mut methods = HashMap::new();
        for service in API.services() {
            let path = |method: &MethodDescriptor| format!("/{}/{}", service.full_name(), method.name());
            methods.extend(service.methods().map(|method| (path(&method), method)));
        }
        Self {
            guard: Arc::new(Guard::new(&options.hosts, &options.allowed_origins)),
            methods: Arc::new(methods),
            message_bytes_max: options.message_bytes_max,
            console: None,
        }
    }

    /// Gives `/` and everything under `/console` to `console`, after the guards. Allowed origins cannot read its answers.
    #[must_use]
    pub fn with_console(self, console: Handler) -> Self {
        Self { console: Some(console), ..self }
    }

    async fn answer(self, grpc: Handler, request: Request<Body>) -> Result<Response<Body>, Refusal> {
        let path = request.uri().path();
        if path == health::PATH && matches!(*request.method(), Method::GET | Method::HEAD) {
            return Ok(health::answer(grpc).await);
        }
        let method = self.methods.get(path).ok_or_else(|| self.unknown(path))?.clone();
        if request.method() != Method::POST {
            return Err(Refusal::header(StatusCode::METHOD_NOT_ALLOWED, "method", "must be POST"));
        }
        let is_compressed = match request.headers().get(CONTENT_ENCODING).map(|name| name.as_bytes()) {
            None | Some(b"identity") => false,
            Some(b"gzip") => true,
            Some(_) => {
                let status = StatusCode::UNSUPPORTED_MEDIA_TYPE;
                return Err(Refusal::header(status, "Content-Encoding", "must be gzip or identity"));
            }
        };
        let request = expect::invite_body(request).await;
        let request = if is_compressed { gzip::decompressed(request) } else { request };
        if protocol::is_grpc_web(request.headers()) {
            let Ok(response) = GrpcWebLayer::new().layer(grpc).oneshot(request).await;
            return Ok(response);
        }
        let protocol = Protocol::of(request.headers(), &method)?;
        Ok(Call::new(method, protocol, self.message_bytes_max).answer(grpc, request).await)
    }

    /// Lists the methods of the service that `path` names, or else the services.
    fn unknown(&self, path: &str) -> Refusal {
        let service = path.trim_start_matches('/').split('/').next().unwrap_or_default();
        let siblings = self.methods.values().find(|method| method.parent_service().full_name() == service);
        let message = match siblings.map(MethodDescriptor::parent_service) {
            Some(service) => {
                let names: Vec<_> = service.methods().map(|method| method.name().to_owned()).collect();
                format!("there is no such method: {} has {}", service.name(), names.join(", "))
            }
            None if is_for_console(path) => {
                "this node has no console: run `tidemark console`, or see console.enabled".to_owned()
            }
            None => "there is no such path: a call is POST /tidemark.v1.<Service>/<Method>".to_owned(),
        };
        Refusal::new(StatusCode::NOT_FOUND, ApiError::Transport { code: Code::Unimplemented, message })
    }

    fn cors(&self) -> CorsLayer {
        let guard = Arc::clone(&self.guard);
        let sent =
            [protocol::CONNECT_VERSION, connect::TIMEOUT, "grpc-timeout", "x-grpc-web", "x-user-agent"];
        let sent = sent.into_iter().chain(connect::REQUEST_METADATA).map(HeaderName::from_static);
        let answered = ["grpc-status", "grpc-message", "grpc-status-details-bin", INCARNATION_KEY];
        CorsLayer::new()
            .allow_origin(AllowOrigin::predicate(move |origin, _| guard.allows(origin)))
            .allow_methods([Method::POST])
            .allow_headers(Vec::from_iter(sent.chain([AUTHORIZATION, CONTENT_TYPE, CONTENT_ENCODING])))
            .expose_headers(answered.map(HeaderName::from_static))
            .max_age(PREFLIGHT_AGE_MAX)
    }
}

impl<S> tower::Layer<S> for Layer
where
    S: tower::Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
    S: Clone + Send + Sync + 'static,
    S::Future: Send,
{
    type Service = Service<S>;

    fn layer(&self, grpc: S) -> Service<S> {
        let (layer, called) = (self.clone(), Handler::new(grpc.clone()));
        let answer = service_fn(move |request: Request<Body>| {
            let answer = layer.clone().answer(called.clone(), request);
            answer.map(|answer| Ok::<_, Infallible>(answer.unwrap_or_else(Refusal::into_response)))
        });
        // A packed stream would hold messages back.
        let is_whole =
            |_: StatusCode, _: Version, headers: &HeaderMap, _: &Extensions| protocol::is_whole(headers);
        let compression = CompressionLayer::new()
            .quality(CompressionLevel::Fastest)
            .compress_when(SizeAbove::new(COMPRESS_ABOVE_BYTES + 1).and(is_whole));
        let http = ServiceBuilder::new()
            .layer(self.cors())
            .map_response(|response: Response<_>| restore_status(response.map(Body::new)))
            .layer(compression)
            .map_response(remember_status)
            .service(answer);
        let (http, console) = (Handler::new(http), self.console.clone());
        Service { grpc, others: Arc::new(Others { http, console, guard: Arc::clone(&self.guard) }) }
    }
}

fn remember_status(mut response: Response<Body>) -> Response<Body> {
    let status = response.status();
    response.extensions_mut().insert(status);
    response
}

/// Compression sets the status 406 if the caller accepts no encoding of ours. By then the call has taken effect, so it must not
/// look refused.
fn restore_status(mut response: Response<Body>) -> Response<Body> {
    if let Some(status) = response.extensions_mut().remove() {
        *response.status_mut() = status;
    }
    response
}

fn is_for_console(path: &str) -> bool {
    path == "/" || path.strip_prefix(CONSOLE).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The gRPC services `S` behind a [`Layer`].
#[derive(Clone)]
pub struct Service<S> {
    grpc: S,
    /// Shared, because the server clones this service for each gRPC call.
    others: Arc<Others>,
}

/// What answers everything but gRPC.
struct Others {
    http: Handler,
    console: Option<Handler>,
    guard: Arc<Guard>,
}

impl<S> tower::Service<Request<Body>> for Service<S>
where
    S: tower::Service<Request<Body>, Response = Response<Body>, Error = Infallible>,
{
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Either<S::Future, BoxFuture<'static, Result<Response<Body>, Infallible>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        self.grpc.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        if protocol::is_grpc(&request) {
            return Either::Left(self.grpc.call(request));
        }
        if request.version() < Version::HTTP_2 {
            request = request.map(|body| Body::new(Lingering(body)));
        }
        let Others { http, console, guard } = &*self.others;
        let handler = console.as_ref().filter(|_| is_for_console(request.uri().path())).unwrap_or(http);
        Either::Right(match guard.check(&request) {
            Ok(()) => handler.clone().oneshot(request).boxed(),
            Err(refusal) => std::future::ready(Ok(refusal.into_response())).boxed(),
        })
    }
}
