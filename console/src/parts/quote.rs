//! Text that users or their programs have written. It must not pass for the console's own advice.

use maud::{Html, html};

/// Sets `text` apart, with its line breaks. Nothing if it is empty.
pub(crate) fn of(text: &str) -> Html {
    html! { @if !text.is_empty() { span.quote { (text) } } }
}
