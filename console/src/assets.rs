//! The script, the style sheet and the icon.

use axum::{Router, http::header::CONTENT_TYPE, routing::get};

pub(crate) const SCRIPT: &str = "/console/assets/console.js";
pub(crate) const STYLE: &str = "/console/assets/console.css";
pub(crate) const ICON: &str = "/console/assets/icon.svg";

/// Path, content type and content.
const ALL: [(&str, &str, &str); 3] = [
    (SCRIPT, "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    (STYLE, "text/css; charset=utf-8", include_str!("../assets/console.css")),
    (ICON, "image/svg+xml", include_str!("../assets/icon.svg")),
];

pub(crate) fn router() -> Router {
    ALL.into_iter().fold(Router::new(), |router, (path, content_type, content)| {
        router.route(path, get(async move || ([(CONTENT_TYPE, content_type)], content)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn script_and_style_keep_their_budgets_and_name_no_host() {
        for ((path, _, content), bytes_max) in ALL.into_iter().zip([30_000, 20_000]) {
            assert!(content.len() <= bytes_max, "{path} has {} bytes", content.len());
            for foreign in ["://", "\"//", "'//", "`//", "url(", "@import"] {
                assert!(!content.contains(foreign), "{path} has {foreign}");
            }
        }
    }
}
