//! Invisible characters that change how the text around them is displayed.

use std::borrow::Cow;

/// The C1 controls, and the characters with Unicode's property `Bidi_Control`. JSON allows both unescaped.
pub fn affects_neighbours(character: char) -> bool {
    matches!(character, '\u{80}'..='\u{9f}' | '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Writes these characters as escapes, which mean the same in the strings of JSON and of queries.
pub fn escaped(text: &str) -> Cow<'_, str> {
    escape(text, affects_neighbours)
}

/// As [`escaped`], and also the control characters other than line feed and tab, which could command a terminal.
pub fn for_terminal(text: &str) -> Cow<'_, str> {
    escape(text, |one| affects_neighbours(one) || one.is_control() && !matches!(one, '\n' | '\t'))
}

fn escape(text: &str, is_escaped: fn(char) -> bool) -> Cow<'_, str> {
    if !text.contains(is_escaped) {
        return text.into();
    }
    let mut shown = String::with_capacity(text.len());
    for character in text.chars() {
        if is_escaped(character) {
            shown += &format!("\\u{:04x}", u32::from(character));
        } else {
            shown.push(character);
        }
    }
    shown.into()
}
