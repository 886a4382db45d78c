//! A node that serves the methods which a test gives it, of any service.

use std::collections::HashMap;
use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt, stream};
use parking_lot::Mutex;
use tidemark_client::{ApiError, Client, Discovery, Options};
use tonic::body::Body;
use tonic::codegen::http;
use tonic::server::Grpc;
use tonic::transport::{Server, server::TcpIncoming};
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::service_fn;

use super::Scripted;

type Handler = Box<dyn Fn(http::Request<Body>) -> BoxFuture<'static, http::Response<Body>> + Send>;

/// Its script gives the messages of an answer: on the wire, a unary answer is a stream of one.
pub type Method<M, T> = Arc<Scripted<M, Vec<Result<T, ApiError>>>>;

pub trait Message: prost::Message + Clone + Default + 'static {}
impl<M: prost::Message + Clone + Default + 'static> Message for M {}

pub struct AnyMethod {
    address: String,
    handlers: Mutex<HashMap<String, Handler>>,
    /// The header `authorization` of the latest request.
    pub authorization: Mutex<Option<http::HeaderValue>>,
}

impl AnyMethod {
    /// It ends with the runtime of the test.
    pub fn start() -> Arc<Self> {
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap().with_nodelay(Some(true));
        let address = incoming.local_addr().unwrap().to_string();
        let node = Arc::new(Self { address, handlers: Mutex::default(), authorization: Mutex::default() });
        let served = node.clone();
        let service = service_fn(move |request| served.serve(request).map(Ok::<_, Infallible>));
        tokio::spawn(Server::builder().serve_with_incoming(service, incoming));
        node
    }

    pub fn options(&self) -> Options {
        Options { discovery: Discovery::GivenOnly, ..super::options(&self.address) }
    }

    pub fn client(&self) -> Client {
        Client::connect_lazy(self.options()).unwrap()
    }

    /// Serves a method such as `Access/LogIn` with `answer`, until the test gives it a script.
    pub fn method<M: Message, T: Message>(&self, name: &str, answer: T) -> Method<M, T> {
        let method: Method<M, T> = Arc::new(Scripted::new(move |_, _| vec![Ok(answer.clone())]));
        let scripted = method.clone();
        let service = service_fn(move |request: Request<M>| {
            let answers = scripted.answer(request.into_inner()).into_iter();
            let answers: Vec<_> = answers.map(|answer| answer.map_err(Status::from)).collect();
            ready(Ok::<_, Status>(Response::new(stream::iter(answers))))
        });
        let handler: Handler = Box::new(move |request| {
            let (mut grpc, service) = (Grpc::new(ProstCodec::<T, M>::default()), service.clone());
            async move { grpc.server_streaming(service, request).await }.boxed()
        });
        self.handlers.lock().insert(format!("/tidemark.v1.{name}"), handler);
        method
    }

    fn serve(&self, request: http::Request<Body>) -> BoxFuture<'static, http::Response<Body>> {
        *self.authorization.lock() = request.headers().get("authorization").cloned();
        match self.handlers.lock().get(request.uri().path()) {
            Some(handler) => handler(request),
            None => ready(Status::unimplemented(request.uri().path()).into_http()).boxed(),
        }
    }
}
