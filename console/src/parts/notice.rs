//! Says what a form has done, on the page that it redirects to. The address has only a word and a number, so no link can
//! put its own text on a page.

use maud::{Html, html};
use tidemark_proto::text::figures::counted;

use super::layout::Answer;
use crate::{links, visit::Visit};

macro_rules! changes {
    ($($name:ident: $text:literal,)+) => {
        /// What a form has done.
        #[derive(Clone, Copy, Debug)]
        pub(crate) enum Change { $($name),+ }

        const TEXTS: &[(&str, &str)] = &[$((stringify!($name), $text)),+];
    };
}

changes! {
    Created: "The boundary is created.",
    Deleted: "The boundary is deleted. Its data is being removed.",
    Retried: "The boundary was provisioned again.",
    Indexed: "The index is created. Queries use it as soon as it is ready.",
    Dropped: "The index is dropped.",
    Written: "The event is written.",
    Repeated: "The event had been written before, and was not written again.",
    Cancelled: "The event is cancelled.",
    Moved: "The event is moved.",
    Replayed: "The group delivers {events} again.",
    PartlyReplayed: "The group delivers {events} again and has no room for more. Repeat this after its consumers have handled them.",
    Purged: "The group has purged {events}.",
    Transferred: "Leadership is handed over.",
    Promoted: "The node votes now.",
    Saved: "The change is saved.",
    Removed: "It is deleted.",
    Revoked: "The token is revoked.",
    PasswordSet: "The password is set, and the user's sessions are revoked.",
}

impl Change {
    pub(crate) fn shown_at(self, path: &str) -> Answer {
        Answer::redirect(&links::with(path, &[("done", &format!("{self:?}"))]))
    }

    pub(crate) fn of_events(self, count: u64, path: &str) -> Answer {
        Answer::redirect(&links::with(path, &[("done", &format!("{self:?}")), ("n", &count.to_string())]))
    }
}

pub(super) fn of_change(visit: &Visit) -> Html {
    let events = counted(visit.params.number("n").unwrap_or(0), "event");
    html! {
        @if let Some((_, text)) = TEXTS.iter().find(|(name, _)| *name == visit.params.text("done")) {
            p.notice.good role="status" { (text.replace("{events}", &events)) }
        }
    }
}
