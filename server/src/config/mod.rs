//! The configuration of a node: one TOML file, environment variables, flags, each stronger than the one before.
//!
//! **Invariant**: keys, defaults and documentation stand in one table (`settings`); nothing else in the crate
//! reads the environment or knows a default.

mod archive;
mod embedded;
mod error;
pub mod limits;
mod open_telemetry;
mod reference;
mod relay;
mod settings;
mod sites;
pub(crate) mod traces;
mod urls;
mod validate;
mod value;

use std::{collections::BTreeMap, fmt, path::PathBuf};

use tidemark_state_machine::command::FEATURE_LEVEL;
use toml::Value;

pub use archive::Superseded;
pub use relay::{MissingStream, RelayMode};

pub use error::ConfigError;
pub use reference::reference;
pub(crate) use settings::ArchiveConfig;
#[cfg(feature = "traces")]
pub(crate) use settings::TracesConfig;
pub use settings::{
    AccessConfig, ClusterConfig, Config, ConsoleConfig, HttpConfig, KEYS, Key, LimitsConfig, LogConfig,
    OidcConfig, PeerTlsConfig, RaftConfig, SECTIONS, Section, SequencerConfig, ServerConfig, StorageConfig,
    TlsConfig,
};
pub use value::{Address, AddressError, Engine, LogFormat, UnknownEngine, parse_size};

/// Variables with the prefix that are no keys: they belong to the command and not to the node.
const OTHER_VARIABLES: [&str; 9] = [
    "TIDEMARK_CONFIG",
    "TIDEMARK_URL",
    "TIDEMARK_PROFILE",
    "TIDEMARK_CLUSTER_IDENTITY",
    "TIDEMARK_CA",
    "TIDEMARK_CLIENT_CERTIFICATE",
    "TIDEMARK_CLIENT_KEY",
    "TIDEMARK_TOKEN",
    "TIDEMARK_TOKEN_FILE",
];

/// Where a value comes from, weakest first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// No source sets it.
    Default,
    /// The configuration file.
    File(PathBuf),
    /// This environment variable.
    Environment(String),
    /// This flag, without its dashes.
    Flag(String),
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Default => f.write_str("default"),
            Self::File(path) => write!(f, "file {}", path.display()),
            Self::Environment(name) => write!(f, "environment {name}"),
            Self::Flag(name) => write!(f, "flag --{name}"),
        }
    }
}

/// What a configuration is made of.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// The file to read.
    pub file: Option<PathBuf>,
    /// All environment variables; only those with the prefixes `TIDEMARK_` and `OTEL_` are looked at.
    pub environment: Vec<(String, String)>,
    /// Key paths and values given on the command line.
    pub flags: Vec<(String, String)>,
}

/// A validated configuration and where its values come from.
#[derive(Clone, Debug)]
pub struct Effective {
    /// The values.
    pub config: Config,
    origins: BTreeMap<&'static str, Origin>,
    warnings: Vec<String>,
}

impl Effective {
    /// Where the value of a key comes from.
    pub fn origin(&self, key: &Key) -> &Origin {
        self.origins.get(key.path).unwrap_or(&Origin::Default)
    }

    /// Which environment variables have no effect, and why. It repeats none of their values.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }
}

impl Config {
    /// Reads and validates a configuration.
    ///
    /// # Errors
    /// The first thing that is wrong, with its place: an unreadable file, an unknown key, a value that its key does
    /// not take, values that do not fit together.
    pub fn load(sources: &Sources) -> Result<Effective, ConfigError> {
        let mut effective =
            Effective { config: Self::default(), origins: BTreeMap::new(), warnings: Vec::new() };
        if let Some(path) = &sources.file {
            let text = std::fs::read_to_string(path)
                .map_err(|source| ConfigError::Unreadable { path: path.clone(), source })?;
            effective.apply_file(path, &text)?;
        }
        effective.apply_environment(&sources.environment)?;
        for (path, text) in &sources.flags {
            let flag = KEYS.iter().find(|key| key.path == path).map_or_else(|| path.clone(), Key::flag);
            effective.set(path, &Value::String(text.clone()), Origin::Flag(flag))?;
        }
        open_telemetry::apply(&mut effective, &sources.environment);
        archive::apply_region(&mut effective, &sources.environment)?;
        effective.resolve_election_min()?;
        effective.config.validate()?;
        Ok(effective)
    }

    /// This node's id; 1 for a single node that names none.
    pub fn node_id(&self) -> u64 {
        self.cluster.node_id.unwrap_or(1)
    }

    /// The newest feature level of commands that this node applies.
    pub fn feature_level(&self) -> u32 {
        let held = self.cluster.feature_level.and_then(|level| u32::try_from(level).ok());
        held.unwrap_or(FEATURE_LEVEL)
    }

    /// Where this node listens for its peers: `peer_listen`, else its own address among the initial members; nothing
    /// for a single node.
    pub fn peer_address(&self) -> Option<&Address> {
        self.peer_listen.as_ref().or(self.member_address())
    }

