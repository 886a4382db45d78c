//! The one table of configuration keys: each declaration gives the field, its documentation, its notation and
//! its default. The typed structures, the flags, the environment variables, `--print-config` and
//! `docs/reference/configuration.md` all come from it.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use tidemark_storage::engines::FileOptions;
use toml::Value;

use super::{
    MissingStream, RelayMode, Superseded,
    embedded::Listen,
    sites::{HostNames, Origins},
    traces::{Collector, Pairs, Ratio},
    urls::Urls,
    value::{
        Address, Codec, Count, CountOrZero, Engine, Flag, HostPort, LogFormat, Members, Millis, Name,
        Optional, Path, Size, SizeOrZero, Span, Text,
    },
};

/// One configuration key.
pub struct Key {
    /// `section.name`, or `name` at the top of the file.
    pub path: &'static str,
    /// Lines of documentation.
    pub doc: &'static [&'static str],
    /// What values may look like.
    pub expected: &'static str,
    /// The default in words, where a value would not say it.
    pub default_words: Option<&'static str>,
    /// The value in the notation of the file; nothing when unset.
    pub get: fn(&Config) -> Option<Value>,
    /// Sets the value; false when it is not what `expected` says.
    pub set: fn(&mut Config, &Value) -> bool,
}

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Key").field(&self.path).finish()
    }
}

/// One section of the file.
#[derive(Debug)]
pub struct Section {
    /// Its name.
    pub name: &'static str,
    /// Lines of documentation.
    pub doc: &'static [&'static str],
}

macro_rules! default_words {
    () => {
        None
    };
    ($words:literal) => {
        Some($words)
    };
}

