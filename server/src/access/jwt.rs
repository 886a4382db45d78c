//! Verifies the JWTs of one issuer, with keys from a file or a URL.

use std::{error::Error, path::PathBuf, sync::Arc, time::Duration};

use jsonwebtoken::{
    Algorithm, AlgorithmFamily, DecodingKey, Validation, decode, decode_header,
    jwk::{Jwk, PublicKeyUse},
};
use parking_lot::{Mutex, RwLock};
use quick_cache::sync::Cache;
use serde_json::Value;
use tidemark_proto::{outbound, with_causes};
use tidemark_raft::{environment::Environment, network::tls::system_roots};
use tokio::time::{Instant, sleep, timeout};

use super::{KeySource, OidcOptions};

/// Never a shared secret: whoever can verify with it can also sign.
const ALGORITHMS: [Algorithm; 5] =
    [Algorithm::RS256, Algorithm::PS256, Algorithm::ES256, Algorithm::ES384, Algorithm::EdDSA];

const READ_EVERY: Duration = Duration::from_secs(600);
const READ_PAUSE_MIN: Duration = Duration::from_secs(30);
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);
const KEY_SET_BYTES_MAX: usize = 1 << 20;
const VERIFIED_MAX: usize = 10_000;
const LOG_EVERY: Duration = Duration::from_secs(10);

/// The issuer's clock may be ahead by this much when it sets `nbf`.
const NOT_BEFORE_LEEWAY_MS: u64 = 60_000;

/// What a verified JWT says.
#[derive(Debug, PartialEq)]
pub(super) struct Claims {
    /// `oidc:` and its subject.
    pub(super) identity: String,
    pub(super) roles: Vec<String>,
    pub(super) expires_at_ms: u64,
}

/// The keys of the issuer, and what they have verified.
struct KeySet {
    keys: Vec<Jwk>,
    /// By the hash of the JWT.
    verified: Cache<[u8; 32], Arc<Claims>>,
}

pub(super) struct Issuer {
    options: OidcOptions,
    audience_claim: String,
    ca: Option<PathBuf>,
    environment: Environment,
    keys: RwLock<Arc<KeySet>>,
    /// When the keys were last asked for. Held while they are.
    asked: Arc<tokio::sync::Mutex<Option<Instant>>>,
    logged: Mutex<Option<Instant>>,
}

impl Issuer {
    /// Reads the keys again and again, until the executor stops.
    pub(super) fn start(
        options: OidcOptions,
        audience_claim: String,
        ca: Option<PathBuf>,
        environment: Environment,
    ) -> Arc<Self> {
        let keys = RwLock::new(KeySet::new(Vec::new()));
        let issuer = Arc::new(Self {
            options,
            audience_claim,
            ca,
            environment,
            keys,
            asked: Default::default(),
            logged: Mutex::default(),
        });
        let reading = Arc::clone(&issuer);
        issuer.environment.executor.spawn(Box::pin(async move {
            loop {
                reading.read_keys().await;
                sleep(READ_EVERY).await;
            }
        }));
        issuer
    }

    /// Nothing unless the issuer has signed `jwt` for this audience. Only the log says why. It may have expired.
    pub(super) async fn verify(self: &Arc<Self>, jwt: &str) -> Option<Arc<Claims>> {
        let verified = self.claims(jwt).await.inspect_err(|why| {
            let mut logged = self.logged.lock();
            if logged.is_none_or(|at| at.elapsed() >= LOG_EVERY) {
                *logged = Some(Instant::now());
                tracing::warn!("refused a JWT: {why}");
            }
        });
        verified.ok()
    }

