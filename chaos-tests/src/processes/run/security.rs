//! `chaos run --secure`: nodes and clients encrypt, access is enforced, and all clients show a token.
//!
//! A process has one cluster, and makes its clients in many places. So the secrets are a global, which those places ask.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::OnceLock,
    time::Duration,
};

use tidemark_client::{Client, Credentials, Options, Tls, v1};
use tidemark_local_cluster::Cluster;
use tidemark_server::certificate_authority::Authority;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint};

use crate::processes::{Error, servers::PATIENCE};

const LIFETIME: Duration = Duration::from_secs(7 * 86_400);

/// The file of the authority, and the token of an administrator.
static SECRETS: OnceLock<(PathBuf, String)> = OnceLock::new();

/// The flags of nodes whose certificates are in `directory`. They take plain text too, in which they are asked whether they are up.
pub(super) fn arguments(directory: &Path) -> Vec<String> {
    let files = [
        ("tls-certificate", "node.pem"),
        ("tls-key", "node.key"),
        ("peer-tls-ca", "ca.pem"),
        ("peer-tls-certificate", "node.pem"),
        ("peer-tls-key", "node.key"),
    ];
    files.map(|(flag, file)| format!("--{flag}={}", directory.join(file).display())).into()
}

/// Writes one certificate for all `hosts`.
pub(super) fn write_certificates(directory: &Path, hosts: &[String]) -> io::Result<()> {
    let authority = Authority::new().map_err(io::Error::other)?;
    let issued = authority.issue(hosts, LIFETIME).map_err(io::Error::other)?;
    fs::write(directory.join("ca.pem"), authority.certificate(LIFETIME).map_err(io::Error::other)?)?;
    fs::write(directory.join("node.pem"), issued.certificate)?;
    fs::write(directory.join("node.key"), issued.key)
}

/// Makes a cluster that runs enforce access.
pub(super) async fn enforce(cluster: &Cluster, directory: &Path) -> Result<(), Error> {
    let (ca, credentials) = (directory.join("ca.pem"), Credentials::token_file(cluster.admin_token_file(1)));
    let options = Options { request_timeout: PATIENCE, ..Options::new([cluster.client_address(1)]) };
    let root = Client::connect(with(options, ca.clone(), credentials)).await?;
    root.put_user(v1::User { name: "chaos".into(), roles: vec!["admin".into()], ..Default::default() })
        .await?;
    let issued =
        root.issue_token(v1::IssueTokenRequest { user: "chaos".into(), ..Default::default() }).await?;
    root.set_access(v1::AccessMode::Enforced, v1::AuditLevel::Use).await?;
    SECRETS.get_or_init(|| (ca, issued.secret));
    Ok(())
}

/// Nothing unless the cluster is secured.
pub(in crate::processes) fn admin_token() -> Option<&'static str> {
    SECRETS.get().map(|(_, token)| &**token)
}

/// The same options, for the cluster of this process.
pub(in crate::processes) fn secured(options: Options) -> Options {
    match SECRETS.get() {
        Some((ca, token)) => with(options, ca.clone(), Credentials::token(token)),
        None => options,
    }
}

/// The way to a node of the cluster of this process.
pub(in crate::processes) fn endpoint(address: &str) -> Endpoint {
    let scheme = if SECRETS.get().is_some() { "https" } else { "http" };
    let endpoint = Endpoint::from_shared(format!("{scheme}://{address}")).expect("it is an address");
    let Some((ca, _)) = SECRETS.get() else { return endpoint };
    let ca = Certificate::from_pem(fs::read(ca).expect("the file stays as long as the cluster"));
    endpoint
        .tls_config(ClientTlsConfig::new().ca_certificate(ca))
        .expect("this process has made the certificate")
}

fn with(options: Options, ca: PathBuf, credentials: Credentials) -> Options {
    Options { tls: Some(Tls { ca: Some(ca), identity: None }), credentials: Some(credentials), ..options }
}
