//! Reaches members at new addresses. Changing the membership needs a quorum, which a cluster lacks when most members have moved.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    future::{Ready, ready},
    sync::Arc,
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidemark_proto::peer::peer_server;
use tidemark_raft::{
    network::{FROM_ADDRESS, grpc::GrpcTransport, traffic::Traffic},
    peer::{Lane, Peer, PeerAddress, Transport},
    stores::Stores,
};
use tonic::{Status, body::Body, codegen::http, server::NamedService};

use crate::config::Address;

/// A wrong address is harmless: each call names its cluster, member and store, and any other node refuses it.
pub(in crate::node) struct MovedMembers {
    pub(in crate::node) transport: GrpcTransport,
    pub(in crate::node) addresses: BTreeMap<u64, Address>,
}

impl Transport for MovedMembers {
    fn connect(&self, target: &PeerAddress, lane: Lane) -> Arc<dyn Peer> {
        let moved =
            self.moved_to(target.node_id).map(|address| PeerAddress { node_id: target.node_id, address });
        self.transport.connect(moved.as_ref().unwrap_or(target), lane)
    }

    fn is_refused(&self, target: &PeerAddress) -> BoxFuture<'static, bool> {
        let address = self.moved_to(target.node_id).unwrap_or_else(|| target.address.clone());
        self.transport.is_refused(&PeerAddress { node_id: target.node_id, address })
    }

    fn use_stores(&self, stores: Stores) {
        self.transport.use_stores(stores);
    }

    fn traffic(&self) -> Traffic {
        self.transport.traffic()
    }

    fn moved_to(&self, node_id: u64) -> Option<String> {
        self.addresses.get(&node_id).map(ToString::to_string)
    }
}

/// Stands in for the peer service of an empty node. It refuses each call, and notes the address of the latest caller.
#[derive(Clone, Default)]
pub(in crate::node) struct LatestCaller(Arc<Mutex<Option<Address>>>);

impl LatestCaller {
    pub(in crate::node) fn take(&self) -> Option<Address> {
        self.0.lock().take()
    }
}

impl NamedService for LatestCaller {
    const NAME: &str = peer_server::SERVICE_NAME;
}

impl tower::Service<http::Request<Body>> for LatestCaller {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = Ready<Result<Self::Response, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        if let Some(address) =
            request.headers().get(FROM_ADDRESS).and_then(|text| text.to_str().ok()?.parse().ok())
        {
            *self.0.lock() = Some(address);
        }
        ready(Ok(Status::unavailable("its data directory is empty, and it has not joined yet").into_http()))
    }
}
