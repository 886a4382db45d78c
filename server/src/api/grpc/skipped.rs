//! Finds the `request_id` of a save that passes by in pieces and is not kept. Protobuf allows fields in any order.

use prost::encoding::{WireType, decode_key, decode_varint};

/// The field `request_id` of `SaveEventsStreamRequest`.
const REQUEST_ID: u32 = 1;

/// A key and a number, in bytes at most.
const HEAD_BYTES_MAX: usize = 20;

#[derive(Default)]
pub(super) struct SkippedSave {
    request_id: u64,
    /// What has come of the next field's key, and of its value or length.
    head: Vec<u8>,
    /// Bytes up to the next field.
    skip: u64,
}

impl SkippedSave {
    pub(super) fn feed(&mut self, mut piece: &[u8]) {
        loop {
            let skipped = piece.len().min(usize::try_from(self.skip).unwrap_or(usize::MAX));
            self.skip -= skipped as u64;
            let Some((byte, rest)) = piece[skipped..].split_first() else { return };
            if self.head.len() == HEAD_BYTES_MAX {
                return;
            }
            piece = rest;
            self.head.push(*byte);
            if let Some(skip) = self.read_head() {
                self.skip = skip;
                self.head.clear();
            }
        }
    }

    /// After the last piece; nothing if the message was malformed.
    pub(super) fn request_id(&self) -> Option<u64> {
        (self.head.is_empty() && self.skip == 0).then_some(self.request_id)
    }

    /// The bytes that are left of the field, once its head is complete.
    fn read_head(&mut self) -> Option<u64> {
        let mut head = self.head.as_slice();
        match decode_key(&mut head).ok()? {
            (number, WireType::Varint) => {
                let value = decode_varint(&mut head).ok()?;
                if number == REQUEST_ID {
                    self.request_id = value;
                }
                Some(0)
            }
            (_, WireType::LengthDelimited) => decode_varint(&mut head).ok(),
            (_, WireType::ThirtyTwoBit) => Some(4),
            (_, WireType::SixtyFourBit) => Some(8),
            (_, WireType::StartGroup | WireType::EndGroup) => None,
        }
    }
}
