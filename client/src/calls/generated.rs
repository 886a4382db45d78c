//! A connection for the generated gRPC clients, for programs that decide about repeats themselves.

use std::time::Duration;

use tidemark_proto::grpc_timeout;
use tokio::time::timeout;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tower::util::BoxCloneSyncService;
use tower::{ServiceExt, service_fn};

use crate::client::Client;
use crate::node::failure_of;

impl Client {
    /// A channel for the generated clients, such as `EventStoreClient::new(client.channel())`. It has this client's encryption and
    /// credentials. Each call goes once to the node that the client prefers, and a failure turns the next call to another node.
    pub fn channel(&self) -> BoxCloneSyncService<Request<Body>, Response<Body>, Status> {
        let client = self.clone();
        BoxCloneSyncService::new(service_fn(move |request: Request<Body>| {
            let client = client.clone();
            async move {
                let node = client.topology().preferred();
                let learn = |status: &Status| client.topology().learn_from(&node, &failure_of(status));
                let patience = grpc_timeout(request.headers()).unwrap_or(Duration::MAX);
                let response = timeout(patience, node.channel().oneshot(request)).await;
                let response = response
                    .unwrap_or_else(|_| Err(Status::cancelled("Timeout expired")))
                    .inspect_err(learn)?;
                if let Some(status) = Status::from_header_map(response.headers())
                    .filter(|status| status.code() != tonic::Code::Ok)
                {
                    learn(&status);
                }
                Ok(response)
            }
        }))
    }
}
