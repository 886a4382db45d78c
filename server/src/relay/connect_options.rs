//! Turns the settings of `nats` into options of the NATS client: its servers, its login and its encryption.
//!
//! **Invariant**: the client gets URLs without their login, because it logs them, and no error here quotes a URL.

use std::{io, net::IpAddr, path::PathBuf};

use async_nats::ServerAddr;
use percent_encoding::percent_decode_str;

/// How NATS is reached.
#[derive(Default)]
pub(crate) struct ConnectOptions {
    /// The servers, separated by commas. They may have a login.
    pub(crate) urls: String,
    /// A file with a user's JWT and key.
    pub(crate) credentials: Option<PathBuf>,
    /// Certificates to trust instead of those of the system.
    pub(crate) tls_ca: Option<PathBuf>,
    /// This client's certificate and key.
    pub(crate) tls_identity: Option<(PathBuf, PathBuf)>,
    /// Refuses a server without TLS, even if nothing else asks for it.
    pub(crate) require_tls: bool,
}

/// Why the connection could not be set up.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The credentials cannot be read.
    #[error("read the NATS credentials in {}: {source}", path.display())]
    Credentials {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: io::Error,
    },
    /// A server of `nats.url` is not written as it must be.
    #[error(
        "server {number} of nats.url {why}: write nats://HOST:PORT or tls://HOST:PORT, with USER:PASSWORD@ or TOKEN@ before the \
         host to log in, and percent-encode other characters than letters and digits in the login"
    )]
    Url {
        /// Its place in the list, from 1.
        number: usize,
        /// What is wrong with it.
        why: &'static str,
    },
    /// The client cannot be made of what is configured.
    #[error("connect to NATS: {0}")]
    Client(#[from] async_nats::ConnectError),
}

/// What a URL has before its host, read as the NATS command line reads it.
#[derive(PartialEq)]
enum Login {
    Anonymous,
    Token(String),
    User { name: String, password: String },
}

impl ConnectOptions {
    /// Returns the client's options and its servers. It does all that can fail, and connects to nothing. The client reads the
    /// files of TLS at each attempt to connect.
    pub(crate) async fn prepare(
        &self,
    ) -> Result<(async_nats::ConnectOptions, Vec<ServerAddr>), ConnectError> {
        let (mut servers, login) = parse_servers(&self.urls)?;
        let mut client = match login {
            Login::Anonymous => async_nats::ConnectOptions::new(),
            Login::Token(token) => async_nats::ConnectOptions::with_token(token),
            Login::User { name, password } => {
                async_nats::ConnectOptions::with_user_and_password(name, password)
            }
        };
        if let Some(path) = &self.credentials {
            let unreadable = |source| ConnectError::Credentials { path: path.clone(), source };
            client = client.credentials_file(path).await.map_err(unreadable)?;
        }
        if let Some(path) = &self.tls_ca {
            client = client.add_root_certificates(path.clone());
        }
        if let Some((certificate, key)) = &self.tls_identity {
            client = client.add_client_certificate(certificate.clone(), key.clone());
        }
        let has_tls_settings = self.require_tls || self.tls_ca.is_some() || self.tls_identity.is_some();
        if has_tls_settings || servers.iter().any(ServerAddr::tls_required) {
            // The scheme makes the client encrypt all connections, also those to servers that it discovers. Its errors then name the
            // URL as the cause, and not an option that an operator does not have.
            servers = servers.into_iter().map(with_tls).collect();
            // A cluster announces its servers by address. Their certificates must have the name that we have called, or else that address.
            if servers.iter().any(|server| server.host().parse::<IpAddr>().is_ok()) {
                client = client.verify_discovered_servers_by_ip();
            }
        }
        Ok((client, servers))
    }
}

/// Returns the servers without their login, and that login. The client has only one for all of them.
fn parse_servers(urls: &str) -> Result<(Vec<ServerAddr>, Login), ConnectError> {
    let mut servers = Vec::new();
    let mut common = None;
    for (text, number) in urls.split(',').map(str::trim).filter(|text| !text.is_empty()).zip(1..) {
        let (server, login) = parse_server(text).map_err(|why| ConnectError::Url { number, why })?;
        if common.as_ref().is_some_and(|common| *common != login) {
            return Err(ConnectError::Url {
                number,
                why: "has another login than the first, but all need the same",
            });
        }
        common = Some(login);
        servers.push(server);
    }
    Ok((servers, common.ok_or(ConnectError::Url { number: 1, why: "is missing" })?))
}

