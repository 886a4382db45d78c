//! JSON values whose numbers keep their digits. Of equal keys the last one counts, as in queries.

use std::{borrow::Cow, cmp::Ordering, fmt};

use jiter::{Jiter, Peek};
use tidemark_state_machine::query::Decimal;

pub(crate) const DEPTH_MAX: usize = 256;

pub(crate) type Member<'a> = (Cow<'a, str>, Json<'a>);

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Json<'a> {
    Null,
    Boolean(bool),
    Number(Number<'a>),
    String(Cow<'a, str>),
    Array(Vec<Json<'a>>),
    /// Ascending by key.
    Object(Vec<Member<'a>>),
}

/// As it is written. It compares by value.
#[derive(Clone)]
pub(crate) struct Number<'a>(pub(crate) Cow<'a, str>);

impl Number<'_> {
    pub(crate) fn decimal(&self) -> Decimal<'_> {
        Decimal::parse(&self.0).expect("the parser has checked it")
    }

    pub(crate) fn owned(&self) -> Number<'static> {
        Number(self.0.to_string().into())
    }
}

impl Ord for Number<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.decimal().cmp(&other.decimal())
    }
}

impl PartialOrd for Number<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Number<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Number<'_> {}

/// The index of `key` in a list that is ascending by key.
pub(crate) fn find<T>(sorted: &[(impl AsRef<str>, T)], key: &str) -> Option<usize> {
    sorted.binary_search_by(|(known, _)| known.as_ref().cmp(key)).ok()
}

/// One step of a JSON pointer.
pub(crate) fn segment(key: &str) -> String {
    format!("/{}", key.replace('~', "~0").replace('/', "~1"))
}

impl<'a> Json<'a> {
    /// Nothing if it is no JSON, or has more than [`DEPTH_MAX`] levels.
    pub(crate) fn parse(bytes: &'a [u8]) -> Option<Self> {
        Self::parse_noting_repeats(bytes).map(|(value, _)| value)
    }

    /// Also says whether an object has a key twice.
    pub(crate) fn parse_noting_repeats(bytes: &'a [u8]) -> Option<(Self, bool)> {
        let mut parser =
            Parser { text: str::from_utf8(bytes).ok()?, jiter: Jiter::new(bytes), repeats_key: false };
        let value = parser.value(DEPTH_MAX)?;
        parser.jiter.finish().ok().map(|()| (value, parser.repeats_key))
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        let Self::Object(members) = self else { return None };
        Some(&members[find(members, key)?].1)
    }

    /// The steps of one comparison with it.
    pub(crate) fn weight(&self) -> usize {
        1 + match self {
            Self::Null | Self::Boolean(_) => 0,
            Self::Number(number) => 1 + number.0.len() / 16,
            Self::String(text) => text.len() / 128,
            Self::Array(items) => items.iter().map(Self::weight).sum(),
            Self::Object(members) => {
                members.iter().map(|(key, value)| key.len() / 128 + value.weight()).sum()
            }
        }
    }

    pub(crate) fn owned(&self) -> Json<'static> {
        match self {
            Self::Null => Json::Null,
            Self::Boolean(value) => Json::Boolean(*value),
            Self::Number(number) => Json::Number(number.owned()),
            Self::String(text) => Json::String(text.to_string().into()),
            Self::Array(items) => Json::Array(items.iter().map(Self::owned).collect()),
            Self::Object(members) => Json::Object(
                members.iter().map(|(key, value)| (key.to_string().into(), value.owned())).collect(),
            ),
        }
    }
}

impl fmt::Display for Json<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (quoted, comma) =
            (|text: &str| serde_json::Value::from(text), |index| if index == 0 { "" } else { "," });
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Number(number) => f.write_str(&number.0),
            Self::String(text) => write!(f, "{}", quoted(text)),
            Self::Array(items) => {
                f.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", comma(index))?;
                }
                f.write_str("]")
            }
            Self::Object(members) => {
                f.write_str("{")?;
                for (index, (key, value)) in members.iter().enumerate() {
                    write!(f, "{}{}:{value}", comma(index), quoted(key))?;
                }
                f.write_str("}")
            }
        }
    }
}

struct Parser<'a> {
    /// The input of `jiter`.
    text: &'a str,
    jiter: Jiter<'a>,
    repeats_key: bool,
}

impl<'a> Parser<'a> {
    fn value(&mut self, levels: usize) -> Option<Json<'a>> {
        Some(match self.jiter.peek().ok()? {
            Peek::Null => self.jiter.known_null().map(|()| Json::Null).ok()?,
            peek @ (Peek::True | Peek::False) => Json::Boolean(self.jiter.known_bool(peek).ok()?),
            Peek::String => Json::String(within(self.text, self.jiter.known_str().ok()?)),
            Peek::Array => self.array(levels.checked_sub(1)?)?,
            Peek::Object => self.object(levels.checked_sub(1)?)?,
            _ => self.number()?,
        })
    }

    fn array(&mut self, levels: usize) -> Option<Json<'a>> {
        let (mut items, mut next) = (Vec::new(), self.jiter.known_array().ok()?);
        while next.is_some() {
            items.push(self.value(levels)?);
            next = self.jiter.array_step().ok()?;
        }
        Some(Json::Array(items))
    }

    fn object(&mut self, levels: usize) -> Option<Json<'a>> {
        let (mut members, mut next) = (Vec::new(), self.jiter.known_object().ok()?);
        while let Some(key) = next {
            members.push((within(self.text, key), self.value(levels)?));
            next = self.jiter.next_key().ok()?;
        }
        members.reverse();
        members.sort_by(|(left, _), (right, _)| left.cmp(right));
        let count = members.len();
        members.dedup_by(|(left, _), (right, _)| left == right);
        self.repeats_key |= members.len() < count;
        Some(Json::Object(members))
    }

    /// jiter refuses very long numbers. Its only state is its place, so a new one continues after each.
    fn number(&mut self) -> Option<Json<'a>> {
        let rest = self.text.get(self.jiter.current_index()..)?;
        let length =
            rest.bytes().take_while(|byte| matches!(byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E'));
        let (number, text) = rest.split_at(length.count());
        (self.text, self.jiter) = (text, Jiter::new(text.as_bytes()));
        Decimal::parse(number).map(|_| Json::Number(Number(number.into())))
    }
}

/// A string without escapes is a part of the input, and needs no copy.
fn within<'a>(input: &'a str, string: &str) -> Cow<'a, str> {
    let offset = string.as_ptr().addr().checked_sub(input.as_ptr().addr());
    offset
        .and_then(|at| input.get(at..)?.get(..string.len()))
        .map_or_else(|| string.to_owned().into(), Cow::Borrowed)
}
