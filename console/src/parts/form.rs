//! Fields, buttons and confirmations.

use maud::{Html, html};

use crate::visit::Visit;

pub(crate) fn hidden(name: &str, value: &str) -> Html {
    html! { input type="hidden" name=(name) value=(value); }
}

/// A line of text. `hint` stands under it unless it is empty.
pub(crate) fn field(label: &str, name: &str, value: &str, hint: &str) -> Html {
    labelled(
        label,
        hint,
        &html! { input name=(name) value=(value) autocomplete="off" autocapitalize="off" spellcheck="false"; },
    )
}

/// As [`field`], and it must be filled in.
pub(crate) fn required(label: &str, name: &str, value: &str, hint: &str) -> Html {
    labelled(
        label,
        hint,
        &html! { input name=(name) value=(value) required autocomplete="off" autocapitalize="off" spellcheck="false"; },
    )
}

pub(crate) fn area(label: &str, name: &str, value: &str, hint: &str) -> Html {
    let rows = (value.lines().count() + 2).clamp(3, 20);
    // Browsers drop a line break at the beginning.
    labelled(label, hint, &html! { textarea name=(name) rows=(rows) spellcheck="false" { "\n" (value) } })
}

pub(crate) fn labelled(label: &str, hint: &str, control: &Html) -> Html {
    html! { label { span { (label) } (control) @if !hint.is_empty() { small { (hint) } } } }
}

/// A button that changes something. It is off without a leader. `class` is `primary`, `danger`, `small` or empty.
pub(crate) fn submit(visit: &Visit, class: &str, label: &str) -> Html {
    let why_not = (!visit.has_leader()).then_some("This node cannot write without a leader");
    html! { button class=(class) data-writes disabled[why_not.is_some()] title=[why_not] { (label) } }
}

/// A form that opens on a click, so that one click changes nothing.
pub(crate) fn folded(summary: &str, action: &str, content: &Html) -> Html {
    html! { details.folded { summary { (summary) } form.stack method="post" action=(action) { (content) } } }
}

/// The field and the button of a change that cannot be undone; `Params::confirms` checks it.
pub(crate) fn confirmation(visit: &Visit, name: &str, label: &str) -> Html {
    html! {
        (required(&format!("Type “{name}” to confirm"), "confirm", "", ""))
        (submit(visit, "danger", label))
    }
}

/// A search for names.
pub(crate) fn search(visit: &Visit) -> Html {
    html! {
        form.search role="search" {
            label.grow {
                span { "Name contains" } input type="search" name="name" value=(visit.params.text("name")) data-query;
            }
            button { "Find" }
        }
    }
}
