//! What a grant must look like, and what it covers.

use tidemark_proto::{
    names::{matches, matches_boundary},
    record::{Grant, Right},
};

use crate::boundary;

/// Bytes of a pattern, an identity or a claim.
pub(super) const TEXT_BYTES_MAX: usize = 256;

/// The rights that are granted for boundaries; the others are of the cluster.
pub const BOUNDARY_RIGHTS: [Right; 5] =
    [Right::Read, Right::Append, Right::Subscribe, Right::Consume, Right::Manage];

/// The name of a right as people write it: `READ`.
pub fn right_name(right: Right) -> &'static str {
    &right.as_str_name()["RIGHT_".len()..]
}

/// Whether `grant` gives `right`: in `boundary`, unless it is of the cluster; and for `name`, or without one for some name.
pub fn covers(grant: &Grant, right: Right, boundary: &str, name: Option<&str>) -> bool {
    let has = |right: Right| grant.rights.contains(&right.into());
    if has(Right::Admin) || !has(right) || !BOUNDARY_RIGHTS.contains(&right) {
        return has(Right::Admin) || has(right);
    }
    (matches_boundary(&grant.boundary, boundary) || crate::seeded!(RightsOfAnyBoundary))
        && (!has_names(right)
            || grant.names.is_empty()
            || name.is_none_or(|name| matches(&grant.names, name)))
}

/// What both grants give, right by right.
pub fn common(one: &Grant, other: &Grant) -> Vec<Grant> {
    let is_admin = |grant: &Grant| grant.rights.contains(&Right::Admin.into());
    if is_admin(one) || is_admin(other) {
        return vec![if is_admin(one) { other.clone() } else { one.clone() }];
    }
    let of_right = |right: Right| {
        let mut grant = Grant { rights: vec![right.into()], ..Grant::default() };
        if BOUNDARY_RIGHTS.contains(&right) {
            grant.boundary = narrower(&one.boundary, &other.boundary)?.to_owned();
        }
        if has_names(right) {
            let or_all = |names: &'_ str| if names.is_empty() { "*".to_owned() } else { names.to_owned() };
            grant.names = narrower(&or_all(&one.names), &or_all(&other.names))?.to_owned();
        }
        [one, other].iter().all(|given| covers(given, right, &grant.boundary, None)).then_some(grant)
    };
    one.rights().filter_map(of_right).collect()
}

fn narrower<'p>(one: &'p str, other: &'p str) -> Option<&'p str> {
    [(one, other), (other, one)]
        .into_iter()
        .find(|(wide, narrow)| matches(wide, narrow))
        .map(|(_, narrow)| narrow)
}

fn has_names(right: Right) -> bool {
    matches!(right, Right::Subscribe | Right::Consume)
}

/// Why the grant is refused. One that gives less or more than it seems to would go unnoticed.
pub(super) fn problem(grant: &Grant) -> Option<&'static str> {
    let rights: Vec<Right> = grant.rights().filter(|right| *right != Right::Unspecified).collect();
    let of_boundary = rights.iter().filter(|right| BOUNDARY_RIGHTS.contains(right)).count();
    let beginning = |pattern: &'_ str| pattern.strip_suffix('*').unwrap_or(pattern).to_owned();
    if rights.is_empty() || rights.len() != grant.rights.len() || rights.len() > Right::Admin as usize {
        Some("must have 1 to 9 permissions, all of them known")
    } else if of_boundary < rights.len() && !matches!(&*grant.boundary, "" | "*") {
        Some(
            "has a boundary beside OBSERVE, OPERATE, BACKUP or ADMIN, which hold for the whole cluster: give them a grant of their own",
        )
    } else if of_boundary > 0
        && grant.boundary != "*"
        && !boundary::is_valid_name(&beginning(&grant.boundary))
    {
        Some("needs a boundary: its name, a prefix followed by *, or * alone")
    } else if !grant.names.is_empty() && !rights.iter().copied().any(has_names) {
        Some("has names, which only SUBSCRIBE and CONSUME take")
    } else if grant.names.len() > TEXT_BYTES_MAX || beginning(&grant.names).contains('*') {
        Some("must have names of at most 256 bytes, with * only at the end")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{access::AUDIT_BOUNDARY, catalog::ADMIN_BOUNDARY};

    fn grant(rights: &[Right], boundary: &str, names: &str) -> Grant {
        Grant {
            rights: rights.iter().map(|right| *right as i32).collect(),
            boundary: boundary.into(),
            names: names.into(),
        }
    }

    #[test]
    fn a_grant_covers_its_rights_by_pattern_and_the_boundaries_of_the_store_by_name_only() {
        let some = grant(&[Right::Read, Right::Consume], "orders_*", "mail*");
        assert!(
            covers(&some, Right::Read, "orders_", Some("x"))
                && covers(&some, Right::Consume, "orders_eu", Some("mailer"))
        );
        assert!(
            !covers(&some, Right::Read, "orders", None) && !covers(&some, Right::Append, "orders_eu", None)
        );
        assert!(!covers(&some, Right::Consume, "orders_eu", Some("billing")));
        for boundary in [ADMIN_BOUNDARY, AUDIT_BOUNDARY] {
            let reads = |pattern| covers(&grant(&[Right::Read], pattern, ""), Right::Read, boundary, None);
            assert_eq!([reads("*"), reads("tidemark_*"), reads(boundary)], [false, false, true]);
            assert!(covers(&grant(&[Right::Admin], "", ""), Right::Read, boundary, None));
        }
    }

    #[test]
    fn two_grants_have_the_narrower_of_each_part_in_common() {
        let wide = grant(&[Right::Read, Right::Consume], "*", "mail*");
        let narrow = grant(&[Right::Consume, Right::Append], "orders", "");
        assert_eq!(common(&wide, &narrow), [grant(&[Right::Consume], "orders", "mail*")]);
        assert_eq!(common(&wide, &grant(&[Right::Read], ADMIN_BOUNDARY, "")), []);
    }

    #[test]
    fn a_grant_that_would_mislead_is_refused() {
        for wrong in [
            grant(&[], "a", ""),
            grant(&[Right::Read], "", ""),
            grant(&[Right::Read], "*a", ""),
            grant(&[Right::Read], "my-orders", ""),
            grant(&[Right::Read], "a", "b"),
            grant(&[Right::Admin], "orders", ""),
            grant(&[Right::Consume], "a", "*b"),
            Grant { rights: vec![1, 77], ..grant(&[], "a", "") },
        ] {
            assert!(problem(&wrong).is_some(), "{wrong:?}");
        }
        assert_eq!(problem(&grant(&[Right::Read, Right::Observe], "*", "")), None);
    }
}
