//! Where `consume --post` sends its requests, and with which secrets. Their files may change while it runs.

use std::{
    fs::File,
    io::Read,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::Args;
use parking_lot::Mutex;
use reqwest::{
    Url,
    header::{HeaderMap, HeaderName, HeaderValue},
    redirect::Policy,
};
use tidemark_proto::outbound;
use tidemark_raft::network::tls::system_roots;
use tidemark_server::config::Address;

use super::{cloud_event, signature::Secrets};
use crate::{
    arguments::time::parse_duration,
    exit::CliError,
    output::{note, warn},
};

const HEADING: &str = "Webhooks";
const FILE_BYTES_MAX: u64 = 64 << 10;

/// The command sets the headers that begin with these.
const OWN_HEADERS: [&str; 5] =
    ["content-", "transfer-", "webhook-id", "webhook-timestamp", "webhook-signature"];

#[derive(Args, Debug)]
pub struct PostArgs {
    /// Posts each event to this URL as a CloudEvent, signed as Standard Webhooks specifies. A 2xx status acknowledges the
    /// event, 410 stops the consumer, and anything else is retried. @FILE reads a secret URL from a file. See
    /// docs/guides/webhooks.md.
    #[arg(long, value_name = "URL", group = "handler", requires = "secret_file", help_heading = HEADING)]
    post: Option<String>,
    /// A file with the signing secret (whsec_…). During a rotation it has one on each line. All files of a webhook are read
    /// again when they change.
    #[arg(long, value_name = "FILE", requires = "post", conflicts_with = "exec", help_heading = HEADING)]
    secret_file: Option<PathBuf>,
    /// A file with further headers, one on each line, such as "Authorization: Bearer …".
    #[arg(long, value_name = "FILE", requires = "post", conflicts_with = "exec", help_heading = HEADING)]
    header_file: Option<PathBuf>,
    /// The authority that signed the receiver's certificate [default: those of the system].
    #[arg(long, value_name = "FILE", requires = "post", conflicts_with = "exec", help_heading = HEADING)]
    post_ca: Option<PathBuf>,
    /// Timeout of one request to the receiver, including the connection.
    #[arg(long, value_name = "DURATION", default_value = "15s", value_parser = parse_duration, requires = "post", conflicts_with = "exec", help_heading = HEADING)]
    pub post_timeout: Duration,
    /// The source of the CloudEvents [default: /tidemark/BOUNDARY].
    #[arg(long, value_name = "URI", value_parser = cloud_event::parse_source, requires = "post", conflicts_with = "exec", help_heading = HEADING)]
    pub source: Option<String>,
}

pub struct Target {
    pub http: reqwest::Client,
    pub url: Url,
    pub secrets: Secrets,
}

/// What the flags and their files say.
#[derive(PartialEq)]
struct Texts {
    url: Url,
    secrets: String,
    headers: String,
    /// Only compared, and absent unless it is a regular file.
    authority: Option<Vec<u8>>,
}

impl Texts {
    /// A pipe gives its text once, so that is taken from `earlier`.
    fn read(args: &PostArgs, earlier: Option<&Self>) -> Result<Self, CliError> {
        let text = |what, path: Option<&Path>, earlier: Option<&str>| match (path, earlier) {
            (None, _) => Ok(String::new()),
            (Some(path), Some(earlier)) if !path.is_file() => Ok(earlier.to_owned()),
            (Some(path), _) => read(what, path),
        };
        let given = args.post.as_deref().unwrap_or_default();
        let url = match given.strip_prefix('@') {
            Some(path) => {
                text("read the file of --post", Some(path.as_ref()), earlier.map(|texts| texts.url.as_str()))?
            }
            None => given.to_owned(),
        };
        Ok(Self {
            // The parser would join the lines of a file.
            url: Url::parse(&url)
                .ok()
                .filter(|parsed| matches!(parsed.scheme(), "http" | "https") && !url.trim().contains('\n'))
                .ok_or(CliError::Usage(
                    "--post needs one URL that begins with https:// or http://, or @FILE",
                ))?,
            secrets: text(
                "read --secret-file",
                args.secret_file.as_deref(),
                earlier.map(|texts| &*texts.secrets),
            )?,
            headers: text(
                "read --header-file",
                args.header_file.as_deref(),
                earlier.map(|texts| &*texts.headers),
            )?,
            authority: args
                .post_ca
                .as_ref()
                .filter(|path| path.is_file())
                .and_then(|path| std::fs::read(path).ok()),
        })
    }

    fn target(&self, args: &PostArgs) -> Result<Target, CliError> {
        let secrets = Secrets::parse(&self.secrets)?;
        Ok(Target {
            http: http_client(&self.url, args, headers(&self.headers)?)?,
            url: self.url.clone(),
            secrets,
        })
    }
}

/// The target as the files name it now.
pub struct Watched {
    pub args: PostArgs,
    latest: Mutex<Latest>,
}

struct Latest {
    /// The last ones that could be read, even if they are invalid.
    texts: Texts,
    target: Arc<Target>,
    is_unreadable: bool,
}

impl Watched {
    /// Nothing without `--post`.
    pub fn new(args: PostArgs) -> Result<Option<Self>, CliError> {
        if args.post.is_none() {
            return Ok(None);
        }
        let texts = Texts::read(&args, None)?;
        let target = Arc::new(texts.target(&args)?);
        Ok(Some(Self { args, latest: Mutex::new(Latest { texts, target, is_unreadable: false }) }))
    }

    /// A file that is missing or invalid may be in the middle of an update, so the previous target stays.
    pub fn current(&self) -> Arc<Target> {
        let latest = &mut *self.latest.lock();
        let complain = |error| warn(format!("{error}; requests keep the previous URL, secrets and headers"));
        let read = Texts::read(&self.args, Some(&latest.texts));
        let was_unreadable = std::mem::replace(&mut latest.is_unreadable, read.is_err());
        match read {
            Ok(texts) if texts != latest.texts => {
                match texts.target(&self.args) {
                    Ok(target) => {
                        note("a file of the webhook has changed, and was read again");
                        latest.target = Arc::new(target);
                    }
                    Err(error) => complain(error),
                }
                latest.texts = texts;
            }
            Err(error) if !was_unreadable => complain(error),
            Ok(_) | Err(_) => {}
        }
        Arc::clone(&latest.target)
    }
}

fn http_client(url: &Url, args: &PostArgs, headers: HeaderMap) -> Result<reqwest::Client, CliError> {
    let is_encrypted = url.scheme() == "https";
    let is_loopback =
        Address::new(url.host_str().unwrap_or_default().trim_matches(['[', ']']), 0).is_loopback();
    if !is_encrypted && args.post_ca.is_some() {
        return Err(CliError::Usage("--post-ca needs a URL that begins with https://"));
    }
    if !is_encrypted && !is_loopback {
        warn("events and headers go to another machine in plain text: use https:// in --post");
    }
    let failed = |why: String| CliError::Refused(format!("cannot use --post: {why}"));
    // Plain text must work on a system without authorities, too.
    let tls = if is_encrypted { outbound::tls(args.post_ca.as_deref()) } else { Ok(system_roots()) };
    let builder = reqwest::Client::builder()
        .tls_backend_preconfigured(tls.map_err(|error| failed(error.to_string()))?)
        .redirect(Policy::none())
        .user_agent(concat!("tidemark/", env!("CARGO_PKG_VERSION")))
        .default_headers(headers);
    let builder = if is_loopback { builder.no_proxy() } else { builder };
    builder.build().map_err(|error| failed(error.to_string()))
}

fn headers(file: &str) -> Result<HeaderMap, CliError> {
    let header = |line: &str| {
        let (name, value) = line.split_once(':')?;
        let (name, value) = (name.parse::<HeaderName>().ok()?, value.trim().parse::<HeaderValue>().ok()?);
        let is_own = OWN_HEADERS.iter().any(|own| name.as_str().starts_with(own));
        (!is_own).then_some((name, value))
    };
    file.lines().filter(|line| !line.trim().is_empty()).map(header).collect::<Option<_>>().ok_or(
        CliError::Usage(
            "--header-file needs NAME: VALUE on each line, and no name that begins with Content-, Transfer-, \
         Webhook-Id, Webhook-Timestamp or Webhook-Signature",
        ),
    )
}

fn read(what: &'static str, path: &Path) -> Result<String, CliError> {
    let mut text = String::new();
    match File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_string(&mut text)) {
        Ok(bytes) if bytes as u64 <= FILE_BYTES_MAX => Ok(text.trim_start_matches('\u{feff}').to_owned()),
        Ok(_) => Err(CliError::Refused(format!("cannot {what}: it has more than {FILE_BYTES_MAX} bytes"))),
        Err(source) => Err(CliError::System { what, source }),
    }
}
