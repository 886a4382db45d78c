//! Lays out stored JSON. It works on the tokens, because a parser would round numbers and reorder or merge keys.

use maud::{Html, ToHtml, html};

/// Characters of a row's preview. A wide screen shows about half of them.
const PREVIEW_CHARS: usize = 240;

/// Bytes that are laid out. Deep nesting would otherwise multiply the size of an event.
const SHOWN_BYTES_MAX: usize = 256 << 10;

/// Longer values get no link: few people search for them.
const LINKED_BYTES_MAX: usize = 200;

/// The beginning of `json`, without its line breaks.
pub(super) fn preview(json: &[u8]) -> String {
    let text = String::from_utf8_lossy(&json[..json.len().min(16 * PREVIEW_CHARS)]);
    let spaced =
        tokens(&text).flat_map(|token| token.chars().chain(matches!(token, ":" | ",").then_some(' ')));
    shortened(spaced)
}

/// The first values that a query finds under `name`: keys are joined by dots, and an array stands for its elements.
pub(super) fn values(documents: &[&str], name: &str) -> String {
    // What is left of the name at the next value, and at each object or array around it.
    let name = format!("{name}.");
    let (mut rest, mut outer, mut found) = (Some(&*name), Vec::new(), Vec::new());
    let mut tokens = documents.iter().flat_map(|json| tokens(json)).peekable();
    while let Some(token) = tokens.next().filter(|_| found.len() < PREVIEW_CHARS) {
        match token {
            "{" | "[" => outer.push(rest),
            "}" | "]" => rest = outer.pop().flatten(),
            "," | ":" => {}
            _ if tokens.peek() == Some(&":") => {
                rest =
                    outer.last().and_then(|rest| (*rest)?.strip_prefix(&unquoted(token))?.strip_prefix('.'));
            }
            _ => found.extend((rest == Some("")).then(|| unquoted(token))),
        }
    }
    shortened(found.join(", ").chars())
}

fn unquoted(token: &str) -> String {
    serde_json::from_str(token).unwrap_or_else(|_| token.to_owned())
}

fn shortened(characters: impl Iterator<Item = char>) -> String {
    let mut characters = characters.fuse();
    let shown: String = characters.by_ref().take(PREVIEW_CHARS).collect();
    if characters.next().is_some() { shown + "…" } else { shown }
}

/// `json` with one value per line, and whether that is all of it.
pub(crate) fn indented(json: &[u8]) -> (String, bool) {
    let text = String::from_utf8_lossy(json);
    let (pieces, is_whole) = pieces(&text);
    (pieces.into_iter().flat_map(|piece| [piece.before, piece.token.to_owned()]).collect(), is_whole)
}

/// As [`indented`]. `link` gets the name and the value of each root field that is no list, object or `null`.
pub(crate) fn block(json: &[u8], link: impl Fn(&str, &str) -> Option<String>) -> Html {
    let text = String::from_utf8_lossy(json);
    let (pieces, is_whole) = pieces(&text);
    let show = |index: usize, Piece { token, depth, .. }: &Piece<'_>| {
        if pieces.get(index + 1).is_some_and(|next| next.token == ":") {
            return html! { span.key { (token) } };
        }
        let is_field = *depth == 1 && index > 2 && pieces[index - 1].token == ":";
        let is_searched =
            is_field && !matches!(*token, "{" | "[" | "null") && token.len() <= LINKED_BYTES_MAX;
        match is_searched.then(|| link(&unquoted(pieces[index - 2].token), &unquoted(token))).flatten() {
            Some(link) => html! { a href=(link) title="Find events with this value" { (token) } },
            None => token.to_html(),
        }
    };
    html! {
        pre.json { code { @for (index, piece) in pieces.iter().enumerate() { (piece.before) (show(index, piece)) } } }
        @if !is_whole { p.muted { "The rest is too long for a page." } }
    }
}

struct Piece<'j> {
    /// The blanks and the line break before the token.
    before: String,
    token: &'j str,
    /// Objects and lists around the token.
    depth: usize,
}

