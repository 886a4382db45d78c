//! One call of a client, which makes calls of `tidemark.v1` in that client's name.

use std::time::Duration;

use tidemark_proto::{ApiError, grpc_timeout, v1};
use tokio::time::Instant;
use tonic::{Request, Status};

use crate::{ADMIN_BOUNDARY, Passwords, Services, Store, error};

/// The clients for Go and Node.js send no deadline, and do not retry a read.
const LONG_TIMEOUT: Duration = Duration::from_secs(60);

/// How a method treats its calls.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Plain,
    /// It may search or wait for long.
    Long,
    /// It changes or lists users, which only known callers may do.
    Users,
}

pub(crate) struct Call<S: Store> {
    pub(crate) services: Services<S>,
    /// Its metadata and its extensions.
    pub(crate) head: Request<()>,
    pub(crate) deadline: Instant,
    caller: S::Caller,
}

/// Calls a method of `tidemark.v1`.
macro_rules! ask {
    ($call:expr, $method:ident($message:expr)) => {
        $call
            .services
            .store
            .$method($call.request($message))
            .await
            .map(tonic::Response::into_inner)
            .map_err(tidemark_proto::ApiError::from)
    };
}
pub(crate) use ask;

impl<S: Store> Call<S> {
    pub(crate) async fn begin<T>(
        services: &Services<S>,
        request: Request<T>,
        kind: Kind,
    ) -> Result<(Self, T), Status> {
        let (metadata, extensions, message) = request.into_parts();
        let timeout = grpc_timeout(metadata.as_ref()).or((kind == Kind::Long).then_some(LONG_TIMEOUT));
        let passwords = if kind == Kind::Users { Passwords::Always } else { Passwords::UnlessOpen };
        let head = Request::from_parts(metadata, extensions, ());
        match services.store.identify(&head, passwords, timeout).await {
            Ok((caller, deadline)) => {
                Ok((Self { services: services.clone(), head, deadline, caller }, message))
            }
            Err(error) => Err(error::status(error, head.metadata())),
        }
    }

    /// Checks the credentials again, and starts a new deadline.
    pub(crate) async fn renew(&mut self) -> Result<(), ApiError> {
        (self.caller, self.deadline) =
            self.services.store.identify(&self.head, Passwords::UnlessOpen, None).await?;
        Ok(())
    }

    pub(crate) fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.extensions_mut().insert(self.caller.clone());
        request
    }

    pub(crate) fn status(&self, error: ApiError) -> Status {
        error::status(error, self.head.metadata())
    }

    pub(crate) fn type_key(&self) -> &str {
        &self.services.event_type_key
    }

    /// Any caller may ask this, and it needs no leader. So it guards the responses that read nothing.
    pub(crate) async fn server_info(&self) -> Result<v1::GetServerInfoResponse, ApiError> {
        ask!(self, get_server_info(v1::GetServerInfoRequest::default()))
    }

    /// Whether `boundary` is the one that is always empty.
    pub(crate) async fn is_admin(&self, boundary: &str) -> Result<bool, ApiError> {
        Ok(boundary == ADMIN_BOUNDARY && self.server_info().await.map(|_| true)?)
    }

    /// The name of a boundary that can have events.
    pub(crate) async fn real(&self, boundary: String) -> Result<String, ApiError> {
        if self.is_admin(&boundary).await? {
            Err(ApiError::BoundaryInactive { boundary })
        } else {
            Ok(boundary)
        }
    }
}
