//! How query texts spell names and values. It stands apart from their parser, so that a message can name a field without the feature `grpc`.

#[cfg_attr(not(feature = "grpc"), expect(dead_code, reason = "only the parser looks at values"))]
pub(crate) mod mistakes;

/// Names of the store's own fields: as written, and as sent.
pub(crate) const STORE_FIELDS: [(&str, &str); 4] =
    [("@type", "__eventType"), ("@id", "__eventId"), ("@write_id", "__writeId"), ("@time", "__dateCreated")];

/// The name of a field as a text has it: `@type` for `__eventType`, and in quotes where it needs them.
pub fn name_text(name: &str) -> String {
    if let Some((written, _)) = STORE_FIELDS.iter().find(|(_, sent)| *sent == name) {
        return (*written).to_owned();
    }
    let is_word = !name.is_empty() && !name.starts_with(['@', '\'']) && name.chars().all(in_word);
    if is_word && mistakes::in_name(name).is_none() { name.to_owned() } else { quoted(name) }
}

pub(crate) fn in_word(c: char) -> bool {
    !c.is_whitespace() && !matches!(c, '"' | '(' | ')' | '=' | '!' | '<' | '>')
}

/// The text as a string of JSON.
pub(crate) fn quoted(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\0'..='\x1f' => out.push_str(&format!("\\u{:04x}", u32::from(character))),
            other => out.push(other),
        }
    }
    out.push('"');
    out
}
