//! The bytes of one context within a row.
//!
//! ```text
//! position | u32 flags and length | COUNTED: u32 events, u32 gone | FIRED: u64 event id | context
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};
use tidemark_storage::{
    EventId, Position,
    tables::{self, POSITION_LENGTH},
};

const COUNTED: u32 = 1 << 31;
const FIRED: u32 = 1 << 30;

/// The most that precedes a context.
const HEAD_LENGTH_MAX: usize = POSITION_LENGTH + 4 + 8 + 8;

/// The events for which a context is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(super) events: u32,
    pub(super) gone: u32,
    /// Of a conditional event that happened: the first event id of the save that scheduled it. That save loses an event with
    /// this one.
    pub(super) scheduled_by: Option<EventId>,
}

impl Usage {
    pub(crate) fn saved(events: usize) -> Self {
        Self {
            events: u32::try_from(events).expect("an entry of the log has fewer"),
            gone: 0,
            scheduled_by: None,
        }
    }

    pub(crate) fn fired(scheduled_by: EventId) -> Self {
        Self { scheduled_by: Some(scheduled_by), ..Self::saved(1) }
    }
}

pub(super) struct Entry<B = Bytes> {
    /// Of the save's first event.
    pub(super) position: Position,
    /// Nothing if it was saved below feature level 14.
    pub(super) usage: Option<Usage>,
    pub(super) context: B,
}

impl<B: AsRef<[u8]>> Entry<B> {
    pub(super) fn put(&self, row: &mut BytesMut) {
        let context = self.context.as_ref();
        let length = u32::try_from(context.len()).ok().filter(|length| *length < FIRED);
        let flags = self.usage.map_or(0, |usage| COUNTED | usage.scheduled_by.map_or(0, |_| FIRED));
        row.reserve(HEAD_LENGTH_MAX + context.len());
        row.put_slice(&tables::encode_position(self.position));
        row.put_u32(flags | length.expect("an entry of the log is smaller"));
        if let Some(usage) = self.usage {
            row.put_u32(usage.events);
            row.put_u32(usage.gone);
            if let Some(id) = usage.scheduled_by {
                row.put_u64(id.get());
            }
        }
        row.put_slice(context);
    }
}

/// The entries in the value of a row; nothing if it is malformed.
pub(super) fn split(mut row: Bytes) -> Option<Vec<Entry>> {
    std::iter::from_fn(|| (!row.is_empty()).then(|| take(&mut row))).collect()
}

fn take(rest: &mut Bytes) -> Option<Entry> {
    let position = tables::decode_position(rest.get(..POSITION_LENGTH)?).ok()?;
    rest.advance(POSITION_LENGTH);
    let head = rest.try_get_u32().ok()?;
    let mut usage = None;
    if head & COUNTED != 0 {
        usage = Some(Usage {
            events: rest.try_get_u32().ok()?,
            gone: rest.try_get_u32().ok()?,
            scheduled_by: None,
        });
    }
    if head & FIRED != 0 {
        usage.as_mut()?.scheduled_by = Some(EventId::new(rest.try_get_u64().ok()?).ok()?);
    }
    let length = Some((head & !(COUNTED | FIRED)) as usize).filter(|length| *length <= rest.len())?;
    Some(Entry { position, usage, context: rest.split_to(length) })
}