    async fn claims(self: &Arc<Self>, jwt: &str) -> Result<Arc<Claims>, String> {
        let hash = *blake3::hash(jwt.as_bytes()).as_bytes();
        if let Some(claims) = self.keys.read().verified.get(&hash) {
            return Ok(claims);
        }
        let header = decode_header(jwt).map_err(|_| "its header cannot be read")?;
        if !ALGORITHMS.contains(&header.alg) || header.crit.is_some() {
            return Err(format!("it has critical headers, or {:?} is none of {ALGORITHMS:?}", header.alg));
        }
        if self.keys.read().named(header.kid.as_deref()).next().is_none() {
            self.read_keys().await;
        }
        let (keys, issuer, jwt) = (Arc::clone(&self.keys.read()), Arc::clone(self), jwt.to_owned());
        let now_ms = self.environment.clock.wall_ms();
        let verify = move || {
            let Self { options, audience_claim, .. } = &*issuer;
            let mut verified = Err("oidc.keys does not have its key".to_owned());
            for key in keys.named(header.kid.as_deref()) {
                verified = verified.or_else(|_| signed_by(&jwt, header.alg, key, options));
            }
            let payload = verified?;
            if !strings(&payload, audience_claim).any(|audience| audience == options.audience) {
                return Err(format!("its claim {audience_claim} does not have oidc.audience"));
            }
            let claims = Arc::new(claims_in(&payload, &options.roles_claim, now_ms)?);
            keys.verified.insert(hash, Arc::clone(&claims));
            Ok(claims)
        };
        self.environment.blocking(verify).await
    }

    /// The read has a task of its own, so that a caller that gives up does not cancel it.
    async fn read_keys(self: &Arc<Self>) {
        let mut asked = Arc::clone(&self.asked).lock_owned().await;
        if asked.is_some_and(|at| at.elapsed() < READ_PAUSE_MIN) {
            return;
        }
        *asked = Some(Instant::now());
        let issuer = Arc::clone(self);
        self.environment.executor.spawn(Box::pin(async move {
            issuer.replace_keys().await;
            drop(asked);
        }));
        drop(self.asked.lock().await);
    }

    /// If that fails, the present keys stay.
    async fn replace_keys(&self) {
        match self.key_set().await.and_then(|bytes| parse_keys(&bytes)) {
            Ok(keys) if keys == self.keys.read().keys => {}
            Ok(keys) => *self.keys.write() = KeySet::new(keys),
            Err(error) => {
                tracing::warn!("{}", with_causes(&format!("cannot read oidc.keys: {error}"), &*error))
            }
        }
    }

    async fn key_set(&self) -> Result<Vec<u8>, Box<dyn Error + Send + Sync>> {
        let url = match self.options.keys.clone() {
            KeySource::File(path) => {
                let read = self.environment.blocking(move || std::fs::read(path));
                return Ok(timeout(FETCH_TIMEOUT, read).await??);
            }
            KeySource::Url(url) => url,
        };
        let (ca, is_encrypted) = (self.ca.clone(), url.scheme() == "https");
        let trust = move || {
            // Plain text must work on a system without authorities, too.
            if is_encrypted {
                outbound::tls(ca.as_deref()).map_err(|why| why.to_string())
            } else {
                Ok(system_roots())
            }
        };
        let tls = self.environment.blocking(trust).await?;
        let client = reqwest::Client::builder().tls_backend_preconfigured(tls).timeout(FETCH_TIMEOUT);
        // Plain text is for loopback, and must stay there.
        let client = if is_encrypted {
            client.https_only(true)
        } else {
            client.no_proxy().redirect(reqwest::redirect::Policy::none())
        };
        let answer = client.build()?.get(url).send().await.and_then(reqwest::Response::error_for_status);
        // The error is logged, and the URL may hold a secret.
        let (mut answer, mut bytes) = (answer.map_err(reqwest::Error::without_url)?, Vec::new());
        while let Some(chunk) = answer.chunk().await.map_err(reqwest::Error::without_url)? {
            bytes.extend_from_slice(&chunk);
            if bytes.len() > KEY_SET_BYTES_MAX {
                return Err("the response has more than 1 MiB".into());
            }
        }
        Ok(bytes)
    }
}

impl KeySet {
    fn new(keys: Vec<Jwk>) -> Arc<Self> {
        Arc::new(Self { keys, verified: Cache::new(VERIFIED_MAX) })
    }

    /// All keys for a JWT that names none.
    fn named(&self, id: Option<&str>) -> impl Iterator<Item = &Jwk> {
        self.keys.iter().filter(move |key| id.is_none() || key.common.key_id.as_deref() == id)
    }
}

