//! The rows of index entries.
//!
//! Events that one entry of the log writes often have equal values: the same type, or the same attribute. Their index entries
//! are one row then, which spares memory, flushes and compactions most of them. Its key names the last of the events, its value
//! the others. An index that holds its events shares no rows (`held`).
//!
//! **Invariant**: of the events with the same values, none lies between those that a row names. So going through rows in
//! either direction is going through positions. It holds because such a row names only events that happen with their entry: of
//! one bucket, and with ids that were new together. Those that happen later may be moved, and have rows of their own.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::encoding::{decode_varint, encode_varint};
use tidemark_storage::{EventId, Position, tables};

use super::{ValueType, encoding, held};
use crate::{fault::Fault, query::Value};

/// A value takes at most this many bytes of an entry. Truncation keeps the order, except that values with the same
/// prefix become equal; the evaluator checks each proposed event anyway.
const VALUE_BYTES_MAX: usize = 256;

/// Stands for all values of an event that has too many for an entry each: sorts before everything else.
pub(super) const MANY: u8 = 0x07;

/// Stands for a field that is missing, null, an object or an array: sorts before all values.
pub(super) const NOTHING: u8 = 0x08;

/// Stands for all values that an index of one type does not tell apart: sorts between nothing and all values.
pub(super) const OTHER: u8 = 0x09;

/// The length of a position after the values.
const POSITION_LENGTH: usize = 16;

/// A row names at most this many events: a search for one of them reads the others, too.
pub(crate) const ROW_EVENTS_MAX: usize = 128;

/// Room for an index, a short value and a position.
pub(super) const TYPICAL_LENGTH: usize = 64;

/// How the entries of an index begin, without the table's tag.
pub(crate) fn created_prefix(index_id: EventId) -> Vec<u8> {
    prefix(0, index_id, &[])
}

/// As [`created_prefix`], of the index on the event type.
pub(crate) fn type_prefix(incarnation: EventId) -> Vec<u8> {
    prefix(1, incarnation, &[])
}

/// As [`created_prefix`], of the index on the attribute that appeared as number `ordinal`.
pub(crate) fn attribute_prefix(incarnation: EventId, ordinal: usize) -> Vec<u8> {
    let ordinal = u16::try_from(ordinal).expect("there are at most 256");
    prefix(2, incarnation, &ordinal.to_be_bytes())
}

/// The index that the entry with this physical key belongs to, as the functions above name it. Nothing if the key is too short.
pub(super) fn prefix_of(physical: &[u8]) -> Option<&[u8]> {
    let own = physical.get(1..)?;
    let ordinal_bytes = if *own.first()? == 2 { size_of::<u16>() } else { 0 };
    own.get(..1 + size_of::<u64>() + ordinal_bytes)
}

fn prefix(kind: u8, id: EventId, rest: &[u8]) -> Vec<u8> {
    let mut prefix = Vec::with_capacity(TYPICAL_LENGTH);
    prefix.push(kind);
    prefix.extend_from_slice(&id.get().to_be_bytes());
    prefix.extend_from_slice(rest);
    prefix
}

/// Appends a field's value; `None` is a field that the event does not have.
pub(super) fn put_value(value: Option<&Value<'_>>, value_type: ValueType, out: &mut Vec<u8>) {
    let from = out.len();
    match (value, value_type) {
        (None | Some(Value::Other), _) => out.push(NOTHING),
        (Some(value), ValueType::Any)
        | (Some(value @ Value::Text(_)), ValueType::Text | ValueType::Timestamptz)
        | (Some(value @ Value::Number(_)), ValueType::Numeric)
        | (Some(value @ Value::Boolean(_)), ValueType::Boolean) => encoding::encode(value, out),
        (Some(_), _) => out.push(OTHER),
    }
    out.truncate(from + VALUE_BYTES_MAX);
}

/// Whether what [`put_value`] wrote stands for one value alone.
pub(super) fn is_one_value(encoded: &[u8]) -> bool {
    encoded != [OTHER] && encoded.len() < VALUE_BYTES_MAX
}

