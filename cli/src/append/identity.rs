//! What makes an event of an input the same as one that was imported before: its content, and all events before it
//! (ADR 020).
//!
//! Each save leaves a *mark* in the boundary, as a tracked source. The mark's name stands for the events before the save, or
//! for the first event of the first save. Its value says how many events the save covered, and which.
//!
//! **Invariant**: marks are stored for good, so these digests never change. A test pins them.

use blake3::{Hash, Hasher};
use prost::Message;
use tidemark_proto::v1::{EventToSave, Observation, Tracking};
use uuid::Uuid;

use super::input::line::compact;
use crate::arguments::query::expectation_text;

/// The beginning of the names of marks.
const MARK_PREFIX: &str = "append:";

/// The beginning of a key that `append` has made up.
const ONCE_PREFIX: &str = "once-";

/// The value of a mark has this many bits of a digest, below its number of events.
const DIGEST_BITS: u32 = 44;

/// A mark can count this many events.
pub const MARKED_EVENTS_MAX: usize = (1 << (63 - DIGEST_BITS)) - 1;

/// Among which inputs repeats are looked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Scope {
    /// All files that were imported without a key. Their events are also recognised by their own ids.
    Files,
    /// All inputs with this key.
    Key(String),
    /// This input alone, which may be repeated with this key. It leaves no marks, because few such inputs ever are: only
    /// idempotency keys, which expire.
    Once(String),
}

impl Scope {
    /// That of `--key`.
    pub fn of_key(key: String) -> Self {
        let is_made_up = key.strip_prefix(ONCE_PREFIX).is_some_and(|rest| Uuid::try_parse(rest).is_ok());
        if is_made_up { Self::Once(key) } else { Self::Key(key) }
    }

    /// Whether saves leave marks.
    pub fn has_marks(&self) -> bool {
        !matches!(self, Self::Once(_))
    }

    /// One that no input has had.
    pub fn once() -> Self {
        Self::Once(format!("{ONCE_PREFIX}{}", Uuid::new_v4().simple()))
    }
}

/// Stands for a scope and the first events of an input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chain {
    digest: Hash,
    has_events: bool,
}

impl Chain {
    /// Before the first event.
    pub fn start(scope: &Scope) -> Self {
        let digest = match scope {
            Scope::Files => digest_of([&b"files"[..]]),
            Scope::Key(key) | Scope::Once(key) => digest_of([b"key", key.as_bytes()]),
        };
        Self { digest, has_events: false }
    }

    /// After the events with these [digests](digest).
    #[must_use]
    pub fn after(self, events: impl IntoIterator<Item = Hash>) -> Self {
        events.into_iter().fold(self, |chain, event| Self {
            digest: blake3::keyed_hash(chain.digest.as_bytes(), event.as_bytes()),
            has_events: true,
        })
    }

    /// Whether it is after an event.
    pub fn has_events(self) -> bool {
        self.has_events
    }

    /// The name of the mark of a save that follows and begins with `first`; also its idempotency key. Inputs that agree so far
    /// and differ within the save take one `fork` each, from 0 on.
    pub fn mark_name(self, first: Hash, fork: u32) -> String {
        // A later save leaves its first event out, or a change of that very event would look like growth.
        let first = if self.has_events { &[][..] } else { first.as_bytes() };
        format!("{MARK_PREFIX}{}.{fork}", &digest_of([self.digest.as_bytes(), first]).to_hex()[..32])
    }

    /// The mark of a save of `events` events that ends here.
    pub fn mark(self, name: String, events: usize) -> Tracking {
        let bits = u64::from_be_bytes(*self.digest.as_bytes().first_chunk().expect("a hash has 32 bytes"));
        Tracking { source: name, position: (events as u64) << DIGEST_BITS | bits >> (64 - DIGEST_BITS) }
    }

    /// The idempotency key of a save with conditions that ends here.
    pub fn conditional_key(self, observations: &[Observation]) -> String {
        let texts: Vec<String> = observations.iter().map(expectation_text).collect();
        self.after([digest_of(texts.iter().map(String::as_bytes))]).digest.to_hex().to_string()
    }
}

/// The number of events that the save of `mark` covered.
pub fn marked_events(mark: &Tracking) -> usize {
    (mark.position >> DIGEST_BITS) as usize
}

/// Whether the event's data counts as it stands in the input: with its spaces, and before times are converted. Stored marks
/// have it so for all other spellings of JSON's content type, too.
pub fn counts_as_written(event: &EventToSave) -> bool {
    !matches!(&*event.content_type, "" | "application/json")
}

/// Stands for all that an event says, however its JSON is spaced.
pub fn digest(event: &EventToSave) -> Hash {
    let plain = EventToSave {
        data: if counts_as_written(event) { event.data.clone() } else { compact(&event.data).into() },
        metadata: compact(&event.metadata).into(),
        // A later release may make other tags of the same text.
        fire_if: Vec::new(),
        ..event.clone()
    };
    let (plain, fire_if) =
        (plain.encode_to_vec(), event.fire_if.iter().map(expectation_text).collect::<Vec<_>>());
    digest_of([&plain[..]].into_iter().chain(fire_if.iter().map(String::as_bytes)))
}

/// Of the parts with their lengths, so that their borders count.
pub fn digest_of<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Hash {
    let mut hasher = Hasher::new();
    for part in parts {
        hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
    }
    hasher.finalize()
}

#[cfg(test)]
mod tests {
    use super::{super::input::line::parse, *};

    #[test]
    fn marks_of_earlier_builds_are_found_again() {
        let line =
            br#"{"event_id":"e","event_type":"T","data":{"a": 1},"metadata":{"m":2},"attributes":{"k":"v"},
            "delay_ms":5,"ttl_ms":6,"fire_if":["none: a=1"]}"#;
        let (start, event) = (Chain::start(&Scope::Files), digest(&parse(line).unwrap()));
        let mark = start.after([event]).mark(start.mark_name(event, 0), 1);
        assert_eq!(marked_events(&mark), 1);
        assert_eq!(start.after([event]).mark_name(event, 1), "append:9cb6eb2f8c21c57c427c084adbeea139.1");
        assert_eq!(
            (mark.source.as_str(), mark.position),
            ("append:036cdbd2efae63ea6ad485bf36480480.0", 28_920_542_692_611)
        );
    }

    #[test]
    fn only_a_key_that_was_made_up_leaves_no_marks() {
        let Scope::Once(key) = Scope::once() else { panic!("another scope") };
        assert_eq!(Scope::of_key(key.clone()), Scope::Once(key));
        assert_eq!(Scope::of_key("once-more".to_owned()), Scope::Key("once-more".to_owned()));
    }
}