    /// This node's address among the configured members.
    pub(crate) fn member_address(&self) -> Option<&Address> {
        [&self.cluster.moved_members, &self.cluster.initial_members]
            .into_iter()
            .find_map(|members| members.get(&self.node_id()))
    }
}

impl Effective {
    fn apply_file(&mut self, path: &std::path::Path, text: &str) -> Result<(), ConfigError> {
        let table: toml::Table = text.parse().map_err(|error: toml::de::Error| {
            // The library's own text quotes the line, which may have a password.
            let before = &text[..error.span().map_or(0, |span| text.floor_char_boundary(span.start))];
            ConfigError::Syntax {
                path: path.to_owned(),
                line: before.split('\n').count(),
                why: error.message().to_owned(),
            }
        })?;
        let origin = Origin::File(path.to_owned());
        for (name, value) in &table {
            match value {
                Value::Table(section) if SECTIONS.iter().any(|known| known.name == name) => {
                    for (field, value) in section {
                        self.set(&format!("{name}.{field}"), value, origin.clone())?;
                    }
                }
                _ => self.set(name, value, origin.clone())?,
            }
        }
        Ok(())
    }

    /// Writes down what the default of `raft.election_min_ms` counts as. The same value is not adjusted if it was given.
    fn resolve_election_min(&mut self) -> Result<(), ConfigError> {
        let raft = &mut self.config.raft;
        if !self.origins.contains_key("raft.election_min_ms") {
            raft.election_min_ms = raft.effective_election_min_ms();
        }
        raft.check_election_min(raft.election_min_ms)
    }

    fn apply_environment(&mut self, variables: &[(String, String)]) -> Result<(), ConfigError> {
        for (name, text) in variables.iter().filter(|(name, text)| is_setting(name, text)) {
            let origin = Origin::Environment(name.clone());
            let Some(key) = KEYS.iter().find(|key| key.variable() == *name) else {
                let known = KEYS.iter().map(Key::variable);
                let suggestion = most_similar(name, known);
                return Err(ConfigError::UnknownKey { key: name.clone(), origin, suggestion });
            };
            self.set(key.path, &Value::String(text.clone()), origin)?;
        }
        Ok(())
    }

    fn set(&mut self, path: &str, raw: &Value, origin: Origin) -> Result<(), ConfigError> {
        let Some(key) = KEYS.iter().find(|key| key.path == path) else {
            let suggestion = suggest(path);
            return Err(ConfigError::UnknownKey { key: path.to_owned(), origin, suggestion });
        };
        if !(key.set)(&mut self.config, raw) {
            let value =
                if path == "nats.url" { urls::without_logins(&raw.to_string()) } else { raw.to_string() };
            let expected = key.expected;
            return Err(ConfigError::WrongValue { key: key.path, origin, value, expected });
        }
        self.origins.insert(key.path, origin);
        Ok(())
    }
}

fn is_setting(variable: &str, value: &str) -> bool {
    let Some(name) = variable.strip_prefix("TIDEMARK_") else { return false };
    !is_service_link(name, value) && !OTHER_VARIABLES.contains(&variable)
}

/// Whether Kubernetes has set the variable `TIDEMARK_{name}`, for a service such as `tidemark` or `tidemark-metrics`. The
/// service's name is followed by `SERVICE_HOST`, `SERVICE_PORT`, `SERVICE_PORT_GRPC`, `PORT`, `PORT_7400_TCP` or `PORT_7400_TCP_ADDR`.
fn is_service_link(name: &str, value: &str) -> bool {
    let is_protocol =
        |word: &str| ["tcp", "udp", "sctp"].iter().any(|known| word.eq_ignore_ascii_case(known));
    let words = Vec::from_iter(name.split('_'));
    match words[..] {
        ["PORT", ..] => true,
        _ if name.contains("SERVICE_HOST") || name.contains("SERVICE_PORT") => true,
        // With a plain number, somebody has guessed the name of a setting.
        [.., "PORT"] if value.split_once("://").is_some_and(|(scheme, _)| is_protocol(scheme)) => true,
        [.., "PORT", port, protocol, "PROTO" | "PORT" | "ADDR"] | [.., "PORT", port, protocol] => {
            port.parse::<u16>().is_ok() && is_protocol(protocol)
        }
        _ => false,
    }
}

/// The key that was probably meant: one of the same name in another section, else the one that looks most alike.
fn suggest(path: &str) -> Option<String> {
    let name = path.rsplit_once('.').map_or(path, |(_, name)| name);
    let elsewhere = KEYS.iter().find(|key| key.name() == name).map(|key| key.path.to_owned());
    elsewhere
        .or_else(|| most_similar(path, KEYS.iter().map(|key| key.path.to_owned())))
        .or_else(|| most_similar(path, SECTIONS.iter().map(|section| section.name.to_owned())))
}

/// The name that `written` may be a misspelling of.
#[doc(hidden)]
pub fn most_similar(written: &str, known: impl Iterator<Item = String>) -> Option<String> {
    // Below this similarity a suggestion confuses more than it helps.
    const SIMILAR: f64 = 0.8;
    known
        .map(|name| (strsim::jaro_winkler(written, &name), name))
        .filter(|(similarity, _)| *similarity >= SIMILAR)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests;
