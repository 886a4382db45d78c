//! Who calls, and what that caller may do; `docs/operations/security.md` is the manual.
//!
//! A call shows a credential (`credentials`), which the replicated state turns into a caller (`state`). The request says what it
//! needs (`permissions`), and the gate compares the two.
//!
//! **Invariant**: a refusal depends on the caller's grants and the request, not on the catalog. So it is the same for a boundary
//! that exists and for one that does not.

mod audit;
mod authorization;
mod basic;
mod caller;
mod connections;
pub(crate) mod credentials;
mod expiry;
#[cfg(fuzzing)]
pub mod fuzzing;
mod gate;
mod jwt;
mod passwords;
mod permissions;
mod refresh;
mod refusals;
mod requirement;
mod state;

use std::{path::PathBuf, sync::Arc};

use parking_lot::{RwLock, RwLockReadGuard};
use prometheus_client::metrics::{counter::Counter, family::Family};
use prost::Message;
use tidemark_proto::{ApiError, peer, record::AccessMode, v1};
use tidemark_raft::{
    Handle,
    environment::Environment,
    network::tls::{Certificates, ServerCertificate},
};
use tidemark_state_machine::access::AUDIT_BOUNDARY;
use tokio::{
    sync::{Mutex, Semaphore, watch},
    time::Instant,
};

use self::{
    audit::Audit, basic::CheckedPasswords, connections::Connections, expiry::ClientCertificates, jwt::Issuer,
    passwords::Passwords, refresh::Freshness, refusals::Refusals,
};
use crate::{catalog::Catalog, reads::StateReader, telemetry::durations::Label, write_path::Router};

pub(crate) use self::expiry::certificate_expiries_ms;
pub(crate) use authorization::{Pass, author, caller_may, restricted_caller};
pub(crate) use caller::Caller;
pub use credentials::AdminToken;
pub(crate) use gate::{Admitted, Gate};
pub(crate) use permissions::MetricsRequest;
pub(crate) use requirement::{Guarded, Need};
pub(crate) use state::{AccessState, Unknown};
#[cfg(feature = "orisun")]
pub(crate) use {basic::Basic, gate::Identified};

const REFUSAL_REASONS: [&str; 3] = ["unauthenticated", "permission_denied", "let_through"];
const LOGIN_RESULTS: [&str; 3] = ["succeeded", "failed", "throttled"];

/// How one node is secured. The default asks nobody for credentials until the cluster's mode says so.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Options {
    /// Whether it enforces by itself, and what it encrypts.
    pub node: v1::NodeAccess,
    /// What the administrator of this node shows.
    pub admin_token: Option<AdminToken>,
    /// Whose JWTs it takes.
    pub oidc: Option<OidcOptions>,
    /// The claim that has the audience, if it is not `aud`.
    pub oidc_audience_claim: Option<String>,
    /// The authorities that vouch for the URL of the keys, if not those of the system.
    pub oidc_ca: Option<PathBuf>,
    /// What it shows its clients.
    pub certificate: Option<ServerCertificate>,
    /// What it shows the other members.
    pub peer_certificates: Option<Certificates>,
    /// Subscriptions and consumers at a time; nothing: any number.
    pub subscriptions_max: Option<usize>,
}

/// An issuer of JWTs.
#[derive(Clone, Debug)]
pub struct OidcOptions {
    /// The claim `iss`.
    pub issuer: String,
    /// What the claim `aud` must have.
    pub audience: String,
    /// Where its keys are.
    pub keys: KeySource,
    /// The claim with names of roles.
    pub roles_claim: String,
}

/// Where a JSON Web Key Set is.
#[derive(Clone, Debug)]
pub enum KeySource {
    /// In a file.
    File(PathBuf),
    /// At a URL.
    Url(reqwest::Url),
}

/// The access control of one node.
pub(crate) struct AccessControl {
    raft: Handle,
    router: Arc<Router>,
    catalog: Arc<Catalog>,
    reads: Arc<StateReader>,
    environment: Environment,
    options: Options,
    state: RwLock<AccessState>,
    /// Announces each change of `state`.
    freshness: watch::Sender<Freshness>,
    /// Allows one read of the rows at a time.
    reading: Mutex<()>,
    /// When the latest barrier began that succeeded.
    barrier: Mutex<Option<Instant>>,
    issuer: Option<Arc<Issuer>>,
    passwords: Passwords,
    checked_passwords: CheckedPasswords,
    refusals: Refusals,
    client_certificates: ClientCertificates,
    audit: Audit,
    pub(crate) connections: Arc<Connections>,
    subscriptions: Arc<Semaphore>,
    pub(crate) refusals_total: Family<Label, Counter>,
    pub(crate) logins_total: Family<Label, Counter>,
}