macro_rules! settings {
    (
        root {
            $(
                $(#[doc = $root_doc:literal])+
                $root:ident: $root_type:ty as $root_codec:ty = $root_default:expr $(, shown $root_words:literal)?;
            )+
        }
        $(
            $(#[doc = $section_doc:literal])+
            $section:ident: $struct:ident {
                $(
                    $(#[doc = $doc:literal])+
                    $field:ident: $type:ty as $codec:ty = $default:expr $(, shown $words:literal)?;
                )+
            }
        )+
    ) => {
        /// The typed configuration of a node.
        #[derive(Clone, Debug, PartialEq)]
        pub struct Config {
            $($(#[doc = $root_doc])+ pub $root: $root_type,)+
            $($(#[doc = $section_doc])+ pub $section: $struct,)+
        }

        impl Default for Config {
            fn default() -> Self {
                Self { $($root: $root_default,)+ $($section: $struct::default(),)+ }
            }
        }

        $(
            $(#[doc = $section_doc])+
            #[derive(Clone, Debug, PartialEq)]
            pub struct $struct {
                $($(#[doc = $doc])+ pub $field: $type,)+
            }

            impl Default for $struct {
                fn default() -> Self {
                    Self { $($field: $default,)+ }
                }
            }
        )+

        /// Every key, in the order of the reference.
        pub static KEYS: &[Key] = &[
            $(Key {
                path: stringify!($root),
                doc: &[$($root_doc),+],
                expected: <$root_codec as Codec<$root_type>>::EXPECTED,
                default_words: default_words!($($root_words)?),
                get: |config| <$root_codec as Codec<$root_type>>::show(&config.$root),
                set: |config, raw| {
                    <$root_codec as Codec<$root_type>>::read(raw).map(|value| config.$root = value).is_some()
                },
            },)+
            $($(Key {
                path: concat!(stringify!($section), ".", stringify!($field)),
                doc: &[$($doc),+],
                expected: <$codec as Codec<$type>>::EXPECTED,
                default_words: default_words!($($words)?),
                get: |config| <$codec as Codec<$type>>::show(&config.$section.$field),
                set: |config, raw| {
                    <$codec as Codec<$type>>::read(raw).map(|value| config.$section.$field = value).is_some()
                },
            },)+)+
        ];

        /// Every section, in the order of the reference.
        pub static SECTIONS: &[Section] = &[
            $(Section { name: stringify!($section), doc: &[$($section_doc),+] },)+
        ];
    };
}

settings! {
    root {
        /// Where the node keeps its log and its database. One node per directory.
        data_dir: PathBuf as Path = PathBuf::from("./tidemark-data");
        /// The storage engine. `memory` keeps nothing after the process ends.
        engine: Engine as Name = Engine::default(), shown "`rocksdb` where compiled in, else `sqlite`";
        /// The address for clients. Port 0 takes any free one. An embedded node may have `none`.
        listen: Address as Listen = Address::new("127.0.0.1", 7400);
        /// The address that clients and other nodes are told, where it differs from `listen` (for example with a
        /// container's port mapping).
        advertise: Option<Address> as Optional<HostPort> = None, shown "the address that `listen` got";
        /// The address for the other nodes of the cluster.
        peer_listen: Option<Address> as Optional<HostPort> = None,
            shown "this node's address in `cluster.initial_members`; none for a single node";
        /// Allows connections in plain text, and callers without credentials unless the cluster enforces access. Without it
        /// an address that is reachable from outside this machine needs `tls` or `peer_tls`, and a node with such a `listen`
        /// enforces access by itself.
        insecure: bool as Flag = false;
    }

    /// The members at the first start. Later starts read them from the data directory.
    cluster: ClusterConfig {
        /// Distinguishes this cluster from others with the same members. Must be the same on all members.
        id_token: String as Text = "tidemark".to_owned();
        /// This node's id, from 1. Required with `initial_members`; a single node is node 1.
        node_id: Option<u64> as Optional<Count> = None, shown "1 for a single node";
        /// All members of the first start and their peer addresses; the same on all of them. Empty: a single node.
        initial_members: BTreeMap<u64, Address> as Members = BTreeMap::new(), shown "empty: a single node";
        /// The new peer addresses of members that have moved, in the form of `initial_members`, which must not change.
        moved_members: BTreeMap<u64, Address> as Members = BTreeMap::new(), shown "empty";
        /// The address, for clients or for other nodes, of any member of a cluster that this node is to join. The
        /// cluster gives it an id; it needs `peer_listen`, and no `node_id` and `initial_members`. Not needed after the
        /// node has joined. With `peer_tls` it must be the address for other nodes.
        join: Option<Address> as Optional<HostPort> = None, shown "none: the node begins or knows its cluster";
        /// A node with an empty data directory first asks the other `initial_members`. If their cluster exists, it joins under
        /// a new id, even if its `node_id` is not among them. Set it on all nodes; the first start then needs all of them.
        rejoin: bool as Flag = false;
        /// A node that joins stays without a vote, until `tidemark cluster promote`. Otherwise it votes as soon as it has
        /// caught up.
        learner: bool as Flag = false;
        /// Follows the archive and serves no clients, until `tidemark archive promote` makes the node an initial member of a new
        /// cluster. A member ignores it.
        standby: bool as Flag = false;
        /// The newest feature level that this node lets the cluster use, at least 32. Keep it at the old level during an
        /// upgrade to be able to return to the old release.
        feature_level: Option<u64> as Optional<Count> = None, shown "all that the release supports";
    }

    /// Certificates for mutual TLS between nodes, in PEM; `tidemark cert` creates them. Set all three keys or none,
    /// alike on all nodes: with certificates a node talks only to nodes that have one. A running node reloads files
    /// that change.
    peer_tls: PeerTlsConfig {
        /// The authority that signed the certificates of all nodes. Every holder of a certificate from it is trusted as
        /// a node.
        ca: Option<PathBuf> as Optional<Path> = None, shown "none: connections between nodes are neither encrypted nor authenticated";
        /// This node's certificate, for the host in its peer address.
        certificate: Option<PathBuf> as Optional<Path> = None, shown "none";
        /// The key of the certificate.
        key: Option<PathBuf> as Optional<Path> = None, shown "none";
        /// Also talks to nodes without certificates, in plain text, while a running cluster gets its certificates. Needs
        /// `insecure`.
        optional: bool as Flag = false;
    }

    /// Encrypts the connections of clients; `docs/operations/security.md` has the steps. The files are in PEM, and a running node
    /// reloads those that change.
    tls: TlsConfig {
        /// This node's certificate, for the host in `advertise`. It may be that of `peer_tls`.
        certificate: Option<PathBuf> as Optional<Path> = None, shown "none: connections are not encrypted";
        /// The key of the certificate.
        key: Option<PathBuf> as Optional<Path> = None, shown "none";
        /// The authority that signs the certificates of clients, which stay optional. It must not be that of `peer_tls`.
        client_ca: Option<PathBuf> as Optional<Path> = None, shown "none: no client is asked for a certificate";
    }

    /// JSON, Connect and gRPC-Web on `listen`; `docs/reference/http.md` is the manual.
    http: HttpConfig {
        /// Off: the port speaks only gRPC, and has no console.
        enabled: bool as Flag = true;
        /// Names by which browsers and `curl` may call this node, beside IP addresses, `localhost` and the hosts of `listen`
        /// and `advertise`.
        hosts: Vec<String> as HostNames = Vec::new(), shown "none";
        /// Sites whose scripts may call the API.
        allowed_origins: Vec<String> as Origins = Vec::new(), shown "none";
    }

    /// The web console; `docs/operations/console.md` is the manual.
    console: ConsoleConfig {
        /// Serves the console at `/console/` on `listen`, if `http.enabled` is on and the binary was built with it.
        enabled: bool as Flag = true;
    }

    /// The gRPC API of Orisun; `docs/guides/orisun.md` is the manual.
    orisun: OrisunConfig {
        /// Serves `orisun.EventStore` and `orisun.Admin` on `listen`, if the binary was built with them.
        enabled: bool as Flag = true;
        /// The key that means the event's type in these services' queries and indexes, as it did before Orisun 0.12.
        /// Set it to `""` on all nodes if events have a field of their own with this name.
        event_type_key: String as Text = "eventType".to_owned();
    }

    /// The way in that always works. Users, roles and the mode are no settings: the cluster stores them.
    access: AccessConfig {
        /// Writes a new `admin.token` into the data directory at each start. Whoever can read it administers the cluster
        /// through this node.
        admin_token: bool as Flag = true;
    }

    /// Takes the JWTs of an OpenID Connect provider as credentials. Set the first three keys or none.
    oidc: OidcConfig {
        /// What the claim `iss` must be.
        issuer: Option<String> as Optional<Text> = None, shown "none: no JWT is valid";
        /// What the audience claim must have.
        audience: Option<String> as Optional<Text> = None, shown "none";
        /// The provider's keys (JWKS): a file, or its `jwks_uri`. A URL needs `https`, except on loopback.
        keys: Option<String> as Optional<Text> = None, shown "none";
        /// The certificates to trust for an `https` URL in `oidc.keys`.
        ca: Option<PathBuf> as Optional<Path> = None, shown "those of the system";
        /// The claim that is compared with the `claims` of roles: a string or a list. Dots lead into objects. The claims
        /// `scope` and `scp` are split at spaces.
        roles_claim: String as Text = "roles".to_owned();
        /// The claim that has the audience, for example `client_id` or `azp` if access tokens have no `aud`.
        audience_claim: String as Text = "aud".to_owned();
    }

    /// Replication: timing, the log, snapshots.
    raft: RaftConfig {
        /// How often the leader sends a heartbeat.
        heartbeat_ms: u64 as Millis = 100;
        /// How long the leader may be silent before followers stand for election. It adds ten round trips for each follower, and more
        /// while its heartbeats are irregular. Must exceed two heartbeats; if the default does not, it counts as 1000.
        election_min_ms: u64 as Millis = 400;
        /// If that elects no leader, members try again at random times within this one. A vote must be synced and answered in half of it.
        election_max_ms: u64 as Millis = 2_000;
        /// The largest tolerated distance between a node's clock and those of the others. A clock beyond it counts as
        /// wrong; if its node leads, entries still get the right time.
        max_clock_offset_ms: u64 as Millis = 500;
        /// Lets a single node, which cannot compare clocks, remove expired events even if it starts more than seven days
        /// after its last entry. Otherwise it hides them, and removes them after a later start.
        trust_clock: bool as Flag = false;
        /// Size of one log segment, preallocated. At least four times `limits.max_entry_bytes`.
        segment_bytes: u64 as Size = 64 << 20;
        /// Memory for recent entries, for followers that lag slightly.
        log_cache_bytes: u64 as Size = 64 << 20;
        /// The log is cut once this much of it is older than the durable state.
        snapshot_log_bytes: u64 as Size = 256 << 20;
        /// How much log a cut leaves, so that a node that was away for a short while catches up from the log instead of
        /// a snapshot. 0: a tenth of the database, at least 128 MiB and at most 4 GiB.
        keep_log_bytes: u64 as SizeOrZero = 0, shown "0: by the size of the database";
        /// Pace of a snapshot that is sent to another node, of the old log that a new node gets instead, and of a backup.
        snapshot_bytes_per_second: u64 as Size = 32 << 20;
    }

    /// The database that holds the applied state.
    storage: StorageConfig {
        /// Memory for what is read from the database. RocksDB uses half for events, and half for blocks, which include the
        /// indexes and filters of its files. 0: with RocksDB an eighth of the memory that this process may use, otherwise 16 MiB.
        block_cache_bytes: u64 as SizeOrZero = 0, shown "0: by engine and memory";
        /// Memory for events not yet written to the database's files, and as much for other rows; bounds what is replayed after a crash.
        memtable_bytes: u64 as Size = 64 << 20;
        /// How often the applied state is made durable; bounds what is replayed after a crash.
        flush_interval_ms: u64 as Millis = 10_000;
        /// The size of RocksDB's table files, from 64 KiB to 1 GiB. A scrub rewrites whole files, and an interrupted snapshot resumes with the next one.
        table_file_bytes: u64 as Size = FileOptions::default().file_bytes;
        /// Once RocksDB's files exceed this size, old data is compressed with zstd. That saves about 40 % of the disk, and doubles the
        /// time of a read that misses the caches.
        compress_above_bytes: u64 as Size = FileOptions::default().compress_above_bytes;
        /// How long after an erasure the leader requests a scrub. All erasures until then share it.
        scrub_after: Duration as Span = Duration::from_secs(24 * 3_600);
    }

    /// Limits of requests, responses and queues. The node refuses a request above a limit, and the error names the key.
    limits: LimitsConfig {
        /// Size of one event: data, metadata and attributes.
        max_event_bytes: u64 as Size = 1 << 20;
        /// Size of one append.
        max_save_bytes: u64 as Size = 8 << 20;
        /// Events of one append.
        max_events_per_save: usize as Count = 4_096;
        /// Size of one entry that this node writes into the log as the leader, up to 1 GiB. From another leader it takes entries of any size.
        max_entry_bytes: u64 as Size = 16 << 20;
        /// Appends waiting for the sequencer.
        queue_requests: usize as Count = 4_096;
        /// Bytes of the appends waiting for the sequencer.
        queue_bytes: u64 as Size = 64 << 20;
        /// Size of the entries in one message to another node. A message holds at least one entry.
        peer_append_bytes: u64 as Size = 2 << 20;
        /// Size of one page of events. A page holds at least one event. Clients in other languages accept 4 MiB by
        /// default.
        max_page_bytes: u64 as Size = 3 << 20;
        /// Events that one read may ask for.
        max_count: u32 as Count = 10_000;
        /// Nesting depth of JSON.
        max_json_depth: usize as Count = 128;
        /// Bytes of an attribute's key, an event type, an event id or an idempotency key.
        max_key_bytes: usize as Count = 128;
        /// Size of a tag's value.
        max_tag_value_bytes: u64 as Size = 64 << 10;
        /// Conditions of one append.
        max_observations: usize as Count = 1_024;
        /// Criteria over all queries of one request.
        max_criteria: usize as Count = 4_096;
        /// Tags over all queries of one request.
        max_tags: usize as Count = 16_384;
        /// Keys that one page of a read may scan before it ends early.
        read_scan_keys: u64 as Count = 100_000;
        /// Time that one page of a read may take before it ends early.
        read_scan_ms: u64 as Millis = 250;
        /// Keys that the check of an append's conditions may scan.
        check_scan_keys: u64 as Count = 4_000_000;
        /// Time that the check of an append's conditions may take.
        check_scan_ms: u64 as Millis = 10_000;
        /// Space that the disk of the data directory keeps free. Appends are refused unless a majority of the voters has it; reading,
        /// settling and deleting go on. A node keeps at least 1.25 times `raft.segment_bytes`, which its log needs.
        min_free_bytes: Option<u64> as Optional<Size> = None,
            shown "what the log needs, and 5 % of the disk up to 1 GiB";
        /// Client connections to this node. The limit of open files can lower this number.
        connections: Option<usize> as Optional<Count> = None,
            shown "what the limit of open files leaves: 704 of 1,024";
        /// Calls that one client connection has open. Further ones wait in the client. The Rust client has one for all appends and one for small reads.
        connection_calls: Option<u32> as Optional<Count> = None, shown "any number";
        /// Time that a client has for the handshake of TLS and the preface of HTTP/2.
        handshake_ms: u64 as Millis = 5_000;
        /// Subscriptions and consumers that are connected to this node.
        subscriptions: usize as Count = 10_000;
    }

    /// Group commit: how appends become entries of the log.
    sequencer: SequencerConfig {
        /// Requests in one entry.
        entry_requests: usize as Count = 512;
        /// Events in one entry, unless one request has more.
        entry_events: usize as Count = 1_024;
        /// Bytes of one entry, unless one request is larger.
        entry_bytes: u64 as Size = 4 << 20;
        /// How long to wait for more appends before an entry is closed. 0: no wait; appends gather while the previous entry
        /// is synced.
        batch_delay_ms: u64 as CountOrZero = 0;
        /// Entries proposed and not yet applied. Fewer entries mean larger batches and fewer syncs: in benchmarks four
        /// were as fast as eight, and varied less.
        entries_in_flight: usize as Count = 4;
        /// Threads that check the conditions of appends against the history. Long checks get the same number again. 0: half
        /// of the cores that this process may use.
        history_check_threads: usize as CountOrZero = 0, shown "0: half of the cores";
        /// How long an entry may take before the outcome of its appends is reported as unknown, unless members are still receiving it.
        flush_timeout_ms: u64 as Millis = 30_000;
    }

    /// Leases: duties that one node has at a time.
    leases: LeasesConfig {
        /// How long a lease runs from each renewal. A duty of a node that crashed moves after this time at the latest, and usually much sooner.
        duration_ms: u64 as Millis = 15_000;
        /// How often a node renews its leases.
        renew_ms: u64 as Millis = 5_000;
    }

    /// Relays to NATS. Nothing else depends on them.
    nats: NatsConfig {
        /// Servers, such as `nats://10.0.0.5:4222`, separated by commas. To log in, put `USER:PASSWORD@` or `TOKEN@` before each
        /// host, percent-encoded. Unset: no relays.
        url: Option<String> as Optional<Urls> = None, shown "no relays";
        /// What relays publish. `hint`: an empty message on `<prefix>.<boundary>.changed.v1` when a boundary has changed.
        /// `event`: every event, once and in order, into the JetStream stream `TIDEMARK_<boundary>`, on the subject
        /// `<prefix>.<boundary>.events.<event type>`.
        mode: RelayMode as Name = RelayMode::Hint;
        /// The prefix of all subjects.
        prefix: String as Text = "tidemark".to_owned();
        /// A file with the user's JWT and key.
        credentials: Option<PathBuf> as Optional<Path> = None, shown "none";
        /// The certificates to trust. With them, all connections need TLS.
        tls_ca: Option<PathBuf> as Optional<Path> = None, shown "those of the system";
        /// The client's certificate, with `nats.tls_key`. With it, all connections need TLS.
        tls_certificate: Option<PathBuf> as Optional<Path> = None, shown "none";
        /// The key of the client's certificate.
        tls_key: Option<PathBuf> as Optional<Path> = None, shown "none";
        /// Refuses servers without TLS, as `tls://` in `nats.url` does.
        tls_required: bool as Flag = false;
        /// Replicas of the streams that relays create.
        replicas: usize as Count = 1;
        /// What a relay does when its stream was deleted: `stop`, and say so; or `replay`, which publishes all events again, also
        /// into a stream that was purged.
        missing_stream: MissingStream as Name = MissingStream::Stop;
        /// `OLD:NEW` lets the cluster with the identity NEW take the streams of OLD, whose relays then stop. A stopped relay
        /// prints the value. Separate several by commas.
        take_over: Option<String> as Optional<Text> = None, shown "none";
        /// The `Tidemark-Position` after which the relay of a restored boundary begins, if its stream no longer shows that. A
        /// stopped relay prints the value. Separate several by commas.
        resume_after: Option<String> as Optional<Text> = None, shown "none";
    }

    /// Continuous backup; `docs/operations/archive.md` explains it. Changed files take effect without a restart.
    archive: ArchiveConfig {
        /// `s3://BUCKET/PREFIX`, or an existing directory that all voters share. S3 needs a build with the feature `s3`;
        /// packages have it.
        url: Option<String> as Optional<Text> = None, shown "none";
        /// The file with the encryption keys, from `tidemark archive key`. The first key encrypts, and all decrypt.
        key_file: Option<PathBuf> as Optional<Path> = None, shown "none";
        /// For S3: a file with lines for `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY` and perhaps `AWS_SESSION_TOKEN`;
        /// `environment` for these variables; or `instance` for the role of the machine, container or pod.
        credentials: Option<String> as Optional<Text> = None, shown "none";
        /// The URL of the S3 server, without the bucket.
        endpoint: Option<String> as Optional<Text> = None, shown "that of Amazon S3 in the region";
        /// Puts the bucket into the host name, as in `https://BUCKET.s3.example.org`, instead of the path.
        virtual_hosted: bool as Flag = false;
        /// The region of the bucket. If it is not set and `credentials` is `environment` or `instance`, `AWS_REGION` counts, and
        /// then `AWS_DEFAULT_REGION`.
        region: String as Text = "us-east-1".to_owned();
        /// The certificates to trust for an `https` endpoint.
        ca: Option<PathBuf> as Optional<Path> = None, shown "those of the system";
        /// How much log the node keeps while the archive lacks it. Beyond that it purges, and the archive gets a gap.
        max_log_bytes: u64 as Size = 8 << 30;
        /// The most bytes of rows in one part of a base, from 4 KiB to 32 MiB. A new base uploads only the parts that have changed.
        part_bytes: u64 as Size = 8 << 20;
        /// What the node does once another cluster owns the archive: `exit`, so that clients move on; or `serve`, only for
        /// `tidemark archive salvage` or to undo a promotion.
        superseded: Superseded as Name = Superseded::Exit;
    }

    /// Figures for Prometheus; `docs/reference/metrics.md` lists them.
    metrics: MetricsConfig {
        /// The address that serves `/metrics`, `/livez` and `/readyz`. Port 0 takes any free one. Beyond loopback and without
        /// `insecure` it takes HTTPS only, and `/metrics` needs a token with the permission `OBSERVE`.
        listen: Option<Address> as Optional<HostPort> = None, shown "nowhere";
    }

    /// Spans for OpenTelemetry; `docs/operations/tracing.md` lists them.
    traces: TracesConfig {
        /// The collector, which takes OTLP over gRPC. It needs a build with the feature `traces`; packages have it.
        endpoint: Option<String> as Optional<Collector> = None, shown "none: no spans are exported";
        /// The share of the appends without a `traceparent` that start a trace. For all others the caller decides.
        sample_ratio: f64 as Ratio = 0.01;
        /// The certificates to trust for an `https` endpoint.
        ca: Option<PathBuf> as Optional<Path> = None, shown "those of the system";
        /// Describes this node in its spans. `OTEL_RESOURCE_ATTRIBUTES` sets it too.
        resource_attributes: Option<String> as Optional<Pairs> = None, shown "none";
    }

    /// Threads and time-outs of the process.
    server: ServerConfig {
        /// Threads that serve clients. 0: one per core that this process may use. With at most two cores and
        /// `raft_threads` also 0, a node without other members serves clients on its Raft thread instead.
        runtime_threads: usize as CountOrZero = 0, shown "0: one per core";
        /// Threads that replicate and keep time, separate from those that serve clients. 0: half of the cores that this
        /// process may use. A single thread also checks conditions and applies small entries; a standby replaces it
        /// while it waits for the disk.
        raft_threads: usize as CountOrZero = 0, shown "0: half of the cores";
        /// The deadline of a request that names none.
        request_timeout_ms: u64 as Millis = 10_000;
        /// How long a stopping node may take to hand over and flush before it ends anyway.
        shutdown_timeout_ms: u64 as Millis = 10_000;
    }

    /// What the node writes to standard error.
    log: LogConfig {
        /// The form of log lines.
        format: LogFormat as Name = LogFormat::Text;
        /// What is logged: a level, or a filter like `info,tidemark_raft=debug`. The library `openraft` logs every step
        /// of every election at `info`, which only its developers need.
        level: String as Text = "info,openraft=warn".to_owned();
        /// An append or a read that takes this number of milliseconds is logged, with its longest stage. 0: none is.
        slow_request_ms: u64 as CountOrZero = 500;
    }
}

impl Key {
    /// The environment variable: `TIDEMARK_` and the path in capitals, `.` as `_`.
    pub fn variable(&self) -> String {
        format!("TIDEMARK_{}", self.path.to_uppercase().replace('.', "_"))
    }

    /// The flag without its dashes. Keys of `cluster` do without the section's name, for people type them.
    pub fn flag(&self) -> String {
        self.path.strip_prefix("cluster.").unwrap_or(self.path).replace(['.', '_'], "-")
    }

    /// The name of the section, empty at the top of the file.
    pub fn section(&self) -> &'static str {
        self.path.split_once('.').map_or("", |(section, _)| section)
    }

    /// The name within its section.
    pub fn name(&self) -> &'static str {
        self.path.rsplit_once('.').map_or(self.path, |(_, name)| name)
    }
}
