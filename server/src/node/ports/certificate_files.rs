//! Reads the certificates that a node shows members and clients, and notices when their files change.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use futures::future::BoxFuture;
use tidemark_raft::{
    Handle,
    environment::Environment,
    network::tls::{CertificateError, Certificates, ClientsPem, Pem, ServerCertificate},
};

use crate::{
    config::{Address, Config},
    node::StartError,
};

/// How often the files are read.
const READ_EVERY: Duration = Duration::from_secs(2);

/// An error is repeated every ten minutes.
const READS_PER_ERROR: u32 = 300;

/// Why what `tls` names cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TlsError {
    /// A file cannot be read.
    #[error("{source}")]
    File {
        /// The file.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// A file does not hold what it should.
    #[error("cannot use the files of [tls]: {0}")]
    Content(#[from] CertificateError),
    /// Every client would be a member.
    #[error(
        "tls.client_ca has an authority of peer_tls.ca, so clients could pose as members: `tidemark cert --client` makes another one"
    )]
    SharedAuthority,
}

/// With the authority of clients. Nothing if members show each other no certificates.
fn read_for_members(config: &Config) -> Result<Option<(Pem, Vec<u8>)>, StartError> {
    let tls = &config.peer_tls;
    let (Some(authority), Some(certificate), Some(key)) = (&tls.ca, &tls.certificate, &tls.key) else {
        return Ok(None);
    };
    let read = |setting, path: &PathBuf| {
        read_file(setting, path).map_err(|source| StartError::CertificateFile { path: path.clone(), source })
    };
    let pem = Pem {
        authority: read("peer_tls.ca", authority)?,
        certificate: read("peer_tls.certificate", certificate)?,
        key: read("peer_tls.key", key)?,
    };
    let clients = read_unchecked(config)?;
    if clients.as_ref().is_some_and(|clients| clients.shares_authority_with(&pem.authority)) {
        return Err(TlsError::SharedAuthority.into());
    }
    Ok(Some((pem, clients.and_then(|clients| clients.client_authority).unwrap_or_default())))
}

/// Nothing if clients do not encrypt.
fn read_for_clients(config: &Config) -> Result<Option<ClientsPem>, StartError> {
    read_for_members(config)?;
    Ok(read_unchecked(config)?)
}

fn read_unchecked(config: &Config) -> Result<Option<ClientsPem>, TlsError> {
    let (Some(certificate), Some(key)) = (&config.tls.certificate, &config.tls.key) else { return Ok(None) };
    let read = |setting, path: &Path| {
        read_file(setting, path).map_err(|source| TlsError::File { path: path.to_owned(), source })
    };
    let client_authority =
        config.tls.client_ca.as_deref().map(|path| read("tls.client_ca", path)).transpose()?;
    Ok(Some(ClientsPem {
        certificate: read("tls.certificate", certificate)?,
        key: read("tls.key", key)?,
        client_authority,
    }))
}

/// The error names the setting, for which the public errors have no field.
fn read_file(setting: &str, path: &Path) -> std::io::Result<Vec<u8>> {
    std::fs::read(path).map_err(|error| {
        std::io::Error::new(error.kind(), format!("cannot read {setting} {}: {error}", path.display()))
    })
}

/// The certificates for members to begin with.
pub(in crate::node) fn load(config: &Config) -> Result<Option<Certificates>, StartError> {
    let certificates = read_for_members(config)?
        .map(|(pem, clients)| Certificates::distrusting(&pem, &clients))
        .transpose()?;
    Ok(certificates
        .map(|certificates| if config.peer_tls.optional { certificates.optional() } else { certificates }))
}

/// The certificate for clients to begin with.
pub(in crate::node) fn load_for_clients(config: &Config) -> Result<Option<ServerCertificate>, StartError> {
    Ok(read_for_clients(config)?
        .as_ref()
        .map(ServerCertificate::new)
        .transpose()
        .map_err(TlsError::Content)?)
}

/// Takes over what the files of `peer_tls` say whenever they change, until the node stops.
pub(in crate::node) fn follow_for_members(
    config: &Config,
    certificates: Certificates,
    raft: Handle,
    environment: &Environment,
) {
    environment.executor.spawn(follow(config, Some(environment), read_for_members, move |(pem, clients)| {
        let own = raft.status().members.into_iter().find(|member| member.node_id == raft.identity().node_id);
        let address = own.and_then(|own| own.peer_address.parse::<Address>().ok());
        certificates
            .reload(&Certificates::distrusting(pem, clients)?, address.as_ref().map(|address| &*address.host))
    }));
}

/// The same for `tls`. The log says what clients will not accept.
pub(in crate::node) fn follow_for_clients(
    config: &Config,
    certificate: ServerCertificate,
    advertised: Address,
    environment: &Environment,
) {
    environment.executor.spawn(follow(config, Some(environment), read_for_clients, move |pem| {
        certificate.replace(pem)?;
        if !certificate.is_for(&advertised.host) {
            tracing::warn!(
                "tls.certificate is not for {}, which clients are told to call: set advertise to a name that it has",
                advertised.host
            );
        }
        Ok(())
    }));
}

/// The same on a standby, while the future is polled.
pub(in crate::node) fn follow_for_standby(
    config: &Config,
    certificate: ServerCertificate,
) -> BoxFuture<'static, ()> {
    follow(config, None, read_for_clients, move |pem| certificate.replace(pem))
}

fn follow<P: PartialEq + Send + 'static>(
    config: &Config,
    environment: Option<&Environment>,
    read: fn(&Config) -> Result<Option<P>, StartError>,
    replace: impl Fn(&P) -> Result<(), CertificateError> + Send + 'static,
) -> BoxFuture<'static, ()> {
    let (config, environment) = (Arc::new(config.clone()), environment.cloned());
    Box::pin(async move {
        let (mut known, mut is_readable, mut failures) = (None, true, 0_u32);
        loop {
            let config = Arc::clone(&config);
            let read = match &environment {
                Some(node) => node.blocking(move || read(&config)).await,
                None => read(&config),
            };
            let was_readable = std::mem::replace(&mut is_readable, read.is_ok());
            match read {
                // A certificate that was refused may only be waiting for its validity to begin.
                Ok(Some(pem)) if known.as_ref() != Some(&pem) || failures > 0 => {
                    let earlier = if known.as_ref() == Some(&pem) { failures } else { 0 };
                    let replaced = replace(&pem);
                    failures = if replaced.is_ok() { 0 } else { earlier + 1 };
                    match replaced {
                        Ok(()) if known.is_some() => {
                            tracing::info!("new connections use the new certificates")
                        }
                        // Not at the first read: files are exchanged one after another, and for a moment do not belong together.
                        Err(error) if earlier % READS_PER_ERROR == 1 => {
                            tracing::error!(%error, "cannot use the certificate files: correct them before the next restart");
                        }
                        Ok(()) | Err(_) => {}
                    }
                    known = Some(pem);
                }
                Err(error) if was_readable => tracing::warn!(%error, "the present certificates stay in use"),
                Ok(_) | Err(_) => {}
            }
            tokio::time::sleep(READ_EVERY).await;
        }
    })
}
