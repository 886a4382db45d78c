//! Lists of grants, as the commands show and change them.

pub use tidemark_proto::text::grant::{HELP, parse, show};
use tidemark_proto::v1::Grant;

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
    fn one_right_is_taken_from_a_grant_and_a_missing_one_is_an_error() {
        let grant = |text| parse(text).unwrap();
        let mut grants = vec![grant("READ,APPEND:a")];
        edit(&mut grants, &[grant("MANAGE:a"), grant("READ:a"), grant("READ:b")], &[grant("APPEND:a")])
            .unwrap();
        assert_eq!(show_all(&grants), ["READ,MANAGE:a", "READ:b"]);
        assert!(edit(&mut grants, &[], &[grant("READ:*")]).is_err());
    }
}
