//! The last pass over rendered HTML, for what applies to every text and every link.
//!
//! `maud` escapes `<`, `>` and `"` in text and in values, so each of them here is markup.

use maud::Html;
use tidemark_proto::text::invisible;

/// What the names of attributes with an address end with.
const LINKS: [&str; 5] = ["href", "src", "action", "data-live", "data-copy"];

/// Makes direction overrides visible, except in what a form sends back, and puts `prefix` before each link.
pub(crate) fn finish(markup: Html, prefix: &str) -> String {
    let markup = markup.into_string();
    let mut html = String::with_capacity(markup.len());
    for piece in markup.split_inclusive('>') {
        let (text, tag) = piece.split_at(piece.find('<').unwrap_or(piece.len()));
        html += &if tag == "</textarea>" { text.into() } else { invisible::escaped(text) };
        html += tag;
    }
    LINKS.iter().fold(html, |html, name| html.replace(&format!("{name}=\"/"), &format!("{name}=\"{prefix}/")))
}

#[cfg(test)]
mod tests {
    use maud::html;

    use super::*;

    #[test]
    fn links_get_the_prefix_and_overrides_show_while_forms_keep_their_values() {
        let text = "/\u{202e} href=\"/";
        let page = html! { a href="/console/" { (text) } input value=(text); textarea { (text) } };
        let kept = "/\u{202e} href=&quot;/";
        assert_eq!(
            finish(page, "/db"),
            format!(
                r#"<a href="/db/console/">/\u202e href=&quot;/</a><input value="{kept}"><textarea>{kept}</textarea>"#
            )
        );
    }
}
