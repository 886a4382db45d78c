//! How a running cluster is reached: by flags, else by variables, else by a profile.

use std::{path::PathBuf, time::Duration};

use clap::Args;
use tidemark_client::{Client, ClientBuilder, ClusterIdentity, Credentials, Discovery, Error, Options, Tls};

use super::profile::{Profile, Profiles};
use crate::exit::CliError;

pub const HEADING: &str = "Connection";

const TIMEOUT_SECONDS: u64 = 15;

/// The flags of every command that talks to a cluster.
#[derive(Args, Debug, Clone)]
pub struct Connection {
    /// Client addresses of nodes; with https:// before them they are encrypted. One is enough; the others are discovered
    /// [default: those of the profile, else 127.0.0.1:7400].
    #[arg(long, global = true, help_heading = HEADING, env = "TIDEMARK_URL", value_delimiter = ',', value_name = "HOST:PORT,…")]
    pub url: Vec<String>,
    /// Timeout of one request, including retries [default: 15, and longer while a large request or response still moves].
    #[arg(long, global = true, help_heading = HEADING, value_name = "SECONDS")]
    pub timeout: Option<u64>,
    /// Talks only to the cluster with this identity, which `tidemark cluster status` shows [env: TIDEMARK_CLUSTER_IDENTITY].
    #[arg(long, global = true, help_heading = HEADING, value_name = "IDENTITY")]
    cluster_identity: Option<ClusterIdentity>,
    /// A saved connection, see `tidemark profile` [env: TIDEMARK_PROFILE].
    #[arg(long, global = true, help_heading = HEADING, value_name = "NAME")]
    profile: Option<String>,
    /// The authority that signed the certificates of the nodes; encrypts [env: TIDEMARK_CA].
    #[arg(long, global = true, help_heading = HEADING, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// A certificate that stands for a user [env: TIDEMARK_CLIENT_CERTIFICATE].
    #[arg(long, global = true, help_heading = HEADING, value_name = "FILE", requires = "client_key")]
    client_certificate: Option<PathBuf>,
    /// The key of that certificate [env: TIDEMARK_CLIENT_KEY].
    #[arg(long, global = true, help_heading = HEADING, value_name = "FILE", requires = "client_certificate")]
    client_key: Option<PathBuf>,
    /// A file with a token, a JWT, or a node's admin.token [env: TIDEMARK_TOKEN_FILE, or the token itself in TIDEMARK_TOKEN].
    #[arg(long, global = true, help_heading = HEADING, value_name = "FILE")]
    token_file: Option<PathBuf>,
}

impl Connection {
    pub async fn client(&self) -> Result<Client, CliError> {
        self.connect(self.options()?).await
    }

    /// A client of the given nodes and no others.
    pub async fn client_of_these(&self) -> Result<Client, CliError> {
        self.connect(Options { discovery: Discovery::GivenOnly, ..self.options()? }).await
    }

    /// A client for a read. A local one is about the given nodes, so it does not go to the leader.
    pub async fn client_to_read(&self, is_local: bool) -> Result<Client, CliError> {
        if is_local { self.client_of_these().await } else { self.client().await }
    }

    /// A client with these options, of the cluster that was named.
    pub(crate) async fn connect(&self, options: Options) -> Result<Client, CliError> {
        crate::output::show_log();
        let has_certificate = options.tls.as_ref().is_some_and(|tls| tls.identity.is_some());
        let builder = ClientBuilder::from_environment()?
            .options(options)
            .transfers_outlast_timeout(self.timeout.is_none());
        let builder = self.cluster_identity.into_iter().fold(builder, ClientBuilder::cluster_identity);
        builder.connect().await.map_err(|error| with_advice(error, has_certificate))
    }

    pub fn options(&self) -> Result<Options, CliError> {
        let (_, profile) = self.profile(&Profiles::load()?)?.unwrap_or_default();
        let of_variables = ClientBuilder::from_environment()?.get_options().clone();
        let Tls { ca, identity } = of_variables.tls.unwrap_or_default();
        let own_identity = self.client_certificate.clone().zip(self.client_key.clone()).or(identity);
        // A token would take the place of a certificate that was asked for.
        let saved_token = profile.token_file.clone().filter(|_| own_identity.is_none());
        let tls = Tls {
            ca: self.ca.clone().or(ca).or(profile.ca.clone()),
            identity: own_identity.or(profile.client_certificate.clone().zip(profile.client_key.clone())),
        };
        let addresses = match (&*self.url, &*profile.url) {
            ([], []) => of_variables.addresses,
            ([], saved) => saved.to_vec(),
            (given, _) => {
                given.iter().map(|address| profile.address_like(address).unwrap_or(address).clone()).collect()
            }
        };
        let token_file = |path: &Option<PathBuf>| path.clone().map(Credentials::token_file);
        Ok(Options {
            request_timeout: Duration::from_secs(self.timeout.unwrap_or(TIMEOUT_SECONDS).max(1)),
            // Accept any message size that a node is configured for.
            max_message_bytes: usize::MAX,
            tls: (tls != Tls::default()).then_some(tls),
            credentials: token_file(&self.token_file)
                .or(of_variables.credentials)
                .or(token_file(&saved_token)),
            ..Options::new(addresses)
        })
    }

    /// The profile that counts, with its name. One that lacks an address that was given is left aside unless the flag names it, so
    /// that no credentials go to another cluster.
    pub(super) fn profile(&self, profiles: &Profiles) -> Result<Option<(String, Profile)>, CliError> {
        let of_variable = std::env::var("TIDEMARK_PROFILE").ok().filter(|name| !name.is_empty());
        let Some(name) = self.profile.clone().or(of_variable).or(profiles.current.clone()) else {
            return Ok(None);
        };
        let profile = profiles.get(&name)?.clone();
        let counts =
            self.profile.is_some() || self.url.iter().all(|address| profile.address_like(address).is_some());
        Ok(counts.then_some((name, profile)))
    }
}

/// A node that refuses a client certificate only closes the connection, so the client cannot tell why.
fn with_advice(error: Error, has_certificate: bool) -> CliError {
    if has_certificate && matches!(error, Error::Unavailable { .. }) {
        return CliError::from(error)
            .advise("if the node runs and refuses the client certificate, its log says why");
    }
    error.into()
}
