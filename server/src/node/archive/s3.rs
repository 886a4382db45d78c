//! An archive in an S3 bucket.

use std::{error::Error as StdError, io, path::PathBuf, sync::Arc, time::Duration};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt, stream::BoxStream};
use object_store::{
    ClientOptions, Error, ObjectStore, ObjectStoreExt, PutMode, RetryConfig,
    aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum},
    client::{ClientConfigKey, HttpClient, HttpConnector},
    list::{PaginatedListOptions, PaginatedListStore},
    path::Path,
};
use tidemark_proto::outbound;
use tidemark_raft::{
    archive::{RESPONSE_TIMEOUT, Store},
    network::tls::system_roots,
};
use tokio::{sync::Mutex, time::timeout};

use super::{check_size, files, invalid};
use crate::config::ArchiveConfig;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The first two are required.
const SECRETS: [(Key, &str); 3] = [
    (Key::AccessKeyId, "AWS_ACCESS_KEY_ID"),
    (Key::SecretAccessKey, "AWS_SECRET_ACCESS_KEY"),
    (Key::Token, "AWS_SESSION_TOKEN"),
];

/// What EKS and ECS set for the role of a pod or a task. Without them, the role is that of the machine.
const ROLE: [(Key, &str); 5] = [
    (Key::WebIdentityTokenFile, "AWS_WEB_IDENTITY_TOKEN_FILE"),
    (Key::RoleArn, "AWS_ROLE_ARN"),
    (Key::ContainerCredentialsRelativeUri, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
    (Key::ContainerCredentialsFullUri, "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
    (Key::ContainerAuthorizationTokenFile, "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
];

type Client = Arc<AmazonS3>;
type Credentials = Vec<(Key, String)>;

pub(super) struct Bucket {
    settings: ArchiveConfig,
    /// Empty, or with a slash at its end.
    prefix: String,
    bytes_max: u64,
    /// With the credentials and the authorities that it was made of.
    client: Mutex<Option<(Client, Credentials, String)>>,
}

impl Bucket {
    pub(super) async fn open(settings: ArchiveConfig, bytes_max: u64) -> io::Result<Self> {
        let prefix = Path::parse(settings.bucket().unwrap_or_default().1).map_err(invalid)?;
        let prefix = prefix.parts().flat_map(|part| [part.as_ref().to_owned(), "/".to_owned()]).collect();
        let bucket = Self { settings, prefix, bytes_max, client: Mutex::default() };
        bucket.client().await.map(|_| bucket)
    }

    fn path(&self, name: &str) -> io::Result<Path> {
        Path::parse(self.prefix.clone() + name).map_err(invalid)
    }

    fn cause(&self) -> impl Fn(Error) -> io::Error + use<> {
        let url = self.settings.url.clone().unwrap_or_default();
        move |error| cause(&url, error)
    }

    async fn client(&self) -> io::Result<Client> {
        let credentials = match self.settings.credentials.as_deref().unwrap_or_default() {
            "instance" => {
                ROLE.into_iter().filter_map(|(key, name)| Some((key, std::env::var(name).ok()?))).collect()
            }
            "environment" => secrets("the environment", |name| std::env::var(name).ok())?,
            file => {
                let text = files::read("archive.credentials", file.as_ref()).await?;
                secrets(file, |name| assigned(&text, name))?
            }
        };
        let authorities = match &self.settings.ca {
            Some(ca) => files::read("archive.ca", ca).await?,
            None => String::new(),
        };
        let mut known = self.client.lock().await;
        if let Some((client, ..)) =
            known.as_ref().filter(|known| known.1 == credentials && known.2 == authorities)
        {
            return Ok(Arc::clone(client));
        }
        let (settings, given) = (self.settings.clone(), credentials.clone());
        let client = tokio::task::spawn_blocking(move || connect(settings, given)).await?.map_err(invalid)?;
        Ok(Arc::clone(&known.insert((client, credentials, authorities)).0))
    }
}

/// Without both keys, `object_store` would ask the metadata service.
fn secrets(source: &str, value_of: impl Fn(&str) -> Option<String>) -> io::Result<Credentials> {
    let found =
        SECRETS.into_iter().filter_map(|(key, name)| match value_of(name).as_deref().map(str::trim) {
            None | Some("") if key == Key::Token => None,
            None | Some("") => Some(Err(format!("must set {name}, once"))),
            Some(value) if value.contains(|c: char| !c.is_ascii() || c.is_ascii_control()) => {
                Some(Err(format!("has an invalid character in {name}")))
            }
            Some(value) => Some(Ok((key, value.to_owned()))),
        });
    found.collect::<Result<_, _>>().map_err(|why| invalid(format!("archive.credentials: {source} {why}")))
}

/// The only value of `name` in a file for a shell, for systemd or for the AWS CLI.
fn assigned(text: &str, name: &str) -> Option<String> {
    let lines = text.lines().filter_map(|line| line.trim().trim_start_matches("export ").split_once('='));
    let mut values =
        lines.filter(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|(_, value)| value.trim());
    let value = values.next().filter(|_| values.next().is_none())?;
    let quoted = ['"', '\''].into_iter().find_map(|quote| value.strip_prefix(quote)?.split(quote).next());
    quoted.or(value.split(" #").next()).map(str::to_owned)
}

fn connect(settings: ArchiveConfig, credentials: Credentials) -> Result<Client, Error> {
    let (bucket, _) = settings.bucket().unwrap_or_default();
    let is_plain = settings.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http:"));
    let builder = AmazonS3Builder::new()
        .with_bucket_name(bucket)
        .with_region(&settings.region)
        .with_virtual_hosted_style_request(settings.virtual_hosted)
        .with_allow_http(is_plain)
        // A bucket with object lock refuses puts without a checksum.
        .with_checksum_algorithm(Checksum::SHA256)
        .with_disable_bulk_delete(true)
        // For a connection that the server has closed meanwhile. The archive repeats requests for longer itself.
        .with_retry(RetryConfig { max_retries: 2, retry_timeout: CONNECT_TIMEOUT, ..RetryConfig::default() })
        .with_http_connector(Connector(settings.ca.clone()));
    let host = if settings.virtual_hosted { format!("://{bucket}.") } else { "://".to_owned() };
    let endpoint = settings.endpoint.as_ref().map(|url| url.trim_end_matches('/').replacen("://", &host, 1));
    let given = credentials.into_iter().chain(endpoint.map(|endpoint| (Key::Endpoint, endpoint)));
    let store = given.fold(builder, |builder, (key, value)| builder.with_config(key, value)).build()?;
    Ok(Arc::new(store))
}

/// Trusts these authorities. The default connector needs a provider of TLS for the whole process.
#[derive(Debug)]
struct Connector(Option<PathBuf>);

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> Result<HttpClient, Error> {
        let failed = |why: String| Error::Generic { store: "S3", source: why.into() };
        let is_plain = options.get_config_value(&ClientConfigKey::AllowHttp).as_deref() == Some("true");
        let tls = if is_plain { Ok(system_roots()) } else { outbound::tls(self.0.as_deref()) };
        let builder = reqwest::Client::builder()
            .tls_backend_preconfigured(tls.map_err(|error| failed(error.to_string()))?)
            .connect_timeout(CONNECT_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none());
        let builder = if is_plain { builder.no_proxy() } else { builder.https_only(true) };
        builder.build().map(HttpClient::new).map_err(|error| failed(error.to_string()))
    }
}

#[async_trait]
impl Store for Bucket {
    async fn create(&self, name: &str, content: Bytes) -> io::Result<bool> {
        match self.client().await?.put_opts(&self.path(name)?, content.into(), PutMode::Create.into()).await {
            Err(Error::AlreadyExists { .. }) => Ok(false),
            put => put.map(|_| true).map_err(self.cause()),
        }
    }

    async fn get(&self, name: &str) -> io::Result<Option<Bytes>> {
        let object = match timeout(RESPONSE_TIMEOUT, self.client().await?.get(&self.path(name)?)).await? {
            Err(Error::NotFound { .. }) => return Ok(None),
            got => got.map_err(self.cause())?,
        };
        check_size(object.meta.size, self.bytes_max)?;
        object.bytes().await.map(Some).map_err(self.cause())
    }

    async fn list(&self, folder: &str, after: &str) -> io::Result<BoxStream<'static, io::Result<String>>> {
        let (client, folder) = (self.client().await?, format!("{}{folder}/", self.prefix));
        let (offset, mut page_token) = ((!after.is_empty()).then(|| self.prefix.clone() + after), None);
        loop {
            let options = PaginatedListOptions { offset: offset.clone(), page_token, ..Default::default() };
            let page = client.list_paginated(Some(&folder), options).await.map_err(self.cause())?;
            let names = page
                .result
                .objects
                .iter()
                .filter_map(|object| object.location.as_ref().strip_prefix(&self.prefix));
            let names = Vec::from_iter(names.filter(|name| *name > after).map(|name| Ok(name.to_owned())));
            page_token = page.page_token.filter(|token| !token.is_empty());
            // A bucket with many delete markers has empty pages.
            if !names.is_empty() || page_token.is_none() {
                return Ok(futures::stream::iter(names).boxed());
            }
        }
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        match self.client().await?.delete(&self.path(name)?).await {
            Err(Error::NotFound { .. }) => Ok(()),
            deleted => deleted.map_err(self.cause()),
        }
    }
}

fn cause(url: &str, error: Error) -> io::Error {
    let innermost = std::iter::successors(Some(&error as &dyn StdError), |error| (*error).source()).last();
    let text = format!("{url}: {}", without_body(&innermost.unwrap_or(&error).to_string()));
    let is_denied = matches!(error, Error::PermissionDenied { .. } | Error::Unauthenticated { .. });
    io::Error::new(if is_denied { io::ErrorKind::PermissionDenied } else { io::ErrorKind::Other }, text)
}

/// The body of a refusal may quote the request, with the key id and the session token. So only its code is kept.
fn without_body(text: &str) -> String {
    let Some((_, response)) = text.split_once("Server returned ") else { return text.to_owned() };
    let status = response.strip_prefix("non-2xx status code: ").and_then(|rest| rest.split(':').next());
    let code = response
        .split_once("<Code>")
        .and_then(|(_, rest)| rest.split(|c: char| !c.is_ascii_alphanumeric()).next());
    format!(
        "the server responded with {}{}",
        status.unwrap_or("an error"),
        code.map(|code| format!(" ({code:.64})")).unwrap_or_default()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_read_in_the_usual_notations_and_never_guessed() {
        let read =
            |text: &str| secrets("s3.env", |name| assigned(text, name)).map_err(|error| error.to_string());
        for text in [
            "AWS_ACCESS_KEY_ID=id\nAWS_SECRET_ACCESS_KEY=a/b=",
            "# AWS_ACCESS_KEY_ID=old\nexport AWS_ACCESS_KEY_ID='id' # new\nexport AWS_SECRET_ACCESS_KEY=\"a/b=\"\nAWS_SESSION_TOKEN=",
            "[default]\naws_access_key_id = id # new\naws_secret_access_key = a/b=\n",
        ] {
            assert_eq!(
                read(text),
                Ok(vec![(Key::AccessKeyId, "id".into()), (Key::SecretAccessKey, "a/b=".into())])
            );
        }
        for text in ["", "[a]\naws_access_key_id=1\n[b]\naws_access_key_id=2"] {
            assert_eq!(
                read(text),
                Err("archive.credentials: s3.env must set AWS_ACCESS_KEY_ID, once".into())
            );
        }
    }

    #[test]
    fn a_refusal_does_not_quote_the_request() {
        let text = "Server returned non-2xx status code: 400 Bad Request: <Error><Code>ExpiredToken</Code><Token-0>secret</Token-0>";
        assert_eq!(without_body(text), "the server responded with 400 Bad Request (ExpiredToken)");
    }
}