/// The physical key that begins with `beginning` (index and values) and ends with `position`.
pub(crate) fn key(beginning: &[u8], position: Position) -> Bytes {
    let (bucket, event_id) = position.parts();
    let mut key = BytesMut::with_capacity(1 + beginning.len() + POSITION_LENGTH);
    key.put_u8(tables::INDEX_ENTRIES);
    key.put_slice(beginning);
    key.put_u64(bucket.get());
    key.put_u64(event_id.get());
    key.freeze()
}

/// The entries of events that happen with one entry of the log.
#[derive(Debug, Default)]
pub(crate) struct NewEntries(Vec<(Vec<u8>, Position)>);

impl NewEntries {
    /// Adds the entry of an event; `beginning` is index and values.
    pub(crate) fn add(&mut self, beginning: Vec<u8>, position: Position) {
        self.0.push((beginning, position));
    }

    /// Calls `write` with key and value of each row.
    pub(crate) fn write(mut self, mut write: impl FnMut(Bytes, Bytes)) {
        self.0.sort_unstable();
        let alike = |left: &(Vec<u8>, Position), right: &(Vec<u8>, Position)| {
            left.0 == right.0 && left.1.commit_position == right.1.commit_position
        };
        for entries in self.0.chunk_by(alike).flat_map(|alike| alike.chunks(ROW_EVENTS_MAX)) {
            let Some((beginning, last)) = entries.last() else { continue };
            let mut others = BytesMut::new();
            for neighbours in entries.windows(2).rev() {
                let distance = neighbours[1].1.prepare_position - neighbours[0].1.prepare_position;
                encode_varint(distance as u64, &mut others);
            }
            write(key(beginning, *last), others.freeze());
        }
    }
}

/// The positions of the events that a row names, the last one first.
#[derive(Debug)]
pub struct Named<'k, B> {
    key: &'k [u8],
    /// `None` before the last event was named.
    position: Option<Position>,
    others: B,
}

impl<'k, B: Buf> Named<'k, B> {
    /// Those of the row with this key and value.
    pub fn of(key: &'k [u8], mut value: B) -> Self {
        if held::copy_in(value.chunk()).is_some() {
            // Such a row names only its own event.
            value.advance(value.remaining());
        }
        Self { key, position: None, others: value }
    }

    /// The value of the row that ends with what was named last.
    pub(crate) fn into_others(self) -> B {
        self.others
    }

    fn step(&mut self) -> Option<Position> {
        let Some(Position { commit_position, prepare_position }) = self.position else {
            return position(self.key);
        };
        let distance = i64::try_from(decode_varint(&mut self.others).ok()?).ok()?;
        let prepare_position = prepare_position.checked_sub(distance)?;
        (distance > 0 && prepare_position >= 0).then_some(Position { commit_position, prepare_position })
    }
}

impl<B: Buf> Iterator for Named<'_, B> {
    type Item = Result<Position, Fault>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.position.is_some() && !self.others.has_remaining() {
            return None;
        }
        let next = self.step();
        if next.is_none() {
            // Nothing after the damage can be decoded.
            self.others.advance(self.others.remaining());
        }
        self.position = next.or(Some(Position::START));
        let corrupt = || Fault::CorruptRow { table: "index entries", key: self.key.to_vec(), source: None };
        Some(next.ok_or_else(corrupt))
    }
}