/// The public keys for signatures. Issuers publish others beside them, which are left out (RFC 7517, section 5).
pub(super) fn parse_keys(bytes: &[u8]) -> Result<Vec<Jwk>, Box<dyn Error + Send + Sync>> {
    let set: Value = serde_json::from_slice(bytes)?;
    let keys = set["keys"].as_array().ok_or("it has no list \"keys\"; the issuer's jwks_uri has one")?;
    let signs = |key: &Jwk| {
        matches!(key.common.public_key_use, None | Some(PublicKeyUse::Signature))
            && DecodingKey::from_jwk(key).is_ok_and(|key| key.family() != AlgorithmFamily::Hmac)
    };
    let keys: Vec<Jwk> =
        keys.iter().filter_map(|key| serde_json::from_value(key.clone()).ok()).filter(signs).collect();
    if keys.is_empty() { Err("it has no public key for signatures".into()) } else { Ok(keys) }
}

pub(super) fn signed_by(
    jwt: &str,
    algorithm: Algorithm,
    key: &Jwk,
    options: &OidcOptions,
) -> Result<Value, String> {
    let mut validation = Validation::new(algorithm);
    validation.set_issuer(&[&options.issuer]);
    // The caller checks it, in the configured claim.
    validation.validate_aud = false;
    validation.set_required_spec_claims(&["iss", "sub"]);
    // The node's clock decides, at every check.
    validation.validate_exp = false;
    let decoded = DecodingKey::from_jwk(key).and_then(|key| decode(jwt, &key, &validation));
    decoded.map(|decoded| decoded.claims).map_err(|error| error.to_string())
}

pub(super) fn claims_in(payload: &Value, roles_claim: &str, now_ms: u64) -> Result<Claims, String> {
    let time_ms = |name: &str| payload[name].as_f64().map(|seconds| (seconds * 1e3) as u64);
    if time_ms("nbf").is_some_and(|from| from > now_ms + NOT_BEFORE_LEEWAY_MS) {
        return Err("it is not valid yet (nbf)".to_owned());
    }
    let mut roles: Vec<_> = strings(payload, roles_claim).collect();
    // Only scopes are separated by spaces (RFC 8693, section 4.2): the group "Former admins" is not "admins".
    if matches!(roles_claim, "scope" | "scp")
        && let [scopes] = roles[..]
        && scopes.contains(' ')
    {
        roles.extend(scopes.split_ascii_whitespace());
    }
    Ok(Claims {
        identity: format!(
            "oidc:{}",
            payload["sub"].as_str().filter(|sub| !sub.is_empty()).ok_or("it has no subject (sub)")?
        ),
        roles: roles.into_iter().map(str::to_owned).collect(),
        expires_at_ms: time_ms("exp").ok_or("it never expires (exp)")?,
    })
}

/// The values of a claim that is a string or a list.
fn strings<'p>(payload: &'p Value, claim: &str) -> impl Iterator<Item = &'p str> {
    // A name with dots is a path unless there is such a claim: Keycloak has `realm_access.roles`, Auth0 has URLs as names.
    let value =
        payload.get(claim).unwrap_or_else(|| claim.split('.').fold(payload, |value, name| &value[name]));
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice).iter().filter_map(Value::as_str)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn roles_are_a_text_or_a_list_under_a_name_or_a_path() {
        let payload = json!({"sub": "s", "exp": 2.5, "one": "a", "realm": {"roles": ["b", 1, "c"]}, "x.org/roles": ["d"]});
        for (claim, roles) in
            [("one", &["a"][..]), ("realm.roles", &["b", "c"]), ("x.org/roles", &["d"]), ("one.none", &[])]
        {
            let claims = claims_in(&payload, claim, 0).unwrap();
            assert_eq!((&*claims.identity, claims.expires_at_ms), ("oidc:s", 2_500));
            assert_eq!(claims.roles, roles);
        }
    }

    #[test]
    fn a_shared_secret_in_a_key_set_is_no_key() {
        let set = json!({"keys": [{"kty": "oct", "k": "c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0c2VjcmV0"}, {"kty": "new"}]});
        assert_eq!(
            parse_keys(set.to_string().as_bytes()).unwrap_err().to_string(),
            "it has no public key for signatures"
        );
    }

    #[test]
    fn only_scopes_are_split_at_spaces() {
        let payload = json!({"sub": "s", "exp": 2, "scope": "a b", "group": "a b"});
        assert_eq!(claims_in(&payload, "scope", 0).unwrap().roles, ["a b", "a", "b"]);
        assert_eq!(claims_in(&payload, "group", 0).unwrap().roles, ["a b"]);
    }
}
