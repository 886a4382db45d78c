//! Walks an object or an array once, without recursion, and gives each text, number and boolean in it its name.
//!
//! The JSON has passed the parser already, so only the ends of its tokens are looked for. A general parser would either
//! turn numbers into machine numbers or read each level again for every level above it.

use std::{borrow::Cow, collections::BTreeMap, ops::Range};

use memchr::memchr2;

use crate::query::{Value, fields::from_json};

/// Decides where a walk goes, and what it keeps.
pub(crate) trait Visitor<'a> {
    /// Whether anything at this name or below it is wanted.
    fn enters(&self, name: &str) -> bool;

    /// Takes a text, a number or a boolean, and null as [`Value::Other`].
    fn take(&mut self, name: &str, value: Value<'a>);

    /// How many things were kept so far.
    fn kept(&self) -> usize;

    /// Takes back what was kept in this range: a later member of the same object has the same key.
    fn withdraw(&mut self, kept: Range<usize>);
}

/// An object that has begun and not ended.
struct Object<'a> {
    /// The length of its own name.
    name_length: usize,
    /// The member that is being walked, and how many things were kept before it.
    member: Option<(Cow<'a, str>, usize)>,
    /// What was kept of earlier members.
    earlier: BTreeMap<Cow<'a, str>, Range<usize>>,
}

/// Walks `json`, the valid value of the root key `key`.
pub(crate) fn walk<'a>(key: &str, json: &'a str, visitor: &mut impl Visitor<'a>) {
    let (mut tokens, mut name) = (Tokens(json), key.to_owned());
    // Arrays change no name, so they need no place here.
    let mut objects: Vec<Object<'a>> = Vec::new();
    while let Some(token) = tokens.next() {
        match token {
            "[" | "]" | "," => {}
            "{" => objects.push(Object { name_length: name.len(), member: None, earlier: BTreeMap::new() }),
            "}" => name.truncate(objects.pop().map_or(0, |object| object.name_length)),
            _ if tokens.take_colon() => {
                let (Some(object), Value::Text(key)) = (objects.last_mut(), from_json(token)) else {
                    tokens.skip_value();
                    continue;
                };
                if let Some((key, from)) = object.member.take().filter(|(_, from)| *from < visitor.kept()) {
                    object.earlier.insert(key, from..visitor.kept());
                }
                name.truncate(object.name_length);
                name.extend([".", &key]);
                if !visitor.enters(&name) {
                    tokens.skip_value();
                    continue;
                }
                if let Some(kept) = object.earlier.remove(&key) {
                    visitor.withdraw(kept);
                }
                object.member = Some((key, visitor.kept()));
            }
            _ => visitor.take(&name, from_json(token)),
        }
    }
}

/// The rest of a valid JSON text.
pub(crate) struct Tokens<'a>(pub(crate) &'a str);

impl<'a> Tokens<'a> {
    pub(crate) fn next(&mut self) -> Option<&'a str> {
        let rest = self.0.trim_ascii_start();
        let bytes = rest.as_bytes();
        let length = match bytes.first()? {
            b'{' | b'}' | b'[' | b']' | b',' | b':' => 1,
            b'"' => {
                let mut end = 1;
                loop {
                    end += memchr2(b'"', b'\\', bytes.get(end..)?)? + 1;
                    if bytes[end - 1] == b'"' {
                        break end;
                    }
                    end += 1;
                }
            }
            _ => bytes.iter().position(|byte| b",]} \t\r\n".contains(byte)).unwrap_or(bytes.len()),
        };
        let token;
        (token, self.0) = rest.split_at_checked(length)?;
        Some(token)
    }

    pub(crate) fn take_colon(&mut self) -> bool {
        self.0.trim_ascii_start().strip_prefix(':').map(|rest| self.0 = rest).is_some()
    }

    /// Returns its text.
    pub(crate) fn skip_value(&mut self) -> &'a str {
        let from = self.0.trim_ascii_start();
        let mut open = 0_usize;
        while let Some(token) = self.next() {
            match token {
                "{" | "[" => open += 1,
                "}" | "]" => open = open.saturating_sub(1),
                _ => {}
            }
            if open == 0 {
                break;
            }
        }
        &from[..from.len().saturating_sub(self.0.len())]
    }
}
