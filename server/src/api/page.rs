//! Cuts lists into pages, by the size that their items have on the wire.

use prost::Message;

use super::Api;

/// The tag and the length before an item, in bytes at most.
const FRAMING_BYTES: usize = 6;

/// How much one answer holds. The first item always fits, so that every list can be read to its end.
#[derive(Clone, Copy, Debug)]
pub(super) struct PageSize {
    pub(super) count: usize,
    pub(super) bytes: usize,
}

impl Api {
    /// The page of a request for `count` items. Clients that know no pages send 0 and get everything.
    pub(super) fn page_size(&self, count: u32) -> PageSize {
        if count == 0 {
            return PageSize { count: usize::MAX, bytes: usize::MAX };
        }
        PageSize {
            count: count.min(self.limits.max_count) as usize,
            bytes: usize::try_from(self.limits.max_page_bytes).unwrap_or(usize::MAX),
        }
    }

    /// The same for lists that have had pages from the beginning: 0 asks for a full one.
    pub(super) fn full_page(&self, count: u32) -> PageSize {
        self.page_size(if count == 0 { u32::MAX } else { count })
    }

    /// Members take no larger messages from each other.
    pub(super) fn for_member(&self, size: PageSize) -> PageSize {
        PageSize {
            bytes: size.bytes.min(usize::try_from(self.limits.max_entry_bytes).unwrap_or(usize::MAX)),
            ..size
        }
    }
}

impl PageSize {
    /// The items that fit, and the first one that does not.
    pub(super) fn take<M: Message>(self, items: impl IntoIterator<Item = M>) -> (Vec<M>, Option<M>) {
        self.take_by(items, M::encoded_len)
    }

    /// As [`take`](Self::take), for items that are more than their message.
    pub(super) fn take_by<T>(
        self,
        items: impl IntoIterator<Item = T>,
        encoded_len: impl Fn(&T) -> usize,
    ) -> (Vec<T>, Option<T>) {
        let (mut page, mut bytes) = (Vec::new(), 0);
        for item in items {
            bytes += FRAMING_BYTES + encoded_len(&item);
            if page.len() == self.count || (bytes > self.bytes && !page.is_empty()) {
                return (page, Some(item));
            }
            page.push(item);
        }
        (page, None)
    }

    /// The items that fit from `from_index` on, and the index of the next one; 0 at the end.
    pub(super) fn take_from<M: Message>(
        self,
        from_index: u32,
        items: impl IntoIterator<Item = M>,
    ) -> (Vec<M>, u32) {
        let numbered = (0..).zip(items).skip(from_index as usize);
        let (page, next) = self.take_by(numbered, |(_, item)| item.encoded_len());
        (page.into_iter().map(|(_, item)| item).collect(), next.map_or(0, |(index, _)| index))
    }
}

/// The filter of a request's `name_contains`.
pub(super) fn containing(text: &str) -> impl Fn(&str) -> bool + use<> {
    let text = text.to_lowercase();
    move |name| text.is_empty() || name.to_lowercase().contains(&text)
}