/// The position at the end of an entry's key.
fn position(physical: &[u8]) -> Option<Position> {
    let (bucket, event_id) = physical.last_chunk::<POSITION_LENGTH>()?.split_at(8);
    let part = |bytes: &[u8]| i64::try_from(u64::from_be_bytes(bytes.try_into().ok()?)).ok();
    Some(Position { commit_position: part(bucket)?, prepare_position: part(event_id)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(value: Option<Value<'_>>, value_type: ValueType) -> Vec<u8> {
        let mut out = vec![0xee];
        put_value(value.as_ref(), value_type, &mut out);
        out[1..].to_vec()
    }

    #[test]
    fn a_typed_field_keeps_other_values_together() {
        let (text, number) = (Value::Text("a".into()), Value::Number("1".into()));
        assert_eq!(put(Some(text.clone()), ValueType::Numeric), [OTHER]);
        assert_eq!(put(Some(number.clone()), ValueType::Text), [OTHER]);
        assert_eq!(put(Some(number.clone()), ValueType::Timestamptz), [OTHER]);
        assert_eq!(put(Some(Value::Boolean(true)), ValueType::Numeric), [OTHER]);
        assert_eq!(put(Some(text.clone()), ValueType::Text), put(Some(text), ValueType::Any));
        assert_eq!(put(Some(number.clone()), ValueType::Numeric), put(Some(number), ValueType::Any));
        for value_type in [ValueType::Any, ValueType::Text, ValueType::Numeric] {
            assert_eq!(put(None, value_type), [NOTHING]);
            assert_eq!(put(Some(Value::Other), value_type), [NOTHING]);
        }
    }

    #[test]
    fn long_values_are_cut() {
        let long = "x".repeat(1_000);
        assert_eq!(put(Some(Value::Text(long.as_str().into())), ValueType::Any).len(), VALUE_BYTES_MAX);
    }

    #[test]
    fn a_key_ends_with_its_position() {
        let at = Position { commit_position: 7, prepare_position: i64::MAX };
        let key = key(b"ab", at);
        assert_eq!(&key[..], b"iab\0\0\0\0\0\0\0\x07\x7f\xff\xff\xff\xff\xff\xff\xff");
        assert_eq!(position(&key), Some(at));
        assert_eq!(position(b"iab"), None);
        assert_eq!(position(&[0xff; 16]), None);
    }

    fn at(bucket: i64, event_id: i64) -> Position {
        Position { commit_position: bucket, prepare_position: event_id }
    }

    fn rows(entries: &[(&str, Position)]) -> Vec<(Bytes, Bytes)> {
        let mut new = NewEntries::default();
        entries.iter().for_each(|(beginning, position)| new.add(beginning.as_bytes().to_vec(), *position));
        let mut rows = Vec::new();
        new.write(|key, value| rows.push((key, value)));
        rows
    }

    fn named((key, value): &(Bytes, Bytes)) -> Vec<Position> {
        Named::of(key, value.clone()).collect::<Result<_, _>>().expect("well formed")
    }

    #[test]
    fn events_of_one_bucket_with_equal_values_share_a_row() {
        let rows =
            rows(&[("a", at(7, 3)), ("b", at(7, 4)), ("a", at(7, 305)), ("a", at(8, 306)), ("a", at(7, 5))]);
        assert_eq!(rows[0], (key(b"a", at(7, 305)), Bytes::from_static(&[0xac, 0x02, 0x02])));
        let all: Vec<_> = rows.iter().map(named).collect();
        assert_eq!(all, [vec![at(7, 305), at(7, 5), at(7, 3)], vec![at(8, 306)], vec![at(7, 4)]]);
        assert!(rows[1].1.is_empty());
    }

    #[test]
    fn rows_stay_short() {
        let entries: Vec<_> = (0..300).map(|id| ("a", at(1, id))).collect();
        let rows = rows(&entries);
        assert_eq!(rows.iter().map(|row| named(row).len()).collect::<Vec<_>>(), [128, 128, 44]);
        let mut all: Vec<_> = rows.iter().flat_map(named).collect();
        all.sort_unstable();
        assert!(all.iter().eq(entries.iter().map(|(_, position)| position)));
    }

    #[test]
    fn a_damaged_row_is_a_fault() {
        let last = key(b"a", at(1, 5));
        for (key, value) in [(&last[..], &[6][..]), (&last, &[0]), (&last, &[0xff]), (b"ia", &[])] {
            let named: Vec<_> = Named::of(key, value).collect();
            assert!(named.last().is_some_and(Result::is_err), "{value:?}");
            assert!(named.len() <= 2);
        }
    }
}