fn parse_server(text: &str) -> Result<(ServerAddr, Login), &'static str> {
    const NO_URL: &str = "is not a URL of NATS";
    let mut url = text.parse::<ServerAddr>().map_err(|_| NO_URL)?.into_inner();
    // A `/`, `?` or `#` in a secret ends the host early, and the secret's beginning would be looked up as a name.
    let goes_on_after_host = url.path().len() > 1 || url.query().is_some() || url.fragment().is_some();
    if goes_on_after_host || !url.has_host() || !["nats", "tls"].contains(&url.scheme()) {
        return Err(NO_URL);
    }
    let decode = |part: &str| {
        percent_decode_str(part).decode_utf8().map(String::from).map_err(|_| "has a login that is not UTF-8")
    };
    let login = match (url.username(), url.password()) {
        ("", None) => Login::Anonymous,
        (token, None) => Login::Token(decode(token)?),
        (name, Some(password)) => Login::User { name: decode(name)?, password: decode(password)? },
    };
    url.set_password(None).and(url.set_username("")).map_err(|()| NO_URL)?;
    Ok((ServerAddr::from_url(url).map_err(|_| NO_URL)?, login))
}

fn with_tls(server: ServerAddr) -> ServerAddr {
    let mut url = server.into_inner();
    url.set_scheme("tls").expect("neither nats nor tls is a special scheme");
    ServerAddr::from_url(url).expect("tls is a scheme of NATS")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(urls: &str) -> ConnectOptions {
        ConnectOptions { urls: urls.to_owned(), ..Default::default() }
    }

    async fn servers(options: ConnectOptions) -> Vec<String> {
        options.prepare().await.unwrap().1.iter().map(|server| server.as_url_str().to_owned()).collect()
    }

    #[test]
    fn a_login_is_decoded_and_taken_out_of_the_urls() {
        let user = |name: &str, password: &str| Login::User { name: name.into(), password: password.into() };
        for (urls, expected) in [
            ("a:1", Login::Anonymous),
            ("nats://s3cr%2Ft@a:1", Login::Token("s3cr/t".into())),
            ("nats://relay:p%2Cw%40d@a:1, relay:p%2Cw%40d@a:1,", user("relay", "p,w@d")),
            ("nats://relay:p@w:d$ä@a:1", user("relay", "p@w:d$ä")),
        ] {
            let (servers, login) = parse_servers(urls).unwrap();
            assert!(login == expected, "{urls}");
            assert!(servers.iter().all(|server| server.as_url_str() == "nats://a:1"), "{servers:?}");
        }
    }

    #[test]
    fn a_wrong_url_is_refused_without_its_secret() {
        for urls in [
            ",",
            "http://u:secret@a:1",
            "ws://secret@a:1",
            "secret:x://a",
            "nats://secret/x@a:1",
            "nats://secret#x@a:1",
            "nats://secret?x@a:1",
            "nats://u:secret,x@a:1",
            "nats://secret,x@a:1",
            "nats://u:secret@a:1,nats://b:1",
            "nats://u:secret%ff@a:1",
        ] {
            let Err(error) = parse_servers(urls) else { panic!("{urls} is accepted") };
            assert!(
                error.to_string().contains("nats.url") && !format!("{error:?}").contains("secret"),
                "{error}"
            );
        }
    }

    #[tokio::test]
    async fn whatever_asks_for_tls_encrypts_the_connections_to_all_servers() {
        let plain = || of("nats://a:1,b:2");
        assert_eq!(servers(plain()).await, ["nats://a:1", "nats://b:2"]);
        for options in [
            of("nats://a:1,tls://b:2"),
            ConnectOptions { require_tls: true, ..plain() },
            ConnectOptions { tls_ca: Some("ca.pem".into()), ..plain() },
            ConnectOptions { tls_identity: Some(("own.pem".into(), "own.key".into())), ..plain() },
        ] {
            assert_eq!(servers(options).await, ["tls://a:1", "tls://b:2"]);
        }
    }

    #[tokio::test]
    async fn wrong_credentials_are_found_without_a_connection() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        server.set_nonblocking(true).unwrap();
        let urls = format!("nats://{}", server.local_addr().unwrap());
        of(&urls).prepare().await.unwrap();
        let empty = tempfile::NamedTempFile::new().unwrap();
        for file in [empty.path().to_owned(), empty.path().join("missing")] {
            let options = ConnectOptions { credentials: Some(file), ..of(&urls) };
            assert!(matches!(options.prepare().await, Err(ConnectError::Credentials { .. })));
        }
        assert!(server.accept().is_err());
    }
}
