//! JWTs of an issuer that the tests play, with keys from a file and from a server on loopback.

use std::time::{Duration, Instant, SystemTime};

use jsonwebtoken::{Algorithm, EncodingKey, Header, jwk::Jwk};
use serde_json::{Value, json};
use tidemark_proto::v1::AccessRole;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    sync::mpsc::{UnboundedReceiver, unbounded_channel},
    time::{sleep, timeout},
};

use super::*;

struct Key(Algorithm, &'static str, EncodingKey);

impl Key {
    fn new(algorithm: Algorithm, id: &'static str) -> Self {
        let kind = if algorithm == Algorithm::ES256 {
            &rcgen::PKCS_ECDSA_P256_SHA256
        } else {
            &rcgen::PKCS_ECDSA_P384_SHA384
        };
        let der = rcgen::KeyPair::generate_for(kind).expect("a key").serialize_der();
        Self(algorithm, id, EncodingKey::from_ec_der(&der))
    }

    /// A valid JWT of `subject`, with `changes` to its claims; null removes one.
    fn sign(&self, subject: &str, changes: Value) -> String {
        let mut claims =
            json!({"iss": "https://issuer.invalid", "aud": ["tidemark"], "sub": subject, "exp": now() + 600});
        let all = claims.as_object_mut().expect("an object");
        all.extend(changes.as_object().cloned().unwrap_or_default());
        all.retain(|_, value| !value.is_null());
        jsonwebtoken::encode(&Header { kid: Some(self.1.into()), ..Header::new(self.0) }, &claims, &self.2)
            .expect("it is signed")
    }

    fn public(&self) -> Jwk {
        let mut key = Jwk::from_encoding_key(&self.2, self.0).expect("a public key");
        key.common.key_id = Some(self.1.into());
        key
    }
}

fn now() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().expect("after 1970").as_secs()
}

async fn start(keys: String) -> Secured {
    start_with(keys, "aud").await
}

