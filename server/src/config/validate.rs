//! Checks that the values of a configuration fit together.

use std::{net::IpAddr, time::Duration};

use reqwest::Url;
use tidemark_state_machine::{
    command::{FEATURE_LEVEL_BASELINE, FEATURE_LEVEL_MAX},
    lease::{DURATION_MS_MAX, DURATION_MS_MIN},
};

use super::{
    Address, Config, ConfigError, Engine, KEYS, OidcConfig, Origin, PeerTlsConfig, RaftConfig, TlsConfig,
};

impl Config {
    /// Checks everything that can be checked without touching the machine. A configuration made in code is held to
    /// the same rules as one from a file.
    ///
    /// # Errors
    /// The first rule that does not hold.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.check_notation()?;
        if !self.engine.compiled_in() {
            return Err(ConfigError::EngineMissing(self.engine));
        }
        if let Some(endpoint) = self.traces.endpoint.clone().filter(|_| !cfg!(feature = "traces")) {
            let expected = "unset, because it needs a build with `--features traces`; packages have it";
            return Err(ConfigError::WrongValue {
                key: "traces.endpoint",
                origin: Origin::Default,
                value: endpoint,
                expected,
            });
        }
        self.check_security()?;
        self.check_addresses()?;
        self.check_joining()?;
        self.check_feature_level()?;
        self.check_members()?;
        self.check_raft()?;
        self.check_limits()?;
        self.check_file_sizes()?;
        self.check_leases()?;
        self.check_nats()?;
        self.check_archive()?;
        tracing_subscriber::EnvFilter::try_new(&self.log.level)
            .map_err(|source| ConfigError::LogFilter { filter: self.log.level.clone(), source })?;
        Ok(())
    }

    /// A value set in code can be one that the notation of its key excludes, such as a time of 0.
    fn check_notation(&self) -> Result<(), ConfigError> {
        let mut scratch = self.clone();
        for key in KEYS {
            let Some(value) = (key.get)(self) else { continue };
            if !(key.set)(&mut scratch, &value) {
                let (value, expected) = (value.to_string(), key.expected);
                return Err(ConfigError::WrongValue {
                    key: key.path,
                    origin: Origin::Default,
                    value,
                    expected,
                });
            }
        }
        Ok(())
    }

    fn check_security(&self) -> Result<(), ConfigError> {
        let (tls, oidc) = (&self.tls, &self.oidc);
        let (issuer, audience, keys) = (oidc.issuer.is_some(), oidc.audience.is_some(), oidc.keys.is_some());
        let encrypts_spans = self.traces.endpoint.as_ref().is_some_and(|url| url.starts_with("https:"));
        let encrypts_keys = oidc.keys_url()?.is_some_and(|url| url.scheme() == "https");
        check_needs([
            ("tls.certificate", tls.is_on(), "tls.key", tls.key.is_some()),
            ("tls.key", tls.key.is_some(), "tls.certificate", tls.is_on()),
            ("tls.client_ca", tls.client_ca.is_some(), "tls.certificate", tls.is_on()),
            ("peer_tls.optional", self.peer_tls.optional, "peer_tls.ca", self.peer_tls.is_on()),
            ("peer_tls.optional", self.peer_tls.optional, "insecure", self.insecure),
            ("traces.ca", self.traces.ca.is_some(), "a traces.endpoint with https://", encrypts_spans),
            ("oidc.ca", oidc.ca.is_some(), "oidc.keys with https://", encrypts_keys),
            ("oidc.issuer", issuer, "oidc.audience", audience),
            ("oidc.audience", audience, "oidc.keys", keys),
            ("oidc.keys", keys, "oidc.issuer", issuer),
        ])
    }

    fn check_addresses(&self) -> Result<(), ConfigError> {
        let tls = &self.peer_tls;
        let given = [&tls.ca, &tls.certificate, &tls.key].map(Option::is_some);
        if given.contains(&true) && given.contains(&false) {
            return Err(ConfigError::PeerIdentity);
        }
        if self.insecure {
            return Ok(());
        }
        let peer_address = self.peer_address();
        if let Some(address) = peer_address.filter(|address| !tls.is_on() && !address.is_loopback()) {
            return Err(ConfigError::PeersNotLoopback(address.clone()));
        }
        let listeners = [("listen", self.client_address()), ("metrics.listen", self.metrics.listen.as_ref())];
        for (key, address) in listeners {
            if let Some(address) = address.filter(|address| !self.tls.is_on() && !address.is_loopback()) {
                return Err(ConfigError::NotLoopback { key, address: address.clone() });
            }
        }
        Ok(())
    }

    fn check_joining(&self) -> Result<(), ConfigError> {
        let (cluster, needs) =
            (&self.cluster, |needed| ConfigError::Incomplete { key: "cluster.rejoin", needed });
        let address = match cluster.join {
            Some(_) if cluster.node_id.is_some() || !cluster.initial_members.is_empty() => {
                return Err(ConfigError::JoinsAndFounds);
            }
            _ if cluster.rejoin && cluster.initial_members.is_empty() => {
                return Err(needs("cluster.initial_members"));
            }
            Some(_) => self.peer_listen.as_ref().ok_or(ConfigError::JoinsUnreachable)?,
            None if cluster.rejoin => {
                self.member_address().or(self.peer_listen.as_ref()).ok_or_else(|| needs("peer_listen"))?
            }
            None => return Ok(()),
        };
        let is_any = address.host.parse::<IpAddr>().is_ok_and(|host| host.is_unspecified());
        if is_any || address.port == 0 {
            return Err(ConfigError::JoinsAnywhere(address.clone()));
        }
        Ok(())
    }

    fn check_feature_level(&self) -> Result<(), ConfigError> {
        let Some(level) = self.cluster.feature_level else { return Ok(()) };
        let key = "cluster.feature_level";
        let why = "this release runs beside no older one, so stop all members, remove the setting, and start them again";
        at_least(key, level, FEATURE_LEVEL_BASELINE.into(), why)?;
        match level {
            value if value > FEATURE_LEVEL_MAX.into() => Err(ConfigError::TooLarge {
                key,
                value,
                maximum: FEATURE_LEVEL_MAX.into(),
                why: "this release supports no newer one",
            }),
            _ => Ok(()),
        }
    }

    fn check_members(&self) -> Result<(), ConfigError> {
        let members = &self.cluster.initial_members;
        if members.is_empty() {
            return Ok(());
        }
        let node_id = self.cluster.node_id.ok_or(ConfigError::NodeIdMissing)?;
        if !members.contains_key(&node_id) && !self.cluster.rejoin {
            let members = members.keys().map(u64::to_string).collect::<Vec<_>>().join(", ");
            return Err(ConfigError::NotAMember { node_id, members });
        }
        for (id, address) in members {
            if address.port == 0 {
                return Err(ConfigError::MemberWithoutPort { node_id: *id, address: address.clone() });
            }
            if let Some((other, _)) = members.range(id + 1..).find(|(_, other)| *other == address) {
                return Err(ConfigError::SharedAddress(*id, *other, address.clone()));
            }
        }
        Ok(())
    }

    fn check_file_sizes(&self) -> Result<(), ConfigError> {
        for (key, bytes, range, expected) in [
            (
                "storage.table_file_bytes",
                self.storage.table_file_bytes,
                64 << 10..=1 << 30,
                "from 64 KiB to 1 GiB",
            ),
            ("archive.part_bytes", self.archive.part_bytes, 4 << 10..=32 << 20, "from 4 KiB to 32 MiB"),
        ] {
            if !range.contains(&bytes) {
                return Err(ConfigError::WrongValue {
                    key,
                    origin: Origin::Default,
                    value: bytes.to_string(),
                    expected,
                });
            }
        }
        Ok(())
    }

    fn check_raft(&self) -> Result<(), ConfigError> {
        let raft = &self.raft;
        raft.check_election_min(raft.effective_election_min_ms())?;
        at_least(
            "raft.election_max_ms",
            raft.election_max_ms,
            raft.effective_election_min_ms() + 1,
            "followers draw different times above raft.election_min_ms",
        )?;
        at_least(
            "raft.max_clock_offset_ms",
            raft.max_clock_offset_ms,
            100,
            "a reading of another node's clock may be wrong by half of this minimum",
        )?;
        at_least(
            "raft.segment_bytes",
            raft.segment_bytes,
            4 * self.limits.max_entry_bytes,
            "a segment holds at least four entries of limits.max_entry_bytes",
        )
    }

    fn check_leases(&self) -> Result<(), ConfigError> {
        let leases = &self.leases;
        at_least(
            "leases.duration_ms",
            leases.duration_ms,
            DURATION_MS_MIN.max(2 * leases.renew_ms),
            "a lease outlives a renewal (leases.renew_ms) that fails",
        )?;
        match leases.duration_ms {
            0..=DURATION_MS_MAX => Ok(()),
            value => Err(ConfigError::TooLarge {
                key: "leases.duration_ms",
                value,
                maximum: DURATION_MS_MAX,
                why: "the duties of a node that crashed wait until its leases expire",
            }),
        }
    }

    fn check_nats(&self) -> Result<(), ConfigError> {
        let nats = &self.nats;
        let is_token = |token: &str| {
            let fits = |byte: u8| byte.is_ascii_graphic() && byte != b'*' && byte != b'>';
            !token.is_empty() && token.bytes().all(fits)
        };
        if !nats.prefix.split('.').all(is_token) {
            return Err(ConfigError::NatsPrefix(nats.prefix.clone()));
        }
        if nats.tls_certificate.is_some() != nats.tls_key.is_some() {
            return Err(ConfigError::NatsIdentity);
        }
        match nats.replicas {
            0..=5 => Ok(()),
            value => Err(ConfigError::TooLarge {
                key: "nats.replicas",
                value: value as u64,
                maximum: 5,
                why: "JetStream keeps at most five replicas of a stream",
            }),
        }
    }

    fn check_limits(&self) -> Result<(), ConfigError> {
        let limits = &self.limits;
        at_least(
            "limits.max_save_bytes",
            limits.max_save_bytes,
            limits.max_event_bytes,
            "an append holds at least one event of limits.max_event_bytes",
        )?;
        at_least(
            "limits.max_entry_bytes",
            limits.max_entry_bytes,
            limits.max_save_bytes + limits.max_save_bytes / 2,
            "an entry holds at least one append of limits.max_save_bytes and what the store adds to it",
        )?;
        at_least(
            "limits.max_entry_bytes",
            limits.max_entry_bytes,
            self.sequencer.entry_bytes,
            "the sequencer fills entries up to sequencer.entry_bytes",
        )?;
        at_least(
            "limits.queue_bytes",
            limits.queue_bytes,
            limits.max_save_bytes,
            "the queue holds at least one append of limits.max_save_bytes",
        )
    }
}

