//! `GET /healthz`: the gRPC health check for load balancers and probes that speak only HTTP.

use http::{Response, StatusCode};
use tonic::body::Body;
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};

use crate::{connect::whole_response, layer::Handler};

pub(crate) const PATH: &str = "/healthz";

pub(crate) async fn answer(grpc: Handler) -> Response<Body> {
    let checked = HealthClient::new(grpc).check(HealthCheckRequest::default()).await;
    let (status, text) = match checked.map(|answer| answer.get_ref().status()) {
        Ok(ServingStatus::Serving) => (StatusCode::OK, "serving\n"),
        Ok(_) | Err(_) => (StatusCode::SERVICE_UNAVAILABLE, "not serving\n"),
    };
    whole_response(status, "text/plain", text.into())
}
