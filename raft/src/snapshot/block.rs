//! One block: rows as (key length, key, value length, value) with LEB128 lengths, compressed with LZ4 and
//! protected by CRC-32C.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::encoding::{decode_varint, encode_varint};
use tidemark_proto::peer;

use crate::log::ENTRY_BYTES_MAX;

/// The largest block, packed or not: the largest row and those before it. LZ4 adds up to one byte in 255.
pub const BLOCK_BYTES_MAX: u64 = ENTRY_BYTES_MAX + (64 << 20);

/// LZ4 cannot compress more than this, so a small block cannot ask for much memory.
const COMPRESSION_MAX: u64 = 255;

/// Why a block was refused.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlockError {
    /// The compressed bytes are not those that were written.
    #[error("the checksum of a block is wrong")]
    Checksum,
    /// No row is that large.
    #[error("a block says that it decompresses to {0} bytes, more than allowed")]
    TooLarge(u32),
    /// The bytes are no block of LZ4.
    #[error("a block cannot be decompressed")]
    Compression,
    /// The last row is cut.
    #[error("a block ends inside a row")]
    Truncated,
}

pub(crate) struct BlockBuilder {
    rows: BytesMut,
}

impl BlockBuilder {
    /// A block with room for about the given number of bytes.
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        // The last row goes beyond it.
        Self { rows: BytesMut::with_capacity(bytes + bytes / 8) }
    }

    pub(crate) fn push(&mut self, key: &[u8], value: &[u8]) {
        for part in [key, value] {
            encode_varint(part.len() as u64, &mut self.rows);
            self.rows.put_slice(part);
        }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.rows.len()
    }

    /// The BLAKE3 of the rows as they are encoded.
    pub(crate) fn hash(&self) -> Bytes {
        Bytes::copy_from_slice(blake3::hash(&self.rows).as_bytes())
    }

    pub(crate) fn finish(self) -> peer::SnapshotBlock {
        let compressed = Bytes::from(lz4_flex::block::compress(&self.rows));
        peer::SnapshotBlock {
            uncompressed_bytes: u32::try_from(self.rows.len()).expect("a block holds less than 4 GiB"),
            crc32c: crc32c::crc32c(&compressed),
            compressed,
        }
    }
}

pub(crate) fn rows(block: &peer::SnapshotBlock) -> Result<Vec<(Bytes, Bytes)>, BlockError> {
    if crc32c::crc32c(&block.compressed) != block.crc32c {
        return Err(BlockError::Checksum);
    }
    let possible_bytes = BLOCK_BYTES_MAX.min(block.compressed.len() as u64 * COMPRESSION_MAX);
    if u64::from(block.uncompressed_bytes) > possible_bytes {
        return Err(BlockError::TooLarge(block.uncompressed_bytes));
    }
    let unpacked = lz4_flex::block::decompress(&block.compressed, block.uncompressed_bytes as usize);
    let mut unpacked = Bytes::from(unpacked.map_err(|_| BlockError::Compression)?);
    let mut rows = Vec::new();
    while unpacked.has_remaining() {
        let key = part(&mut unpacked)?;
        rows.push((key, part(&mut unpacked)?));
    }
    Ok(rows)
}

fn part(unpacked: &mut Bytes) -> Result<Bytes, BlockError> {
    let length = decode_varint(unpacked).map_err(|_| BlockError::Truncated)?;
    let length = usize::try_from(length).map_err(|_| BlockError::Truncated)?;
    if length > unpacked.remaining() {
        return Err(BlockError::Truncated);
    }
    Ok(unpacked.split_to(length))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(rows: &[(&'static [u8], &'static [u8])]) -> peer::SnapshotBlock {
        let mut builder = BlockBuilder::with_capacity(0);
        for (key, value) in rows {
            builder.push(key, value);
        }
        builder.finish()
    }

    #[test]
    fn rows_come_back_as_they_went_in() {
        let input: [(&[u8], &[u8]); 3] = [(b"", b""), (b"a", b""), (b"b", &[0xff; 300])];
        let output = rows(&block(&input)).expect("the block is whole");
        let output: Vec<(&[u8], &[u8])> = output.iter().map(|(k, v)| (k.as_ref(), v.as_ref())).collect();
        assert_eq!(output, input);
    }

    #[test]
    fn a_flipped_bit_anywhere_is_refused() {
        let whole = block(&[(b"key", b"value"), (b"other", b"value")]);
        for bit in 0..whole.compressed.len() * 8 {
            let mut bytes = whole.compressed.to_vec();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let damaged = peer::SnapshotBlock { compressed: bytes.into(), ..whole.clone() };
            assert_eq!(rows(&damaged), Err(BlockError::Checksum), "bit {bit}");
        }
    }

    #[test]
    fn a_block_that_claims_to_be_huge_is_refused_before_memory_is_taken() {
        let mut huge = block(&[(b"key", b"value")]);
        huge.uncompressed_bytes = u32::MAX;
        assert_eq!(rows(&huge), Err(BlockError::TooLarge(u32::MAX)));
    }
}