/// Each rule has a key, whether it is set, the key that it needs, and whether that is set.
pub(super) fn check_needs<const N: usize>(
    rules: [(&'static str, bool, &'static str, bool); N],
) -> Result<(), ConfigError> {
    let broken = rules.into_iter().find(|(_, is_set, _, is_there)| *is_set && !is_there);
    broken.map_or(Ok(()), |(key, _, needed, _)| Err(ConfigError::Incomplete { key, needed }))
}

fn at_least(key: &'static str, value: u64, minimum: u64, why: &'static str) -> Result<(), ConfigError> {
    if value < minimum { Err(ConfigError::TooSmall { key, value, minimum, why }) } else { Ok(()) }
}

/// What the default of `raft.election_min_ms` counts as beside a long heartbeat, so that setting only the heartbeat is valid.
const ELECTION_MIN_MS_FOR_LONG_HEARTBEATS: u64 = 1_000;

impl RaftConfig {
    /// `election_min_ms`, unless that is the default and too short for the heartbeat.
    pub(crate) fn effective_election_min_ms(&self) -> u64 {
        let is_default = self.election_min_ms == Self::default().election_min_ms;
        let is_too_short = self.election_min_ms <= 2 * self.heartbeat_ms;
        if is_default && is_too_short { ELECTION_MIN_MS_FOR_LONG_HEARTBEATS } else { self.election_min_ms }
    }