fn pieces(json: &str) -> (Vec<Piece<'_>>, bool) {
    let (mut pieces, mut depth, mut bytes, mut last) = (Vec::new(), 0_usize, 0, "");
    for token in tokens(json) {
        let (is_end, is_first) = (matches!(token, "}" | "]"), matches!(last, "{" | "["));
        depth = depth.saturating_sub(is_end.into());
        let before = match last {
            _ if is_end != is_first || last == "," => format!("\n{}", "  ".repeat(depth)),
            ":" => " ".to_owned(),
            _ => String::new(),
        };
        let room = SHOWN_BYTES_MAX.saturating_sub(bytes);
        bytes += before.len() + token.len();
        pieces.push(Piece { before, token: &token[..token.floor_char_boundary(room)], depth });
        if token.len() > room {
            return (pieces, false);
        }
        depth += usize::from(matches!(token, "{" | "["));
        last = token;
    }
    (pieces, true)
}

/// Punctuation, strings with their quotes, and everything else up to the next of these. It takes any text.
fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    const PUNCTUATION: [char; 6] = ['{', '}', '[', ']', ',', ':'];
    std::iter::from_fn(move || {
        rest = rest.trim_start();
        let length = match rest.chars().next()? {
            '"' => {
                let mut is_escaped = true;
                let is_last = |byte| {
                    let was_escaped = is_escaped;
                    is_escaped = byte == b'\\' && !was_escaped;
                    byte == b'"' && !was_escaped
                };
                rest.bytes().position(is_last).map(|last| last + 1)
            }
            first if PUNCTUATION.contains(&first) => Some(1),
            _ => rest.find(|next: char| PUNCTUATION.contains(&next) || next.is_whitespace()),
        };
        let (token, after) = rest.split_at(length.unwrap_or(rest.len()));
        rest = after;
        Some(token)
    })
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, test_runner::RngSeed};
    use serde_json::Value;

    use super::*;

    fn value() -> impl Strategy<Value = Value> {
        let leaf = prop_oneof![
            Just(Value::Null),
            any::<i64>().prop_map(Value::from),
            r#"[a"\\{}\[\],: ä\n]{0,6}"#.prop_map(Value::from),
        ];
        leaf.prop_recursive(4, 40, 4, |inner| {
            prop_oneof![
                prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
                prop::collection::vec((r#"[a"\\:]{0,3}"#, inner), 0..4).prop_map(Value::from_iter),
            ]
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

        #[test]
        fn the_layout_is_that_of_serde_json(value in value()) {
            prop_assert_eq!(indented(value.to_string().as_bytes()), (format!("{value:#}"), true));
        }

        #[test]
        fn any_bytes_can_be_shown(bytes in prop::collection::vec(prop::sample::select(&b"{}[]:,\"\\ a\xc3\xa4\xff"[..]), 0..40)) {
            prop_assert!(preview(&bytes).chars().count() <= PREVIEW_CHARS + 1);
            prop_assert!(block(&bytes, |_, _| None).into_string().starts_with("<pre"));
        }
    }

    #[test]
    fn digits_order_and_repeated_keys_stay() {
        let json = br#"{"b":12345678901234567890.10,"a":1e400,"b":{"c":1}}"#;
        assert_eq!(preview(json), r#"{"b": 12345678901234567890.10, "a": 1e400, "b": {"c": 1}}"#);
        let shown = block(json, |name, value| Some(format!("{name}={value}"))).into_string();
        let links: Vec<_> =
            shown.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next()).collect();
        assert_eq!(links, ["b=12345678901234567890.10", "a=1e400"]);
    }

    #[test]
    fn deep_nesting_and_long_texts_are_cut() {
        for json in
            ["[".repeat(128) + &"1,".repeat(500_000), format!("{{\"a\":\"{}\"}}", "ä".repeat(500_000))]
        {
            let (shown, is_whole) = indented(json.as_bytes());
            assert!(!is_whole && (SHOWN_BYTES_MAX - 300..SHOWN_BYTES_MAX + 300).contains(&shown.len()));
        }
    }
}
