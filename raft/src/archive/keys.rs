//! Encrypts objects. Each has a key of its own, derived from a random salt, so the nonce can be constant.
//!
//! ```text
//! 0        8         12       20       52
//! +--------+---------+--------+--------+------------+-----+
//! | magic  | version | key id | salt   | ciphertext | tag |
//! +--------+---------+--------+--------+------------+-----+
//! ```

use async_trait::async_trait;
use bytes::{Buf, BufMut, Bytes};
use ring::{
    aead::{Aad, CHACHA20_POLY1305, LessSafeKey, Nonce},
    digest::{SHA256, digest},
    hkdf::{HKDF_SHA256, Salt},
};

use super::{Damage, Result};
use crate::environment::{Random, random_id};

const MAGIC: &[u8; 8] = b"TIDEARC\0";
const VERSION: u32 = 1;
const HEADER_BYTES: usize = 52;

/// Provides the keys as they are now.
#[async_trait]
pub trait KeySource: Send + Sync {
    /// Called for each object.
    async fn keys(&self) -> Result<Keys>;
}

/// At least one key. The first encrypts, and all decrypt.
#[derive(Clone)]
pub struct Keys(Vec<[u8; 32]>);

#[async_trait]
impl KeySource for Keys {
    async fn keys(&self) -> Result<Keys> {
        Ok(self.clone())
    }
}

impl Keys {
    /// The id of a new key, and a key file with it.
    pub fn generate(random: &dyn Random) -> (u64, String) {
        let key = random_bytes(random);
        let id = id_of(&key);
        (id, format!("# Tidemark archive key {id:016x}\n{}\n", blake3::Hash::from(key).to_hex()))
    }

    /// Reads a key file. The error never quotes it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default().trim()).zip(1..);
        let keys = lines.filter(|(line, _)| !line.is_empty()).map(|(line, number): (_, u64)| {
            let key = blake3::Hash::from_hex(line).map(Into::into);
            key.map_err(|_| format!("line {number} is not a key of 64 hexadecimal digits"))
        });
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        if keys.is_empty() { Err("it has no key".to_owned()) } else { Ok(Self(keys)) }
    }

    /// The id of the key that encrypts.
    pub(super) fn current_id(&self) -> u64 {
        id_of(&self.0[0])
    }

    pub(super) fn find(&self, id: u64) -> Result<&[u8; 32], Damage> {
        self.0.iter().find(|key| id_of(key) == id).ok_or(Damage::Key(id))
    }

    /// Returns the id of the key, and the object.
    pub(super) fn seal(&self, name: &str, content: &[u8], random: &dyn Random) -> (u64, Bytes) {
        let (key, salt) = (&self.0[0], random_bytes(random));
        let mut object = Vec::with_capacity(HEADER_BYTES + content.len() + CHACHA20_POLY1305.tag_len());
        object.put_slice(MAGIC);
        object.put_u32_le(VERSION);
        object.put_u64(id_of(key));
        object.put_slice(&salt);
        let (cipher, nonce, associated) = cipher(key, &object, name);
        object.put_slice(content);
        let tag = cipher.seal_in_place_separate_tag(nonce, associated, &mut object[HEADER_BYTES..]);
        object.put_slice(tag.expect("an object is smaller than 256 GiB").as_ref());
        (id_of(key), object.into())
    }

    /// Returns the id of the key, and the content.
    pub(super) fn open(&self, name: &str, object: Bytes) -> Result<(u64, Bytes), Damage> {
        let mut object = Vec::from(object);
        let (header, sealed) = object.split_at_mut_checked(HEADER_BYTES).ok_or(Damage::Foreign)?;
        let mut fields = header.strip_prefix(MAGIC).ok_or(Damage::Foreign)?;
        let (version, id) = (fields.get_u32_le(), fields.get_u64());
        if version != VERSION {
            return Err(Damage::Format(version));
        }
        let (cipher, nonce, associated) = cipher(self.find(id)?, header, name);
        let length = cipher.open_in_place(nonce, associated, sealed).map_err(|_| Damage::Altered)?.len();
        Ok((id, Bytes::from(object).slice(HEADER_BYTES..HEADER_BYTES + length)))
    }
}

fn cipher(key: &[u8; 32], header: &[u8], name: &str) -> (LessSafeKey, Nonce, Aad<Vec<u8>>) {
    let secret = Salt::new(HKDF_SHA256, &header[HEADER_BYTES - 32..]).extract(key);
    let derived = secret.expand(&[b"tidemark archive object"], &CHACHA20_POLY1305).expect("a key is short");
    let associated = Aad::from([header, name.as_bytes()].concat());
    (LessSafeKey::new(derived.into()), Nonce::assume_unique_for_key([0; 12]), associated)
}

fn id_of(key: &[u8; 32]) -> u64 {
    digest(&SHA256, &[b"tidemark archive key id", &key[..]].concat()).as_ref().get_u64()
}

fn random_bytes(random: &dyn Random) -> [u8; 32] {
    [random_id(random), random_id(random)].as_flattened().try_into().expect("twice 16 bytes")
}
