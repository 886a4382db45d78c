//! Fills in the methods of a service that no test calls.

/// Writes each method as `async_trait` would, which does not look into macros. It answers `UNIMPLEMENTED`.
macro_rules! stubs {
    ($($method:ident($request:ty) -> $response:ty;)*) => {$(
        fn $method<'own: 'call, 'call>(
            &'own self,
            _: tonic::Request<$request>,
        ) -> futures::future::BoxFuture<'call, Result<tonic::Response<$response>, tonic::Status>>
        where
            Self: 'call,
        {
            Box::pin(std::future::ready(Err(tonic::Status::unimplemented(stringify!($method)))))
        }
    )*};
}

pub(super) use stubs;
