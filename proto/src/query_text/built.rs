//! Applies the rules for the names in a query text to the tags of a query builder.
//!
//! A builder cannot fail. So a tag that it refuses gets the reason as its operator, and every node of every release refuses that.

use super::{NOT, STORE_FIELDS, mistakes, moment};
use crate::v1;

const REFUSED: &str = "refused: ";

impl v1::Tag {
    /// As [`new`](Self::new), where `name` means what it does in a query text without quotes.
    pub fn checked(name: &str, operator: &str, value: &str) -> Self {
        understood(name, operator, value).unwrap_or_else(|why| Self::refused(name, &why))
    }

    /// A tag that no node accepts, because of `why`.
    pub fn refused(name: &str, why: &str) -> Self {
        Self::new(name, format!("{REFUSED}{why}"), "")
    }

    /// Why a builder has refused this tag.
    pub fn refusal(&self) -> Option<&str> {
        self.operator.strip_prefix(REFUSED)
    }
}

fn understood(name: &str, operator: &str, value: &str) -> Result<v1::Tag, String> {
    let refusal =
        |why: &str| format!("{name:?} would match nothing: {why}; field({name:?}) takes the name literally");
    match STORE_FIELDS.iter().find(|(written, _)| *written == name) {
        Some(("@time", _)) if !mistakes::compares_order(operator.strip_prefix(NOT).unwrap_or(operator)) => {
            Err("@time has gt, gte, lt and lte only".to_owned())
        }
        Some(("@time", sent)) => {
            moment::as_stored(value).map(|time| v1::Tag::new(*sent, operator, time)).ok_or_else(|| {
                "a time is a date, like 2026-01-31, or has a zone, like 2026-01-31T10:15:00Z".to_owned()
            })
        }
        Some((_, sent)) => Ok(v1::Tag::new(*sent, operator, value)),
        None if name.starts_with('@') => Err(refusal("only @type, @id, @write_id and @time begin with @")),
        None if has_subscript(name) => {
            Err(refusal("an array stands for its elements, so leave out the brackets"))
        }
        None => match mistakes::in_meaning(name) {
            Some(mistakes::Mistake { instead: Some(instead), .. }) => {
                Err(refusal(&format!("write {instead:?}")))
            }
            Some(_) => Err(refusal("metadata is not searched")),
            None => Ok(v1::Tag::new(name, operator, value)),
        },
    }
}

/// `[]`, `[*]` or `[0]`.
fn has_subscript(name: &str) -> bool {
    let mut inner = name.split('[').skip(1).filter_map(|rest| Some(rest.split_once(']')?.0));
    inner.any(|index| index == "*" || index.bytes().all(|digit| digit.is_ascii_digit()))
}
