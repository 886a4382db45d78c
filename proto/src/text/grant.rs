//! Grants as people write them: `READ,APPEND:orders_*`, `CONSUME:orders:mailer`, `OBSERVE`.

use crate::v1::{Grant, Right};

/// How a grant is written.
pub const HELP: &str = "Permissions in a boundary, like READ,APPEND:orders or CONSUME:orders:mailer, or in the cluster, like OBSERVE. A \
    name may end with *. In a boundary: READ, APPEND, SUBSCRIBE, CONSUME, MANAGE. In the cluster: OBSERVE, OPERATE, BACKUP, ADMIN";

/// Reads a grant. The node checks whether the parts fit together.
///
/// # Errors
///
/// A sentence that names the word which is no right.
pub fn parse(text: &str) -> Result<Grant, String> {
    let mut parts = text.splitn(3, ':').map(str::trim);
    let right = |name: &str| {
        let known = Right::from_str_name(&format!("RIGHT_{}", name.trim().to_uppercase()));
        let hint = if name.eq_ignore_ascii_case("write") { "; writing is APPEND" } else { "" };
        known
            .filter(|right| *right != Right::Unspecified)
            .map(i32::from)
            .ok_or(format!("unknown permission {name:?}{hint}. {HELP}"))
    };
    let mut rights = parts.next().unwrap_or_default().split(',').map(right).collect::<Result<Vec<_>, _>>()?;
    rights.sort_unstable();
    rights.dedup();
    let mut next = || parts.next().unwrap_or_default().to_owned();
    Ok(Grant { rights, boundary: next(), names: next() })
}

/// The grant as [`parse`] reads it.
pub fn show(grant: &Grant) -> String {
    let rights: Vec<_> =
        grant.rights().map(|right| right.as_str_name().trim_start_matches("RIGHT_")).collect();
    format!("{}:{}:{}", rights.join(","), grant.boundary, grant.names).trim_end_matches(':').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_is_shown_as_it_is_written() {
        for text in ["READ,APPEND:orders_*", "CONSUME:orders:a:b", "OBSERVE"] {
            assert_eq!(show(&parse(text).unwrap()), text);
        }
        assert_eq!(parse("append, read : a"), parse("READ,APPEND:a"));
        assert!(parse("WRITE:a").unwrap_err().contains("writing is APPEND") && parse("orders:READ").is_err());
    }
}
