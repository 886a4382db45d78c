//! The rules of the keys in `[archive]`.

use reqwest::Url;
use toml::Value;

use super::{
    ArchiveConfig, Config, ConfigError, Effective, Origin,
    value::{Codec, Name},
};

/// What a node does once another cluster owns its archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Superseded {
    /// It exits, like a removed member.
    Exit,
    /// It goes on.
    Serve,
}

impl Codec<Superseded> for Name {
    const EXPECTED: &'static str = "exit or serve";

    fn read(raw: &Value) -> Option<Superseded> {
        [Superseded::Exit, Superseded::Serve]
            .into_iter()
            .find(|value| Self::show(value).as_ref() == Some(raw))
    }

    fn show(value: &Superseded) -> Option<Value> {
        Some(if *value == Superseded::Exit { "exit" } else { "serve" }.into())
    }
}

impl ArchiveConfig {
    /// The bucket and the prefix, unless the archive is a directory.
    pub(crate) fn bucket(&self) -> Option<(&str, &str)> {
        let path = self.url.as_ref()?.strip_prefix("s3://")?;
        Some(path.split_once('/').unwrap_or((path, "")))
    }
}

/// The environment that gives the credentials also gives the region, unless the setting does.
pub(super) fn apply_region(
    effective: &mut Effective,
    environment: &[(String, String)],
) -> Result<(), ConfigError> {
    let counts = matches!(effective.config.archive.credentials.as_deref(), Some("environment" | "instance"))
        && !effective.origins.contains_key("archive.region");
    let given = |wanted| {
        environment.iter().find(|(name, value)| counts && name == wanted && !value.trim().is_empty())
    };
    let Some((name, region)) = given("AWS_REGION").or_else(|| given("AWS_DEFAULT_REGION")) else {
        return Ok(());
    };
    effective.set("archive.region", &region.trim().into(), Origin::Environment(name.clone()))
}

impl Config {
    pub(super) fn check_archive(&self) -> Result<(), ConfigError> {
        let archive = &self.archive;
        let (has_url, is_s3) = (archive.url.is_some(), archive.bucket().is_some());
        let is_name = |name: &str| {
            !name.is_empty()
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(&byte))
        };
        let is_place = |url: &String| {
            archive.bucket().map_or(!url.contains("://"), |(bucket, _)| is_name(bucket) && !url.contains('?'))
        };
        let is_server = |url: Url| {
            matches!(url.scheme(), "http" | "https")
                && url.as_str() == url.origin().ascii_serialization() + url.path()
        };
        for (key, is_valid, expected) in [
            (
                "archive.url",
                archive.url.iter().all(is_place),
                "s3://BUCKET/PREFIX without credentials, or the path of a directory",
            ),
            (
                "archive.url",
                cfg!(feature = "s3") || !is_s3,
                "a directory, because S3 needs a build with `--features s3`; packages have it",
            ),
            (
                "archive.endpoint",
                archive.endpoint.iter().all(|url| Url::parse(url).is_ok_and(is_server)),
                "a URL without credentials, like \"https://s3.example.org\"",
            ),
            (
                "archive.endpoint",
                !archive.virtual_hosted
                    || archive
                        .endpoint
                        .iter()
                        .all(|url| Url::parse(url).is_ok_and(|url| url.domain().is_some())),
                "a URL with a host name, because archive.virtual_hosted puts the bucket before it",
            ),
            ("archive.region", is_name(&archive.region), "a name like \"eu-central-1\""),
        ] {
            if !is_valid {
                // It may have a secret.
                return Err(ConfigError::WrongValue {
                    key,
                    origin: Origin::Default,
                    value: "something else".to_owned(),
                    expected,
                });
            }
        }
        super::validate::check_needs([
            ("cluster.standby", self.cluster.standby, "archive.url", has_url),
            ("archive.url", has_url, "archive.key_file", archive.key_file.is_some()),
            ("an archive.url with s3://", is_s3, "archive.credentials", archive.credentials.is_some()),
        ])
    }
}