impl AccessControl {
    /// Follows the state and writes the audit until the executor of `environment` stops.
    pub(crate) fn start(
        options: Options,
        reads: Arc<StateReader>,
        router: Arc<Router>,
        catalog: Arc<Catalog>,
        environment: Environment,
    ) -> Arc<Self> {
        let places = options.subscriptions_max.unwrap_or(usize::MAX).min(Semaphore::MAX_PERMITS);
        let audience_claim = options.oidc_audience_claim.clone().unwrap_or_else(|| "aud".to_owned());
        let access = Arc::new(Self {
            raft: reads.raft().clone(),
            router,
            catalog,
            reads,
            issuer: options.oidc.clone().map(|oidc| {
                Issuer::start(oidc, audience_claim, options.oidc_ca.clone(), environment.clone())
            }),
            passwords: Passwords::new(environment.clone()),
            checked_passwords: CheckedPasswords::new(),
            environment,
            options,
            state: RwLock::default(),
            freshness: watch::Sender::new(Freshness::Unread),
            reading: Mutex::default(),
            barrier: Mutex::default(),
            refusals: Refusals::default(),
            client_certificates: ClientCertificates::default(),
            audit: Audit::default(),
            connections: Arc::default(),
            subscriptions: Arc::new(Semaphore::new(places)),
            refusals_total: counters("reason", REFUSAL_REASONS),
            logins_total: counters("result", LOGIN_RESULTS),
        });
        access.environment.executor.spawn(Box::pin(Arc::clone(&access).follow()));
        access.environment.executor.spawn(Box::pin(Arc::clone(&access).write_audit()));
        access
    }

    /// Users, roles and tokens as this node knows them.
    pub(crate) fn state(&self) -> RwLockReadGuard<'_, AccessState> {
        self.state.read()
    }

    /// The mode on this node.
    pub(crate) fn mode(&self) -> AccessMode {
        self.mode_in(&self.state())
    }

    fn mode_in(&self, state: &AccessState) -> AccessMode {
        if self.options.node.enforces { AccessMode::Enforced } else { state.mode() }
    }

    /// Whether the boundary `tidemark_audit` is the one that the store has created. Somebody may have had that name before.
    pub(crate) async fn is_audit(&self, deadline: Instant) -> Result<bool, ApiError> {
        self.reads.refresh_catalog(deadline).await?;
        self.refresh().await?;
        let incarnation = self.state().settings.audit_incarnation;
        Ok(self.catalog.get(AUDIT_BOUNDARY).is_some_and(|known| known.incarnation.get() == incarnation))
    }

    /// Fails unless nodes may join at the address for clients, where they show no certificate.
    pub(crate) async fn admit_joining(&self, deadline: Instant) -> Result<(), ApiError> {
        self.once(Freshness::Stored, deadline).await?;
        if self.mode() != AccessMode::Enforced {
            return Ok(());
        }
        Err(ApiError::PermissionDenied {
            what: "joining at the address for clients instead of that for members".to_owned(),
        })
    }

    /// How this node is secured, and whom it has refused.
    pub(crate) fn describe(&self) -> peer::DescribeAccessResponse {
        let node_id = self.raft.identity().node_id;
        let node =
            v1::NodeAccess { node_id, enforces: self.mode() == AccessMode::Enforced, ..self.options.node };
        let refusals = self.refusals.list(node_id, self.now_ms());
        peer::DescribeAccessResponse {
            node: node.encode_to_vec().into(),
            refusals: refusals.iter().map(|refusal| refusal.encode_to_vec().into()).collect(),
        }
    }

    /// When the certificate for clients ends, milliseconds since 1970.
    pub(crate) fn certificate_expires_at_ms(&self) -> Option<u64> {
        self.options.certificate.as_ref()?.expires_at_ms()
    }

    /// The same for members.
    pub(crate) fn peer_certificate_expires_at_ms(&self) -> Option<u64> {
        self.options.peer_certificates.as_ref()?.expires_at_ms()
    }

    fn now_ms(&self) -> u64 {
        self.environment.clock.wall_ms()
    }
}

/// Prometheus needs a zero before the first count to compute a rate.
fn counters(label: &'static str, values: [&'static str; 3]) -> Family<Label, Counter> {
    let family = Family::<Label, Counter>::default();
    values.into_iter().for_each(|value| drop(family.get_or_create(&[(label, value)])));
    family
}
