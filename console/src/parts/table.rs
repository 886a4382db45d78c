//! Tables whose rows become cards on narrow screens, and the links to further pages.

use maud::{Html, html};

/// The heading and the class of each column: `type` for the name of the row, `when`, `figure`, `data`, `text` for
/// what users have written, `act` for buttons, or none.
pub(crate) struct Table<const N: usize>(pub(crate) [(&'static str, &'static str); N]);

impl<const N: usize> Table<N> {
    /// The table, or the sentence `empty` if there is no row.
    pub(crate) fn of(&self, rows: impl IntoIterator<Item = [Html; N]>, empty: &str) -> Html {
        let rows: Vec<_> = rows.into_iter().map(|cells| row(&self.0, cells)).collect();
        if rows.is_empty() {
            html! { p.empty { (empty) } }
        } else {
            around(&self.0, "", rows)
        }
    }
}

pub(super) fn row(columns: &[(&str, &str)], cells: impl IntoIterator<Item = Html>) -> Html {
    html! {
        tr { @for ((label, class), cell) in columns.iter().zip(cells) { td class=(class) data-label=(label) { (cell) } } }
    }
}

pub(super) fn around(columns: &[(&str, &str)], class: &str, rows: impl IntoIterator<Item = Html>) -> Html {
    html! {
        table class=(class) {
            thead { tr { @for (label, class) in columns { th class=(class) scope="col" { span { (label) } } } } }
            tbody { @for row in rows { (row) } }
        }
    }
}

/// Makes the cells of a row from the contents of `html!`: `cells![{ "a" }, { (b) }]`.
macro_rules! cells {
    ($({ $($cell:tt)* }),+ $(,)?) => { [$(maud::html! { $($cell)* }),+] };
}

pub(crate) use cells;

/// Buttons to the pages that exist.
pub(crate) fn pager<const N: usize>(pages: [(&str, Option<String>); N]) -> Html {
    html! {
        @if pages.iter().any(|(_, link)| link.is_some()) {
            nav.pager aria-label="Pages" {
                @for (name, link) in pages { @if let Some(link) = link { a.button href=(link) { (name) } } }
            }
        }
    }
}
