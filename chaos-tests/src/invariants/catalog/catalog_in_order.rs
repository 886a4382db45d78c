//! The catalog tells the life of each boundary in order: created, then activated or failed, deactivated, deleted.

use std::collections::BTreeMap;

use crate::{history::History, invariants::Verdict};

/// Looks for an event that does not follow from the one before it about the same name.
pub fn check(history: &History) -> Verdict {
    let mut latest: BTreeMap<&str, (&str, u64)> = BTreeMap::new();
    for entry in &history.catalog {
        let before = latest.get(entry.name.as_str()).copied();
        let kind = entry.event_type.as_str();
        let follows = matches!(
            (before.map(|(kind, _)| kind), kind),
            (None | Some("BoundaryDeleted" | "BoundaryProvisioningFailed"), "BoundaryCreated")
                | (Some("BoundaryCreated"), "BoundaryActivated" | "BoundaryProvisioningFailed")
                | (
                    Some("BoundaryCreated" | "BoundaryActivated" | "BoundaryProvisioningFailed"),
                    "BoundaryDeactivated"
                )
                | (Some("BoundaryActivated" | "BoundaryChanged"), "BoundaryChanged")
                | (Some("BoundaryChanged"), "BoundaryDeactivated")
                | (Some("BoundaryDeactivated"), "BoundaryDeleted")
        );
        // A creation is its own incarnation; the others name it.
        let incarnation = if kind == "BoundaryCreated" { entry.id } else { entry.incarnation };
        let same_life = kind == "BoundaryCreated" || before.is_some_and(|(_, known)| known == incarnation);
        if !follows || !same_life {
            return Err(format!("{kind} of {} {incarnation} follows {before:?}", entry.name));
        }
        latest.insert(&entry.name, (kind, incarnation));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::CatalogEntry;
    use crate::invariants::fixture;

    fn history(entries: &[(u64, &str, u64)]) -> History {
        let entry = |(id, kind, incarnation): &(u64, &str, u64)| CatalogEntry {
            id: *id,
            event_type: format!("Boundary{kind}"),
            name: "orders".to_owned(),
            incarnation: *incarnation,
        };
        History { catalog: entries.iter().map(entry).collect(), ..fixture::good() }
    }

    #[test]
    fn a_change_out_of_order_or_of_another_life_is_found() {
        let whole = [
            (1, "Created", 0),
            (2, "Activated", 1),
            (5, "Deactivated", 1),
            (7, "Deleted", 1),
            (8, "Created", 0),
        ];
        assert_eq!(check(&history(&whole)), Ok(()));
        assert!(check(&history(&[(1, "Created", 0), (2, "Activated", 1), (3, "Activated", 1)])).is_err());
        assert!(check(&history(&[(1, "Created", 0), (2, "Activated", 7)])).is_err());
        assert!(check(&history(&[(2, "Activated", 1)])).is_err());
    }
}
