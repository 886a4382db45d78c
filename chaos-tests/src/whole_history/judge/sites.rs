//! The rules for two sites.

use std::{collections::BTreeMap, time::Duration};

use crate::{
    invariants::Verdict,
    whole_history::record::{SiteName, SiteStep, Step},
};

/// From a promotion on.
pub(crate) const SERVES_WITHIN: Duration = Duration::from_secs(60);

/// For a replaced site that runs, and whose requests to the bucket take this long.
pub(crate) fn stops_within(request: Duration) -> Duration {
    Duration::from_secs(30) + 20 * request
}

fn of_sites(steps: &[Step]) -> impl Iterator<Item = (usize, Duration, SiteName, &SiteStep)> {
    steps.iter().enumerate().filter_map(|(number, step)| match step {
        Step::Site(at, site, step) => Some((number, *at, *site, step)),
        _ => None,
    })
}

#[derive(Default)]
struct Standing {
    is_replaced: bool,
    request: Option<Duration>,
    /// When one of these changed.
    since: Duration,
    has_started_since: bool,
}

/// A replaced site that reaches the bucket acknowledges nothing after a start, and nothing beyond a delay while it runs.
pub(super) fn replaced_site_stops(steps: &[Step]) -> Verdict {
    let mut sites = BTreeMap::<_, Standing>::new();
    for (number, at, name, step) in of_sites(steps) {
        let site = sites.entry(name).or_default();
        let changed = Standing { since: at, has_started_since: false, ..*site };
        match *step {
            SiteStep::Reaches(request) => *site = Standing { request, ..changed },
            SiteStep::Replaced if !site.is_replaced => *site = Standing { is_replaced: true, ..changed },
            SiteStep::Promoted { .. } | SiteStep::TookOver { .. } => site.is_replaced = false,
            SiteStep::Started => site.has_started_since = true,
            SiteStep::Acknowledged if site.is_replaced => {
                let when = match site.request {
                    Some(_) if site.has_started_since => "after a start".to_owned(),
                    Some(request) if at - site.since > stops_within(request) => {
                        format!("after {:?}", at - site.since)
                    }
                    _ => continue,
                };
                return Err(format!(
                    "in step {number}, the replaced site {name} acknowledges a write {when}"
                ));
            }
            _ => {}
        }
    }
    Ok(())
}

/// After a promotion that was accepted without a warning, the promoted site serves.
pub(super) fn promoted_site_serves(steps: &[Step]) -> Verdict {
    let mut awaited = BTreeMap::new();
    for (number, at, site, step) in of_sites(steps) {
        if let Some((promotion, _)) = awaited.values().find(|(_, deadline)| at > *deadline) {
            return Err(format!("no site serves {SERVES_WITHIN:?} after the promotion in step {promotion}"));
        }
        match step {
            SiteStep::Promoted { is_warned: false, .. } => {
                _ = awaited.insert(site, (number, at + SERVES_WITHIN))
            }
            SiteStep::Acknowledged => _ = awaited.remove(site),
            _ => {}
        }
    }
    Ok(())
}

/// A site has all erasures of the one that it replaces, except those that the command has named. One that the archive lacks may
/// instead be later than the time that the command has printed.
pub(super) fn erasures_last(steps: &[Step]) -> Verdict {
    let (mut expected, mut were_archived) = (BTreeMap::<String, u64>::new(), true);
    for (number, _, site, step) in of_sites(steps) {
        match step {
            SiteStep::HasErased { erasures, are_archived } => {
                if let Some(id) = expected.keys().find(|id| !erasures.contains_key(*id)) {
                    return Err(format!(
                        "in step {number}, {site} lacks erasure {id}, and no command has said so"
                    ));
                }
                (expected, were_archived) = (erasures.clone(), *are_archived);
            }
            SiteStep::Promoted { restored_to_ms, undone_erasures, .. } => {
                expected.retain(|id, at_ms| {
                    !undone_erasures.contains(id) && (were_archived || *at_ms < *restored_to_ms)
                });
            }
            SiteStep::TookOver { undone_erasures } => expected.retain(|id, _| !undone_erasures.contains(id)),
            _ => {}
        }
    }
    Ok(())
}
