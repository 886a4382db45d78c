//! How full a boundary's storage quota is, in words.

use super::{
    figures::bytes,
    health::{Problem, Severity},
};
use crate::v1::{BoundaryStatistics, QuotaUse};

/// From this share on, status warns.
const FILLING_PERCENT: u64 = 90;

/// What counts against the storage quota.
pub fn used_bytes(statistics: &BoundaryStatistics) -> u64 {
    statistics.quota_bytes
}

/// The share that is used, which may exceed 100.
pub fn percent(quota: &QuotaUse) -> u64 {
    quota.used_bytes.saturating_mul(100).checked_div(quota.allowed_bytes).unwrap_or(0)
}

/// Whether the boundary is near its quota, or over it.
pub fn is_filling(quota: &QuotaUse) -> bool {
    percent(quota) >= FILLING_PERCENT
}

/// Only a warning, because the cluster is sound and its other boundaries go on.
pub(super) fn problem(quota: &QuotaUse) -> Problem {
    let QuotaUse { boundary, used_bytes, allowed_bytes } = quota;
    let allowed = bytes(*allowed_bytes);
    let what = if used_bytes >= allowed_bytes {
        format!(
            "the boundary {boundary} refuses appends: it holds {}, and its quota is {allowed}",
            bytes(*used_bytes)
        )
    } else {
        format!("the boundary {boundary} has used {} % of its quota of {allowed}", percent(quota))
    };
    let next = format!(
        "Raise the quota with `tidemark boundary quota {boundary} --stored-bytes`, or let retention remove events."
    );
    Problem::new(Severity::Warning, what, next)
}
