//! Delivery tags: where the event is, and a proof that it was sent to this very consumer. Nothing has to be remembered
//! to recognise one, and a consumer cannot forge one.

use bytes::Bytes;
use tidemark_storage::{Position, tables};

/// The length of a tag, in bytes.
const TAG_BYTES: usize = 24;

/// The length of the position in it, in bytes.
const POSITION_BYTES: usize = 16;

/// Makes and reads the tags of one consumer.
pub(super) struct DeliveryTags {
    secret: [u8; 32],
}

impl DeliveryTags {
    /// Tags under a secret that no other consumer has.
    pub(super) fn new(secret: [[u8; 16]; 2]) -> Self {
        let mut whole = [0; 32];
        whole[..16].copy_from_slice(&secret[0]);
        whole[16..].copy_from_slice(&secret[1]);
        Self { secret: whole }
    }

    /// The tag of the event at `position`.
    pub(super) fn tag(&self, position: Position) -> Bytes {
        let mut tag = tables::encode_position(position).to_vec();
        let proof = blake3::keyed_hash(&self.secret, &tag);
        tag.extend_from_slice(&proof.as_bytes()[..TAG_BYTES - POSITION_BYTES]);
        tag.into()
    }

    /// The position in `tag`; nothing if this consumer never got it.
    pub(super) fn position(&self, tag: &[u8]) -> Option<Position> {
        let place = tag.get(..POSITION_BYTES)?;
        let position = tables::decode_position(place).ok()?;
        (self.tag(position) == tag).then_some(position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tag_is_known_to_its_consumer_alone() {
        let (one, other) = (DeliveryTags::new([[1; 16]; 2]), DeliveryTags::new([[2; 16]; 2]));
        let position = Position { commit_position: 7, prepare_position: 9 };
        let tag = one.tag(position);
        assert_eq!(tag.len(), TAG_BYTES);
        assert_eq!(one.position(&tag), Some(position));
        assert_eq!(other.position(&tag), None);
        for end in 0..TAG_BYTES {
            assert_eq!(one.position(&tag[..end]), None, "{end} bytes");
            let mut changed = tag.to_vec();
            changed[end] ^= 1;
            assert_eq!(one.position(&changed), None, "byte {end}");
        }
        assert_eq!(one.position(&[&tag[..], &[0]].concat()), None);
    }
}
