//! A fast pre-filter: searches the raw data for strings that a match must contain. Many times faster than scanning
//! JSON.
//!
//! JSON without a backslash has no escapes, so each string in it stands there as it is, between two quotes. If the
//! bytes of a string with its quotes are nowhere, neither is the string. The reverse does not hold: that they are
//! there says nothing about where.

use memchr::{memchr, memmem::Finder};

/// A JSON string that data without escapes has in it, or not. Boxed, because most tags of large queries have none.
#[derive(Clone, Debug)]
pub(super) struct Needle(Box<Finder<'static>>);

impl Needle {
    /// The needle for a key or a value `text`.
    pub(super) fn of_string(text: &str) -> Self {
        Self(Box::new(Finder::new(&format!("\"{text}\"")).into_owned()))
    }

    /// Whether `data`, which [`can_be_searched`], may have the string in it.
    pub(super) fn is_in(&self, data: &[u8]) -> bool {
        self.0.find(data).is_some()
    }
}

/// Whether a needle that is not in `data` means something.
pub(super) fn can_be_searched(data: &[u8]) -> bool {
    memchr(b'\\', data).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_needle_is_a_whole_string() {
        let data = r#"{"ab":"é","c":""}"#.as_bytes();
        for (text, found) in
            [("ab", true), ("é", true), ("", true), ("a", false), ("b", false), ("x", false), ("c\"", false)]
        {
            assert_eq!(Needle::of_string(text).is_in(data), found, "{text}");
        }
    }

    #[test]
    fn data_with_escapes_is_not_searched() {
        assert!(can_be_searched(br#"{"a":"b/c"}"#));
        assert!(!can_be_searched(br#"{"\u0061":1}"#));
        assert!(!can_be_searched(br#"{"a":"b\/c"}"#));
    }
}
