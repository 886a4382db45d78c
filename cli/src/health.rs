//! `tidemark health`: asks the node on this machine whether it is ready.

use std::{
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::Args;
use hyper_util::rt::TokioIo;
use serde_json::json;
use tidemark_proto::{
    tls::{Pinned, first_in, grpc_client, provider},
    with_causes,
};
use tidemark_server::config::Address;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tonic::transport::Endpoint;
use tonic_health::pb::{
    HealthCheckRequest, health_check_response::ServingStatus, health_client::HealthClient,
};
use tower::{BoxError, service_fn};

use crate::{
    exit::{CliError, file_error},
    output::Output,
    server::{KeyFlags, NO_CLIENT_PORT},
};

/// Asks the node on this machine whether it is ready
///
/// Give it the configuration of the node, as for `tidemark server`. It needs no credentials, and trusts the certificate in that
/// configuration. Exits with 0 if the node is ready, even without a quorum, and with 1 if it is not or does not respond.
#[derive(Args, Debug)]
pub struct HealthArgs {
    /// The node's configuration file (TOML).
    #[arg(long, env = "TIDEMARK_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// How long to wait for the response.
    #[arg(long, default_value_t = 5, value_name = "SECONDS")]
    timeout: u64,
    #[command(flatten)]
    keys: KeyFlags,
}

/// Runs the command.
pub async fn run(args: HealthArgs, output: Output) -> Result<(), CliError> {
    let config = args.keys.load(args.config)?.config;
    let address = reachable(config.client_address().ok_or(NO_CLIENT_PORT)?);
    let tls = config
        .tls
        .certificate
        .as_deref()
        .map(|path| trusting(path).map_err(std::io::Error::other).map_err(file_error("use", path)));
    let asked =
        tokio::time::timeout(Duration::from_secs(args.timeout), ask(&address, tls.transpose()?)).await;
    let problem = match asked {
        Ok(Ok(ServingStatus::Serving)) => None,
        Ok(Ok(_)) => Some(format!(
            "the node at {address} is recovering, building its indexes, drained or stopping, or its disk is unhealthy: see its log"
        )),
        Ok(Err(error)) => Some(
            with_causes(&format!("cannot ask the node at {address}: {error}"), &*error)
                + "; check that it runs with this configuration (--config)",
        ),
        Err(_) => Some(format!("the node at {address} has not responded within {} s", args.timeout)),
    };
    let is_ready = problem.is_none();
    output.result(
        &json!({ "ready": is_ready, "problem": problem }),
        if is_ready { "ready" } else { "not ready" },
    )?;
    // Docker's HEALTHCHECK defines only the codes 0 and 1.
    problem.map_or(Ok(()), |problem| Err(CliError::Refused(problem)))
}

fn reachable(listen: &Address) -> Address {
    let host = match listen.host.parse() {
        Ok(IpAddr::V4(Ipv4Addr::UNSPECIFIED)) => Ipv4Addr::LOCALHOST.to_string(),
        Ok(IpAddr::V6(Ipv6Addr::UNSPECIFIED)) => Ipv6Addr::LOCALHOST.to_string(),
        _ => listen.host.clone(),
    };
    Address::new(host, listen.port)
}

fn trusting(certificate: &Path) -> Result<TlsConnector, BoxError> {
    let pinned = Pinned::new(first_in(&std::fs::read(certificate)?)?, provider())?;
    Ok(Arc::new(grpc_client(provider(), pinned, None)?).into())
}

async fn ask(address: &Address, tls: Option<TlsConnector>) -> Result<ServingStatus, BoxError> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    let channel = match tls {
        None => endpoint.connect().await?,
        Some(tls) => {
            let address = address.to_string();
            let connect = move |_| {
                let (tls, connecting) = (tls.clone(), TcpStream::connect(address.clone()));
                async move {
                    let socket = connecting.await?;
                    tls.connect(socket.peer_addr()?.ip().into(), socket).await.map(TokioIo::new)
                }
            };
            endpoint.connect_with_connector(service_fn(connect)).await?
        }
    };
    Ok(HealthClient::new(channel).check(HealthCheckRequest::default()).await?.get_ref().status())
}
