//! Text that users or their programs have written. It must not pass for the console's own advice.

use maud::{Markup, html};

/// Sets `text` apart, with its line breaks. Nothing if it is empty.
pub(crate) fn of(text: &str) -> Markup {
    html! { @if !text.is_empty() { span.quote { (text) } } }
}
