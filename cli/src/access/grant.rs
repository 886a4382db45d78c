//! Grants as people write them: `READ,APPEND:orders_*`, `CONSUME:orders:mailer`, `OBSERVE`.

use tidemark_proto::v1::{Grant, Right};

/// What `--grant` takes.
pub const HELP: &str = "Rights in a boundary, like READ,APPEND:orders or CONSUME:orders:mailer, or in the cluster, like OBSERVE. A \
    name may end with *. In a boundary: READ, APPEND, SUBSCRIBE, CONSUME, MANAGE. In the cluster: OBSERVE, OPERATE, BACKUP, ADMIN";

/// The node checks whether the parts fit together.
pub fn parse(text: &str) -> Result<Grant, String> {
    let mut parts = text.splitn(3, ':').map(str::trim);
    let right = |name: &str| {
        let known = Right::from_str_name(&format!("RIGHT_{}", name.trim().to_uppercase()));
        let hint = if name.eq_ignore_ascii_case("write") { "; writing is APPEND" } else { "" };
        known
            .filter(|right| *right != Right::Unspecified)
            .map(i32::from)
            .ok_or(format!("{name:?} is no right{hint}. {HELP}"))
    };
    let mut rights = parts.next().unwrap_or_default().split(',').map(right).collect::<Result<Vec<_>, _>>()?;
    rights.sort_unstable();
    rights.dedup();
    let mut next = || parts.next().unwrap_or_default().to_owned();
    Ok(Grant { rights, boundary: next(), names: next() })
}

pub fn show(grant: &Grant) -> String {
    let rights: Vec<_> =
        grant.rights().map(|right| right.as_str_name().trim_start_matches("RIGHT_")).collect();
    format!("{}:{}:{}", rights.join(","), grant.boundary, grant.names).trim_end_matches(':').to_owned()
}

pub fn show_all(grants: &[Grant]) -> Vec<String> {
    grants.iter().map(show).collect()
}

/// Takes rights out of `grants` and adds others. `APPEND:a` may be taken from `READ,APPEND:a`.
pub fn edit(
    grants: &mut Vec<Grant>,
    added: &[Grant],
    removed: &[Grant],
) -> Result<(), crate::exit::CliError> {
    let one_by_one = |grants: &[Grant]| -> Vec<Grant> {
        grants
            .iter()
            .flat_map(|grant| {
                grant.rights.iter().map(|right| Grant { rights: vec![*right], ..grant.clone() })
            })
            .collect()
    };
    let mut single = one_by_one(grants);
    super::edit(&mut single, one_by_one(added), &one_by_one(removed), show)?;
    grants.clear();
    for grant in single {
        match grants
            .iter_mut()
            .find(|known| (&known.boundary, &known.names) == (&grant.boundary, &grant.names))
        {
            Some(known) => known.rights.extend(grant.rights),
            None => grants.push(grant),
        }
    }
    Ok(())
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

    #[test]
    fn one_right_is_taken_from_a_grant_and_a_missing_one_is_an_error() {
        let grant = |text| parse(text).unwrap();
        let mut grants = vec![grant("READ,APPEND:a")];
        edit(&mut grants, &[grant("MANAGE:a"), grant("READ:a"), grant("READ:b")], &[grant("APPEND:a")])
            .unwrap();
        assert_eq!(show_all(&grants), ["READ,MANAGE:a", "READ:b"]);
        assert!(edit(&mut grants, &[], &[grant("READ:*")]).is_err());
    }
}
