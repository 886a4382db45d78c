//! Splits a text into words, strings and operators. Offsets count bytes here, and characters in errors.

use super::{
    error::{QueryTextError, QueryTextErrorKind as Kind},
    in_word,
};

/// Each operator as written and as sent. Longer operators come first, so that they match first.
pub(super) const OPERATORS: [(&str, &str); 7] =
    [("!=", "ne"), (">=", "gte"), ("<=", "lte"), ("^=", "prefix"), ("=", "eq"), (">", "gt"), ("<", "lt")];

/// A cursor in a query text.
pub(super) struct Reader<'a> {
    pub(super) text: &'a str,
    pub(super) at: usize,
}

/// A word or a quoted string.
pub(super) struct Token {
    pub(super) text: String,
    /// Where it begins, and ends.
    pub(super) span: (usize, usize),
    pub(super) is_quoted: bool,
}

/// The context of a word, which decides the characters that end it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stands {
    Alone,
    /// `^=` ends the word.
    BeforeOperator,
    /// A comma ends the word.
    InList,
}

impl<'a> Reader<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { text, at: 0 }
    }

    /// The next character after any whitespace.
    pub(super) fn next(&mut self) -> Option<char> {
        let rest = self.rest().trim_start();
        self.at = self.text.len() - rest.len();
        rest.chars().next()
    }

    pub(super) fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    /// Takes `token`, if it is next.
    pub(super) fn take(&mut self, token: char) -> bool {
        let is_next = self.next() == Some(token);
        if is_next {
            self.at += token.len_utf8();
        }
        is_next
    }

    /// Takes characters up to the first one that cannot be part of a word.
    pub(super) fn word(&mut self, stands: Stands) -> Token {
        self.next();
        let (rest, begin) = (self.rest(), self.at);
        let is_end = |c| !in_word(c) || (c == ',' && stands == Stands::InList);
        let mut word = &rest[..rest.find(is_end).unwrap_or(rest.len())];
        if stands == Stands::BeforeOperator && rest[word.len()..].starts_with('=') {
            word = word.strip_suffix('^').unwrap_or(word);
        }
        self.at += word.len();
        Token { text: word.to_owned(), span: (begin, self.at), is_quoted: false }
    }

    /// Takes one of these words, if it is next.
    pub(super) fn keyword(&mut self, words: &[&'static str]) -> Option<&'static str> {
        let before = self.at;
        let word = self.word(Stands::Alone).text;
        let found = words.iter().find(|known| word.eq_ignore_ascii_case(known)).copied();
        if found.is_none() {
            self.at = before;
        }
        found
    }

    /// Takes an operator, if one is next, and returns its name on the wire.
    pub(super) fn operator(&mut self) -> Option<&'static str> {
        self.next();
        let (written, sent) = OPERATORS.iter().find(|(written, _)| self.rest().starts_with(written))?;
        self.at += written.len();
        Some(sent)
    }

    /// Takes a string or a word, which may be empty.
    pub(super) fn string_or_word(&mut self, stands: Stands) -> Result<Token, QueryTextError> {
        match self.next() {
            Some(quote @ ('"' | '\'')) => self.string(quote),
            _ => Ok(self.word(stands)),
        }
    }

    fn string(&mut self, quote: char) -> Result<Token, QueryTextError> {
        let begin = self.at;
        let (text, length) =
            unquoted(self.rest(), quote).map_err(|why| self.error(Kind::Quote, begin, why))?;
        self.at += length;
        Ok(Token { text, span: (begin, self.at), is_quoted: true })
    }

    /// An error at the byte `at`.
    pub(super) fn error(&self, kind: Kind, at: usize, why: impl Into<String>) -> QueryTextError {
        QueryTextError::new(kind, self.text[..at].chars().count(), why)
    }

    /// The whole text with `span` replaced by `other`.
    pub(super) fn with(&self, span: (usize, usize), other: &str) -> String {
        [&self.text[..span.0], other, &self.text[span.1..]].concat()
    }
}

/// The text in quotes at the beginning of `written`, and the length of both.
fn unquoted(written: &str, quote: char) -> Result<(String, usize), &'static str> {
    const ENDLESS: &str = "this string does not end";
    const ESCAPE: &str = "this string has an escape that JSON does not have";
    // As UTF-16: escapes may be halves of a character.
    let (mut text, mut units) = (Vec::new(), [0; 2]);
    let mut characters = written.char_indices().skip(1);
    loop {
        let (place, character) = characters.next().ok_or(ENDLESS)?;
        let character = match character {
            _ if character == quote => {
                let text = String::from_utf16(&text).map_err(|_| "this string has half a character in it")?;
                if text.contains('\0') {
                    return Err("this string has a NUL in it, which no value may have");
                }
                return Ok((text, place + quote.len_utf8()));
            }
            '\0'..='\x1f' => {
                return Err(
                    "this string has a control character in it: write it as an escape, or close the string before it",
                );
            }
            '\\' => match characters.next().ok_or(ENDLESS)?.1 {
                'b' => '\u{8}',
                'f' => '\u{c}',
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                same @ ('"' | '\'' | '\\' | '/') => same,
                'u' => {
                    let mut unit = 0;
                    for _ in 0..4 {
                        let digit =
                            characters.next().and_then(|(_, digit)| digit.to_digit(16)).ok_or(ESCAPE)?;
                        unit = unit * 16 + digit as u16;
                    }
                    text.push(unit);
                    continue;
                }
                _ => return Err(ESCAPE),
            },
            other => other,
        };
        text.extend_from_slice(character.encode_utf16(&mut units));
    }
}
