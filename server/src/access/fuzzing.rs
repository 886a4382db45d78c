//! The ways of `make fuzz` to what reads the bytes of strangers.

use super::{KeySource, OidcOptions, credentials::Bearer, jwt};

const KEY_SET: &[u8] = include_bytes!("../../../chaos-tests/fuzz/seeds/jwks/keys");
const JWT: &str = include_str!("../../../chaos-tests/fuzz/seeds/jwt/unsigned");

/// Reads the value of the header `authorization`.
pub fn header(bytes: &[u8]) {
    Bearer::parse(bytes);
}

/// Reads a JWT, and claims as if their signature were right.
pub fn jwt(bytes: &[u8]) {
    verify(&String::from_utf8_lossy(bytes), KEY_SET);
    if let Ok(payload) = serde_json::from_slice(bytes) {
        let _ = jwt::claims_in(&payload, "realm.roles", 0);
    }
}

/// Reads keys, and uses them.
pub fn key_set(bytes: &[u8]) {
    verify(JWT, bytes);
}

fn verify(text: &str, key_set: &[u8]) {
    let keys = KeySource::File("keys".into());
    let options = OidcOptions { issuer: "i".into(), audience: "a".into(), keys, roles_claim: String::new() };
    let Ok(header) = jsonwebtoken::decode_header(text) else { return };
    for key in jwt::parse_keys(key_set).unwrap_or_default() {
        assert!(jwt::signed_by(text, header.alg, &key, &options).is_err(), "nobody has signed it");
    }
}
