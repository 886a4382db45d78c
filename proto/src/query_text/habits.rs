//! Corrects habits of other query languages: `==`, `<>`, `&&`, `a:1`, `like`, `is null`, `not in`, `between`, `a=A*`.

use super::{
    error::{QueryTextError, QueryTextErrorKind as Kind},
    in_word,
    reader::{Reader, Stands},
    tree,
};

/// A text is corrected in at most this many places.
const CORRECTIONS_MAX: usize = 8;

/// `error`, with a suggestion if `text` is a valid query once its habits are corrected.
pub(super) fn corrected(text: &str, error: QueryTextError) -> QueryTextError {
    if error.instead.is_some() {
        return error;
    }
    let (mut text, mut next) = (text.to_owned(), error.clone());
    for _ in 0..CORRECTIONS_MAX {
        let at = text.char_indices().nth(next.at).map_or(text.len(), |(at, _)| at);
        let Some(better) = correction(next.kind, &text[..at], &text[at..]) else { break };
        match tree::parse(&better, true) {
            Ok(_) if tree::is_query(&better) => return error.instead(better),
            Ok(_) => break,
            Err(QueryTextError { instead: Some(best), .. }) => return error.instead(best),
            Err(error) => (text, next) = (better, error),
        }
    }
    error
}

/// The text without the habit that stands between `before` and `rest`.
fn correction(kind: Kind, before: &str, rest: &str) -> Option<String> {
    match kind {
        Kind::Join => {
            let (joined, word) =
                [("&&", "and"), ("||", "or")].into_iter().find(|(sign, _)| rest.starts_with(sign))?;
            Some(format!("{} {word} {}", before.trim_end(), rest[joined.len()..].trim_start()))
        }
        Kind::Value if before.ends_with('=') && rest.starts_with('=') => {
            Some(format!("{before}{}", &rest[1..]))
        }
        Kind::Value => Some(format!("{}!={}", before.strip_suffix('<')?, rest.strip_prefix('>')?)),
        Kind::Operator => of_operator(before, rest),
        Kind::Mistake => of_word(before, rest),
        _ => None,
    }
}

/// `before` ends with a name, and `rest` begins with no operator.
fn of_operator(before: &str, rest: &str) -> Option<String> {
    let (head, name) = last_name(before)?;
    if let Some((name, value)) = name.split_once(':') {
        return Some(format!("{head}{name}={value}{}{rest}", &before[before.trim_end().len()..]));
    }
    let mut reader = Reader::new(rest);
    let comparison = match reader.keyword(&["is", "not", "like", "between"])? {
        "is" => {
            let not = if reader.keyword(&["not"]).is_some() { "" } else { "not " };
            reader.keyword(&["null"])?;
            format!("{not}{name} exists")
        }
        "not" => format!("not {name} {}", reader.keyword(&["in", "exists"])?),
        "like" => {
            let pattern = reader.string_or_word(Stands::Alone).ok()?.text;
            let beginning = pattern.strip_suffix('%').filter(|text| !text.contains(['%', '_']))?;
            format!("{name}^={}", super::quoted(beginning))
        }
        _ => {
            let lowest = written_value(&mut reader)?;
            reader.keyword(&["and"])?;
            format!("({name}>={lowest} and {name}<={})", written_value(&mut reader)?)
        }
    };
    Some(format!("{head}{comparison}{}", reader.rest()))
}

/// `rest` begins with a word that is refused.
fn of_word(before: &str, rest: &str) -> Option<String> {
    let mut reader = Reader::new(rest);
    let word = written_value(&mut reader)?;
    let Some(before) = before.trim_end().strip_suffix('=') else {
        return Some(format!("{before}not {}", rest.strip_prefix('-')?));
    };
    let (before, sign) =
        before.strip_suffix(['!', '^']).map_or((before, ""), |name| (name, &before[name.len()..]));
    let (head, name) = last_name(before)?;
    let comparison = match (sign, word) {
        ("", "null" | "NULL") => format!("not {name} exists"),
        ("!", "null" | "NULL") | ("", "*") | ("^", "\"\"" | "''") => format!("{name} exists"),
        ("", _) if word.ends_with('*') && word.matches('*').count() == 1 && !word.starts_with(['~', '^']) => {
            format!("{name}^={}", word.trim_end_matches('*'))
        }
        ("", _) if name == "@type" && word.contains([',', '|']) => {
            format!("{name} in ({})", word.replace('|', ","))
        }
        ("", _) => format!("{name} in ({})", word.strip_prefix('[')?.strip_suffix(']')?),
        _ => return None,
    };
    Some(format!("{head}{comparison}{}", reader.rest()))
}

/// What stands before the bare name at the end of `text`, and that name.
fn last_name(text: &str) -> Option<(&str, &str)> {
    let text = text.trim_end();
    let head = text.trim_end_matches(in_word);
    Some((head, &text[head.len()..])).filter(|(_, name)| !name.is_empty() && !name.ends_with('\''))
}

fn written_value<'a>(reader: &mut Reader<'a>) -> Option<&'a str> {
    let (begin, end) = reader.string_or_word(Stands::Alone).ok()?.span;
    Some(&reader.text[begin..end])
}