async fn start_with(keys: String, audience_claim: &str) -> Secured {
    Secured::start(1, |config| {
        config.oidc.audience_claim = audience_claim.to_owned();
        config.oidc.issuer = Some("https://issuer.invalid".into());
        (config.oidc.audience, config.oidc.keys) = (Some("tidemark".into()), Some(keys.clone()));
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_jwt_has_the_roles_of_its_claims_and_the_user_of_its_subject() {
    let (key, other, file) = (
        Key::new(Algorithm::ES256, "one"),
        Key::new(Algorithm::ES384, "two"),
        tempfile::NamedTempFile::new().unwrap(),
    );
    let secret = Key(Algorithm::HS256, "shared", EncodingKey::from_secret(&[7; 32]).unwrap());
    std::fs::write(&file, json!({"keys": [key.public(), other.public(), secret.public()]}).to_string())
        .unwrap();
    let secured = start(file.path().display().to_string()).await;
    let writers = AccessRole {
        name: "writers".into(),
        grants: vec![grant("APPEND:orders")],
        claims: vec!["shops".into()],
        ..Default::default()
    };
    secured.admin.put_role(writers).await.unwrap();
    let anna = secured
        .admin
        .put_user(User { identities: vec!["oidc:17".into()], ..user("anna", &["READ:orders"]) })
        .await
        .unwrap();

    secured.client(0, &other.sign("9", json!({"roles": ["shops"]}))).save(order()).await.unwrap();
    // Names mean nothing until an administrator binds them.
    let unbound =
        secured.client(0, &key.sign("anna", json!({"roles": ["admin", "writers"]}))).caller().await.unwrap();
    assert_eq!((&*unbound.name, unbound.grants), ("oidc:anna", vec![]));
    let bound = secured.client(0, &key.sign("17", json!({"roles": "shops"})));
    assert_eq!(bound.caller().await.unwrap().grants, [grant("READ:orders"), grant("APPEND:orders")]);

    assert_eq!(
        refusal(secured.client(0, &key.sign("17", json!({"exp": now() - 1}))).ping("").await),
        "the token has expired"
    );
    let claims = [
        json!({"iss": "other"}),
        json!({"aud": "other"}),
        json!({"aud": null}),
        json!({"iss": null}),
        json!({"exp": null}),
        json!({"sub": null}),
        json!({"nbf": now() + 500}),
    ];
    let mut invalid: Vec<_> = claims.into_iter().map(|changes| key.sign("17", changes)).collect();
    invalid.extend(
        [Key::new(Algorithm::ES256, "one"), Key::new(Algorithm::ES256, "unknown"), secret]
            .map(|key| key.sign("17", json!({}))),
    );
    // The header {"alg":"none"}.
    invalid.push(format!("eyJhbGciOiJub25lIn0.{}.", key.sign("17", json!({})).split('.').nth(1).unwrap()));
    for jwt in invalid {
        assert_eq!(refusal(secured.client(0, &jwt).ping("").await), "the credentials are not valid", "{jwt}");
    }
    secured.admin.put_user(User { disabled: true, ..anna }).await.unwrap();
    refusal(bound.save(order()).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_algorithm_verifies_what_another_library_has_signed() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/extended/security/jwts.json");
    let issued: Value = serde_json::from_slice(&std::fs::read(file).unwrap()).unwrap();
    let secured = start(file.to_owned()).await;
    let parts = |algorithm: &str| issued["jwts"][algorithm].as_str().unwrap().split('.').collect::<Vec<_>>();
    let algorithms = ["RS256", "PS256", "ES256", "ES384", "EdDSA"];
    for (algorithm, other) in algorithms.into_iter().zip(algorithms.into_iter().cycle().skip(1)) {
        let mut jwt = parts(algorithm);
        let caller = secured.client(0, &jwt.join(".")).caller().await.unwrap();
        assert_eq!(caller.name, format!("oidc:{algorithm}"));
        jwt[1] = parts(other)[1];
        assert_eq!(
            refusal(secured.client(0, &jwt.join(".")).ping("").await),
            "the credentials are not valid"
        );
    }
}

/// A provider that has `first` once and `later` from then on, after two seconds. Gives its URL and the times of its requests.
async fn provider(first: &Key, later: &Key) -> (String, UnboundedReceiver<Instant>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("http://{}/keys", listener.local_addr().expect("its address"));
    let [first, later] = [first, later].map(|key| json!({"keys": [key.public()]}).to_string());
    let (asked, times) = unbounded_channel();
    tokio::spawn(async move {
        for (body, seconds) in [(first, 0)].into_iter().chain(std::iter::repeat((later, 2))) {
            let (mut stream, _) = listener.accept().await.expect("a connection");
            assert!(stream.read(&mut [0; 4_096]).await.expect("a request") > 0);
            asked.send(Instant::now()).expect("the test waits");
            sleep(Duration::from_secs(seconds)).await;
            let response = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
            let _ = stream.write_all(response.as_bytes()).await;
        }
    });
    (url, times)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_that_gives_up_does_not_cancel_the_fetch_of_a_new_key() {
    let (old, new) = (Key::new(Algorithm::ES256, "old"), Key::new(Algorithm::ES256, "new"));
    let (url, _times) = provider(&old, &new).await;
    let (secured, jwt) = (start(url).await, new.sign("17", json!({})));
    support::wait_until("the new key works", async || {
        timeout(Duration::from_secs(1), secured.client(0, &jwt).ping("")).await.is_ok_and(|ping| ping.is_ok())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_jwt_can_have_32_kib_and_its_audience_in_another_claim() {
    let key = Key::new(Algorithm::ES256, "one");
    let (url, _times) = provider(&key, &key).await;
    let secured = start_with(url, "client_id").await;
    let large = key.sign("17", json!({"aud": null, "client_id": "tidemark", "groups": "x".repeat(24 << 10)}));
    assert!(large.len() > 32 << 10);
    secured.client(0, &large).ping("").await.unwrap();
    refusal(secured.client(0, &key.sign("17", json!({"client_id": "other"}))).ping("").await);
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_come_from_a_url_once_however_many_unknown_keys_are_named() {
    let key = Key::new(Algorithm::ES256, "one");
    let (url, mut times) = provider(&key, &key).await;
    let secured = start(url).await;
    secured.client(0, &key.sign("17", json!({}))).ping("").await.unwrap();
    for _ in 0..5 {
        refusal(
            secured.client(0, &Key::new(Algorithm::ES256, "unknown").sign("17", json!({}))).ping("").await,
        );
    }
    let first = times.recv().await.unwrap();
    assert!(times.try_recv().ok().is_none_or(|second| (second - first).as_secs() > 20));
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_come_from_a_private_authority_only_if_it_is_named() {
    let (key, ca) = (Key::new(Algorithm::ES256, "one"), tempfile::NamedTempFile::new().unwrap());
    let (url, _times) = provider(&key, &key).await;
    let plain = url.trim_start_matches("http://").trim_end_matches("/keys").to_owned();
    let url = format!("https://{}/keys", support::tls_proxy::tls_proxy(plain, ca.path()).await);
    let jwt = key.sign("17", json!({}));
    refusal(start(url.clone()).await.client(0, &jwt).ping("").await);
    let trusting = Secured::start(1, |config| {
        config.oidc.issuer = Some("https://issuer.invalid".into());
        (config.oidc.audience, config.oidc.keys) = (Some("tidemark".into()), Some(url.clone()));
        config.oidc.ca = Some(ca.path().to_owned());
    })
    .await;
    support::wait_until("the key is read", async || trusting.client(0, &jwt).ping("").await.is_ok()).await;
}

#[test]
fn keys_in_plain_text_come_from_loopback_only() {
    for (keys, is_valid) in [
        ("keys.json", true),
        ("https://a.invalid/k", true),
        ("http://[::1]:1/k", true),
        ("http://a.invalid/k", false),
    ] {
        let mut config = Config::default();
        (config.oidc.issuer, config.oidc.audience, config.oidc.keys) =
            (Some("i".into()), Some("a".into()), Some(keys.into()));
        assert_eq!(config.validate().is_ok(), is_valid, "{keys}");
    }
}
