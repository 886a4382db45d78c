//! Secures the nodes that `tidemark bench` and `tidemark demo` start on this machine.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use tidemark_client::{Client, Credentials, Options, Tls};
use tidemark_local_cluster::Cluster;
use tidemark_proto::v1::{IssueTokenRequest, User};
use tidemark_server::certificate_authority::Authority;

use super::{grant, profile::write_private};
use crate::exit::CliError;

const LIFETIME: Duration = Duration::from_secs(86_400);

/// A certificate for loopback, in files.
pub struct Certificates(PathBuf);

impl Certificates {
    pub fn new(directory: &Path) -> Result<Self, CliError> {
        let authority = Authority::new().map_err(CliError::Certificate)?;
        let issued = authority.issue(&["127.0.0.1".to_owned()], LIFETIME).map_err(CliError::Certificate)?;
        let ca = authority.certificate(LIFETIME).map_err(CliError::Certificate)?;
        for (name, pem) in [("ca.pem", ca), ("node.pem", issued.certificate), ("node.key", issued.key)] {
            write_private(&directory.join(name), &pem)?;
        }
        Ok(Self(directory.to_owned()))
    }

    /// Makes a node take TLS from its next start on, and plain text as before.
    pub fn give_to(&self, cluster: &mut Cluster, id: u64) {
        let path = |name: &str| self.0.join(name).display().to_string();
        let variables = [
            ("TLS_CERTIFICATE", path("node.pem")),
            ("TLS_KEY", path("node.key")),
            ("INSECURE", "true".to_owned()),
        ];
        cluster.set_variables(id, variables.map(|(name, value)| (format!("TIDEMARK_{name}"), value)));
    }

    /// A client that encrypts, of the first node's administrator.
    pub async fn administrator(&self, cluster: &Cluster) -> Result<Client, CliError> {
        let options = self.options(cluster, Credentials::token_file(cluster.admin_token_file(1)));
        Ok(Client::connect(Options { addresses: vec![cluster.client_address(1)], ..options }).await?)
    }

    /// Creates a user with one grant; gives a client with a token of it, and the id of that.
    pub async fn user(&self, cluster: &Cluster, name: &str, grant: &str) -> Result<(Client, u64), CliError> {
        let (admin, grant) =
            (self.administrator(cluster).await?, grant::parse(grant).map_err(CliError::Refused)?);
        admin.put_user(User { name: name.to_owned(), grants: vec![grant], ..User::default() }).await?;
        let issued =
            admin.issue_token(IssueTokenRequest { user: name.to_owned(), ..Default::default() }).await?;
        let client = Client::connect(self.options(cluster, Credentials::token(issued.secret))).await?;
        Ok((client, issued.token.unwrap_or_default().id))
    }

    fn options(&self, cluster: &Cluster, credentials: Credentials) -> Options {
        let tls = Tls { ca: Some(self.0.join("ca.pem")), identity: None };
        Options { tls: Some(tls), credentials: Some(credentials), ..Options::new(cluster.client_addresses()) }
    }
}
