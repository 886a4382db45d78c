//! How a node is secured: its certificate for clients, its `admin.token`, and whether it enforces access by itself.

use std::{
    fs,
    io::{self, Write},
    os::unix::fs::{MetadataExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

use tidemark_proto::v1::NodeAccess;
use tidemark_raft::network::tls::{Certificates, Entrance, HttpVersions, ServerCertificate};

use crate::{
    access::{self, AdminToken, KeySource, OidcOptions},
    config::Config,
};

const ADMIN_TOKEN_FILE: &str = "admin.token";

/// Which connections a port takes, and with which certificate.
#[derive(Clone)]
pub(in crate::node) struct Port {
    pub(in crate::node) entrance: Entrance,
    pub(in crate::node) certificate: Option<ServerCertificate>,
}

impl Port {
    pub(in crate::node) fn of_clients(config: &Config, certificate: Option<ServerCertificate>) -> Self {
        let handshake = Duration::from_millis(config.limits.handshake_ms);
        let versions = if config.http.enabled { HttpVersions::Both } else { HttpVersions::Two };
        Self { entrance: Entrance { takes_plain: config.insecure, handshake, versions }, certificate }
    }

    /// A port that takes plain text asks for no credentials either.
    pub(in crate::node) fn of_metrics(config: &Config, certificate: Option<ServerCertificate>) -> Self {
        let takes_plain =
            config.insecure || config.metrics.listen.as_ref().is_none_or(|address| address.is_loopback());
        let Self { entrance, certificate } = Self::of_clients(config, certificate);
        Self { entrance: Entrance { takes_plain, versions: HttpVersions::One, ..entrance }, certificate }
    }
}

pub(in crate::node) fn access_options(
    config: &Config,
    (certificate, peer_certificates): (Option<ServerCertificate>, Option<Certificates>),
    admin_token: Option<AdminToken>,
) -> access::Options {
    let (peer_tls, has_members) = (&config.peer_tls, config.peer_address().is_some());
    let node = NodeAccess {
        node_id: 0,
        enforces: !config.insecure && config.client_address().is_some_and(|address| !address.is_loopback()),
        clients_in_clear: config.insecure || !config.tls.is_on(),
        clients_encrypted: config.tls.is_on(),
        members_in_clear: has_members && (!peer_tls.is_on() || peer_tls.optional),
        members_encrypted: has_members && peer_tls.is_on(),
    };
    let subscriptions_max = Some(config.limits.subscriptions);
    access::Options {
        node,
        admin_token,
        oidc: oidc_options(config),
        oidc_ca: config.oidc.ca.clone(),
        oidc_audience_claim: Some(config.oidc.audience_claim.clone()),
        certificate,
        peer_certificates,
        subscriptions_max,
    }
}

fn oidc_options(config: &Config) -> Option<OidcOptions> {
    let oidc = config.oidc.clone();
    let keys = match oidc.keys_url().ok()? {
        Some(url) => KeySource::Url(url),
        None => KeySource::File(oidc.keys?.into()),
    };
    Some(OidcOptions { issuer: oidc.issuer?, audience: oidc.audience?, keys, roles_claim: oidc.roles_claim })
}

/// An existing directory keeps its mode, because a backup agent may rely on it.
pub(in crate::node) fn warn_if_shared(data_dir: &Path) {
    if fs::metadata(data_dir).is_ok_and(|found| found.mode() & 0o077 != 0) {
        tracing::warn!(path = %data_dir.display(), "other accounts can access the data directory: restrict it with chmod 700");
    }
}

/// The file `admin.token`, which goes when this is dropped.
pub(in crate::node) struct AdminTokenFile(PathBuf);

impl AdminTokenFile {
    /// Replaces the token of the last start. Call it only with the lock of `data_dir`. A node runs without one, too.
    pub(in crate::node) fn write(config: &Config, data_dir: &Path) -> Option<(Self, AdminToken)> {
        let (file, token) = (Self(data_dir.join(ADMIN_TOKEN_FILE)), AdminToken::generate());
        // A file that is left may have other permissions, or be open somewhere.
        let _ = fs::remove_file(&file.0);
        if !config.access.admin_token {
            return None;
        }
        match file.create(&token) {
            Ok(()) => {
                tracing::info!(path = %file.0.display(), "wrote the token of this node's administrator")
            }
            Err(error) => {
                tracing::warn!(path = %file.0.display(), %error, "cannot write the token of this node's administrator");
                return None;
            }
        }
        Some((file, token))
    }

    fn create(&self, token: &AdminToken) -> io::Result<()> {
        let mut file = fs::File::options().write(true).create_new(true).mode(0o600).open(&self.0)?;
        file.write_all(token.text().as_bytes())?;
        file.write_all(b"\n")
    }
}

impl Drop for AdminTokenFile {
    fn drop(&mut self) {
        // One that stays is valid nowhere.
        let _ = fs::remove_file(&self.0);
    }
}
