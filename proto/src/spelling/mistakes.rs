//! Detects words that are valid syntax but almost certainly mistakes. In quotes, each of them is taken literally.

use super::{in_word, quoted};

/// Why a word is refused, and what to write in its place.
pub(crate) struct Mistake {
    pub(crate) why: String,
    pub(crate) instead: Option<String>,
}

impl Mistake {
    fn new(why: impl Into<String>, instead: Option<&str>) -> Option<Self> {
        Some(Self { why: why.into(), instead: instead.map(str::to_owned) })
    }
}

/// Names that the store gives its own fields elsewhere.
const RENAMED: [(&str, &str); 3] = [("event_type", "@type"), ("event_id", "@id"), ("write_id", "@write_id")];

/// Typographic quotes, and the backtick.
const OTHER_QUOTES: &str = "\u{2018}\u{2019}\u{201a}\u{201c}\u{201d}\u{201e}\u{ab}\u{bb}\u{2039}\u{203a}`";

pub(crate) fn compares_order(operator: &str) -> bool {
    matches!(operator, "gt" | "gte" | "lt" | "lte")
}

/// A name that is taken for something else than a field of the event.
pub(crate) fn in_meaning(name: &str) -> Option<Mistake> {
    if let Some((_, right)) = RENAMED.iter().find(|(wrong, _)| *wrong == name) {
        return Mistake::new(
            format!("the store calls this {right}; in quotes it is a field of the event"),
            Some(right),
        );
    }
    if let Some(mistake) = in_any(name) {
        return Some(mistake);
    }
    if name.starts_with("metadata.") {
        return Mistake::new("metadata is not searched; in quotes it is a field of the event", None);
    }
    let inner = ["data.", "attributes.", "$.", "."].iter().find_map(|root| name.strip_prefix(root))?;
    Mistake::new("names begin at the root of data, and attributes are among them", Some(inner))
}

pub(crate) fn in_name(word: &str) -> Option<Mistake> {
    if let Some(mistake) = in_meaning(word) {
        return Some(mistake);
    }
    let at_ends = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '$') || !c.is_ascii();
    let within = |c: char| at_ends(c) || "-.:/@#%+?".contains(c);
    if word.starts_with(at_ends) && word.ends_with(at_ends) && word.chars().all(within) {
        return None;
    }
    // Other characters may have been meant to change the condition.
    let instead = word.strip_suffix(':').unwrap_or(word).replace("[]", "").replace("[*]", "");
    Mistake::new("such a name needs quotes", Some(&instead))
}

pub(crate) fn in_value(word: &str, name: &str, operator: &str) -> Option<Mistake> {
    if matches!(word, "null" | "NULL") {
        return Mistake::new("null is equal to nothing; in quotes it is a string", None);
    }
    if let Some(mistake) = in_any(word) {
        return Some(mistake);
    }
    if word.ends_with('*') || word.starts_with(['~', '^']) {
        return Mistake::new(
            "there are no patterns, only ^= for a prefix; in quotes these are characters",
            None,
        );
    }
    if word.starts_with(['[', '{', '|', '&', ',']) {
        return Mistake::new(
            "a value that begins with this character needs quotes; several values are written in (A, B)",
            None,
        );
    }
    let mut after_dollar = word.strip_prefix('$').unwrap_or_default().chars();
    if after_dollar.next().is_some_and(|c| c.is_ascii_alphabetic() || matches!(c, '_' | '{')) {
        let why = "the shell has not replaced this variable: put the whole query into \"…\"; to match it literally, quote the value";
        return Mistake::new(why, None);
    }
    if name == "__eventType" && word.contains([',', '|']) {
        let listed = word.split([',', '|']).collect::<Vec<_>>().join(", ");
        return Mistake::new(format!("an event has one type; one of several is @type in ({listed})"), None);
    }
    if compares_order(operator) && is_nearly_number(word) {
        return Mistake::new(
            "this is not a valid JSON number, so it would be compared as a string",
            number(word).as_deref(),
        );
    }
    None
}

pub(crate) fn begins_with_nothing() -> Mistake {
    Mistake { why: "everything begins with an empty string".to_owned(), instead: None }
}

/// Mistakes that can occur in both names and values.
fn in_any(word: &str) -> Option<Mistake> {
    if word.starts_with(|c| OTHER_QUOTES.contains(c)) {
        let inner = word.trim_matches(|c| OTHER_QUOTES.contains(c));
        return Mistake::new("this is not a straight quote", Some(&quoted(inner)));
    }
    let is_unseen = |c: &char| matches!(c, '\0'..='\x1f' | '\x7f' | '\u{200b}' | '\u{feff}');
    let unseen = word.chars().find(is_unseen)?;
    let without: String = word.chars().filter(|c| !is_unseen(c)).collect();
    let why = format!("this word contains an invisible character (U+{:04X})", u32::from(unseen));
    Mistake::new(why, Some(&without))
}

/// Whether the word looks like a number but is not a JSON number.
fn is_nearly_number(word: &str) -> bool {
    let digits = word.strip_prefix(['+', '-']).unwrap_or(word);
    digits.contains(|c: char| c.is_ascii_digit())
        && digits.chars().all(|c| c.is_ascii_digit() || matches!(c, '.' | ',' | '_'))
        && digits.matches('.').count() <= 1
        && (word.starts_with('+')
            || digits.starts_with('.')
            || digits.ends_with('.')
            || digits.contains([',', '_']))
}

/// The number that is meant, unless a comma may stand for a dot.
fn number(word: &str) -> Option<String> {
    let digits = word.strip_prefix(['+', '-']).unwrap_or(word);
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let mut groups = whole.split([',', '_']);
    let first = groups.next().unwrap_or_default();
    if fraction.contains([',', '_']) || groups.any(|group| group.len() != 3) {
        return None;
    }
    let whole: String = whole.chars().filter(char::is_ascii_digit).collect();
    let whole = if first.is_empty() { "0" } else { whole.as_str() };
    let sign = if word.starts_with('-') { "-" } else { "" };
    Some(if fraction.is_empty() { format!("{sign}{whole}") } else { format!("{sign}{whole}.{fraction}") })
}

/// Why no name is found at `rest`.
pub(crate) fn no_name(rest: &str) -> &'static str {
    match rest.chars().next() {
        None => "the name of a field is missing at the end",
        Some(_) => "the name of a field is missing here",
    }
}

/// Why no operator is found at `rest`.
pub(crate) fn no_operator(rest: &str) -> &'static str {
    match rest.chars().next() {
        None => "one of = != > >= < <= ^= in exists is missing at the end",
        Some(_) => "one of = != > >= < <= ^= in exists is missing here",
    }
}

/// Why no value is found at `rest`.
pub(crate) fn no_value(rest: &str) -> &'static str {
    match rest.chars().next() {
        None => "a value is missing at the end",
        Some('=') => "one = is enough",
        Some('>') => "not equal is written !=",
        Some('(') => "a value that begins with ( needs quotes; several values are written in (A, B)",
        Some(_) => "a value is missing here",
    }
}

/// Why two comparisons are not joined at `rest`.
pub(crate) fn no_join(rest: &str) -> &'static str {
    match rest {
        _ if rest.starts_with("&&") => "comparisons are joined by and",
        _ if rest.starts_with("||") => "comparisons are joined by or",
        _ if rest.starts_with(|c| !in_word(c)) => {
            "and, or, or the end is missing here; a value with such a character needs quotes"
        }
        _ => "and, or, or the end is missing here; a value with spaces needs quotes",
    }
}
