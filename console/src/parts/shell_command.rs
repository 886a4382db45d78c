//! The command and the `curl` that do the same as a page.

use maud::{Html, html};
use serde_json::Value;
use tidemark_proto::text::invisible::affects_neighbours;
use tidemark_proto::v1::Right;

use crate::visit::Visit;

pub(crate) struct Same {
    /// The words after `tidemark`.
    words: Vec<String>,
    /// Those that are no flags and may look like one.
    arguments: Vec<String>,
    method: &'static str,
    request: Value,
}

impl Same {
    /// `command` is words with blanks between them; `method` is like `EventStore/GetEvents`. Empty texts of `request` are
    /// left out.
    pub(crate) fn new(command: &str, method: &'static str, mut request: Value) -> Self {
        if let Some(fields) = request.as_object_mut() {
            fields.retain(|_, value| *value != "");
        }
        Self {
            words: command.split(' ').map(str::to_owned).collect(),
            arguments: Vec::new(),
            method,
            request,
        }
    }

    /// Adds a flag unless its value is empty.
    pub(crate) fn flag(mut self, flag: &str, value: &str) -> Self {
        if value.starts_with('-') {
            self.words.push(format!("{flag}={value}"));
        } else if !value.is_empty() {
            self.words.extend([flag.to_owned(), value.to_owned()]);
        }
        self
    }

    pub(crate) fn argument(mut self, value: &str) -> Self {
        self.arguments.push(value.to_owned());
        self
    }

    pub(super) fn render(self, visit: &Visit) -> Html {
        let url = visit.api_url();
        let token = if visit.is_open() && !visit.is_granted(Right::Admin, "") {
            ""
        } else {
            " -H \"Authorization: Bearer $TIDEMARK_TOKEN\""
        };
        let call = [format!("{url}/tidemark.v1.{}", self.method), "-d".to_owned(), self.request.to_string()];
        let curl =
            quoted(&call).map(|call| format!("curl -sS -H 'Content-Type: application/json'{token} {call}"));
        let Self { mut words, arguments, .. } =
            self.flag("--url", url.strip_suffix(visit.prefix()).unwrap_or(&url));
        words.extend(arguments.iter().any(|argument| argument.starts_with('-')).then(|| "--".to_owned()));
        let command = quoted(&[words, arguments].concat()).map(|words| format!("tidemark {words}"));
        html! {
            section.same {
                h2 { "The same in a shell" }
                @for line in command.iter().chain(&curl) { (to_copy(line)) }
            }
        }
    }
}

/// A line for a shell, with a button that copies it.
pub(crate) fn to_copy(line: &str) -> Html {
    html! { div.copy { pre { code { (line) } } button.small type="button" data-copy hidden { "Copy" } } }
}

/// Nothing if a word has a control character: a terminal may obey it even inside quotes.
fn quoted(words: &[String]) -> Option<String> {
    let line = shlex::try_join(words.iter().map(String::as_str)).ok()?;
    (!line.contains(char::is_control) && !line.contains(affects_neighbours)).then_some(line)
}
