//! One request to the console: what it asks for, who sends it, and how it calls the API.

use std::time::Duration;

use axum::{
    body::Bytes,
    http::{Extensions, HeaderMap, Method, Uri, uri::Authority},
};
use futures::future::BoxFuture;
use tidemark_proto::{
    ApiError, UnknownCause,
    encoded::{self, Call, Unary},
    names::{matches, matches_boundary},
    v1::{self, AccessMode, NodeState, Right, read_consistency::Level},
};
use tonic::Request;

use crate::{Api, Credentials, Visitor, caller::Login, links, params::Params, proxy};

/// How long one part of a page may take.
pub(crate) const READ_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a change may take. An election fits into it.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Visit {
    pub(crate) api: Api,
    pub(crate) credentials: Credentials,
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    pub(crate) host: Authority,
    pub(crate) headers: HeaderMap,
    pub(crate) extensions: Extensions,
    pub(crate) params: Params,
    pub(crate) login: Option<Login>,
    /// Nothing until the visitor is admitted.
    pub(crate) caller: Option<v1::GetCallerResponse>,
    /// Unspecified if the node does not say.
    pub(crate) node: v1::GetNodeStateResponse,
}

impl Visit {
    /// A call of a page, or the change of a form.
    pub(crate) async fn call<M: Unary>(&self, message: M) -> Result<M::Response, ApiError> {
        let request = self.request(message.to_call());
        Ok(M::response(self.send(request, self.method == Method::POST).await?)?)
    }

    /// A call that changes nothing, even if it serves a form.
    pub(crate) async fn read<M: Unary>(&self, request: Request<M>) -> Result<M::Response, ApiError> {
        Ok(M::response(self.send(request.map(|message| message.to_call()), false).await?)?)
    }

    fn send(
        &self,
        mut request: Request<Call>,
        is_change: bool,
    ) -> BoxFuture<'static, Result<Bytes, ApiError>> {
        let (timeout, timed_out) = if is_change {
            (CHANGE_TIMEOUT, ApiError::OutcomeUnknown { cause: UnknownCause::Deadline })
        } else {
            (READ_TIMEOUT, ApiError::DeadlineExceeded)
        };
        request.set_timeout(timeout);
        let response = tokio::time::timeout(timeout, encoded::send(self.api.clone(), request, usize::MAX));
        Box::pin(async move { Ok(response.await.map_err(|_elapsed| timed_out)??.into_inner()) })
    }

    /// A call in the visitor's name, without a deadline.
    pub(crate) fn request<M>(&self, message: M) -> Request<M> {
        let mut request = Request::from_parts(Default::default(), self.extensions.clone(), message);
        if let Some(login) = &self.login {
            request.metadata_mut().insert("authorization", login.authorization());
        }
        request
    }

    pub(crate) fn visitor(&self) -> Visitor {
        self.extensions.get().copied().unwrap_or_default()
    }

    /// In the browser, whether the node or a proxy terminates TLS.
    pub(crate) fn is_https(&self) -> bool {
        self.visitor().is_encrypted || proxy::is_https(&self.headers)
    }

    pub(crate) fn prefix(&self) -> &str {
        proxy::prefix(&self.headers)
    }

    /// The boundary that the path names.
    pub(crate) fn boundary(&self) -> &str {
        self.params.text("boundary")
    }

    pub(crate) fn has_leader(&self) -> bool {
        matches!(self.node.state(), NodeState::Serving | NodeState::Unspecified)
    }

    /// Linearizable, or what this node has while there is no leader.
    pub(crate) fn consistency(&self) -> Option<v1::ReadConsistency> {
        if self.has_leader() { None } else { local() }
    }

    pub(crate) fn is_open(&self) -> bool {
        self.caller.as_ref().is_some_and(|caller| caller.mode() == AccessMode::Open)
    }

    /// Whether the caller has `right` in the boundary, or in the cluster if that is empty. Pages ask first where most callers
    /// would be refused, because the audit lists each refusal.
    pub(crate) fn is_granted(&self, right: Right, boundary: &str) -> bool {
        self.has_grant(right, |grant| matches_boundary(&grant.boundary, boundary))
    }

    /// Whether to offer an action that needs `right`. The node decides again when it is taken.
    pub(crate) fn may(&self, right: Right, boundary: &str) -> bool {
        !self.is_enforced() || self.is_granted(right, boundary)
    }

    /// The events of a boundary, or its settings for a visitor who may not read them.
    pub(crate) fn link_to(&self, boundary: &str) -> String {
        if self.may(Right::Read, boundary) {
            links::boundary(boundary)
        } else {
            links::tab(boundary, "settings")
        }
    }

    pub(crate) fn may_create_boundaries(&self) -> bool {
        !self.is_enforced() || self.has_grant(Right::Manage, |_| true)
    }

    /// For the group that the path names.
    pub(crate) fn may_consume(&self) -> bool {
        let covers = |grant: &v1::Grant| {
            matches_boundary(&grant.boundary, self.boundary())
                && (grant.names.is_empty() || matches(&grant.names, self.params.text("group")))
        };
        !self.is_enforced() || self.has_grant(Right::Consume, covers)
    }

    fn is_enforced(&self) -> bool {
        self.caller.as_ref().is_none_or(|caller| caller.mode() == AccessMode::Enforced)
    }

    fn has_grant(&self, right: Right, covers: impl Fn(&v1::Grant) -> bool) -> bool {
        let mut grants = self.caller.iter().flat_map(|caller| &caller.grants);
        grants.any(|grant| grant.rights().any(|own| own == Right::Admin || (own == right && covers(grant))))
    }

    /// Where programs reach the API.
    pub(crate) fn api_url(&self) -> String {
        match &self.credentials {
            Credentials::OfConnection { url } => url.clone(),
            Credentials::OfVisitor if self.is_https() => format!("https://{}{}", self.host, self.prefix()),
            Credentials::OfVisitor => format!("http://{}{}", self.host, self.prefix()),
        }
    }
}

pub(crate) fn local() -> Option<v1::ReadConsistency> {
    Some(v1::ReadConsistency { level: Some(Level::Local(v1::Local {})) })
}