    pub(super) fn check_election_min(&self, election_min_ms: u64) -> Result<(), ConfigError> {
        at_least(
            "raft.election_min_ms",
            election_min_ms,
            2 * self.heartbeat_ms + 1,
            "a follower must miss more than two heartbeats (raft.heartbeat_ms) before it stands for election",
        )
    }

    /// The time within which members normally reach each other: half of `election_max_ms`, and at least `election_min_ms`.
    pub(crate) fn lease(&self) -> Duration {
        Duration::from_millis(self.effective_election_min_ms().max(self.election_max_ms / 2))
    }
}

impl PeerTlsConfig {
    /// Whether nodes show each other certificates.
    pub fn is_on(&self) -> bool {
        self.ca.is_some()
    }
}

impl TlsConfig {
    /// Whether clients can encrypt.
    pub fn is_on(&self) -> bool {
        self.certificate.is_some()
    }
}

impl OidcConfig {
    /// Nothing if `keys` names a file.
    pub(crate) fn keys_url(&self) -> Result<Option<Url>, ConfigError> {
        let Some(keys) = self.keys.as_ref().filter(|keys| keys.contains("://")) else { return Ok(None) };
        let is_safe = |url: &Url| {
            let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
            url.scheme() == "https" || (url.scheme() == "http" && Address::new(host, 0).is_loopback())
        };
        Url::parse(keys).ok().filter(is_safe).map(Some).ok_or_else(|| ConfigError::KeysUrl(keys.clone()))
    }
}

impl Engine {
    /// The engines that this binary contains.
    pub fn available() -> Vec<Self> {
        Self::ALL.into_iter().filter(|engine| engine.compiled_in()).collect()
    }
}
