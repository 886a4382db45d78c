//! Remembers conditions whose check used more than a tenth of its budget. Their cost grows with the boundary, so an operator
//! should create an index before the day on which they are refused.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use parking_lot::Mutex;
use tidemark_proto::peer::CostlyCondition;
use tidemark_state_machine::{
    BoundaryState, command::AppendRequest, index::unfinished_index, query::Query, read,
};
use tidemark_storage::Read;
use tokio::time::Instant;

use crate::scan_budget::{SHORT_SEARCH_KEYS, ScanBudget};

/// A check is costly above this part of its budget.
const COSTLY_PERCENT: u64 = 10;

/// Kinds of conditions that are remembered at a time, and fields that are named of each.
const KINDS_MAX: usize = 16;
const FIELDS_MAX: usize = 8;

/// A kind is forgotten this long after its last costly check.
const REMEMBERED_FOR: Duration = Duration::from_secs(24 * 60 * 60);

/// The log names a kind at most once in this time.
const LOGGED_EVERY: Duration = Duration::from_secs(10 * 60);

/// The costly conditions that this node has checked.
#[derive(Default)]
pub(crate) struct CostlyConditions {
    checks: AtomicU64,
    /// By boundary and fields to index.
    kinds: Mutex<BTreeMap<(String, Vec<String>), Kind>>,
}

struct Kind {
    budget_percent: u32,
    checked_at: Instant,
    logged_at: Option<Instant>,
    /// One of them, to tell when an index serves it.
    request: AppendRequest,
}

impl CostlyConditions {
    /// Notes a check of `request` in `view` that spent these parts of its budgets, each as used and allowed.
    pub(super) fn note(
        &self,
        view: &(impl Read + ?Sized),
        request: &AppendRequest,
        spent: &[(u64, u64)],
        now: Instant,
    ) {
        let is_costly =
            |(used, allowed): &&(u64, u64)| used.saturating_mul(100) > allowed.saturating_mul(COSTLY_PERCENT);
        let percents =
            spent.iter().filter(is_costly).map(|(used, allowed)| used.saturating_mul(100) / allowed.max(&1));
        let Some(budget_percent) = percents.max().map(|percent| percent.min(100) as u32) else { return };
        self.checks.fetch_add(1, Ordering::Relaxed);
        let Some(key) = lacking_fields(view, request) else { return };
        let what =
            "a condition uses more than a tenth of its scan budget and will be refused as the boundary grows";
        self.remember(key, request, budget_percent, what, now);
    }

    /// Notes a joint check of conditional events. No caller sees how long that takes, so a missing index is named early.
    pub(crate) fn note_due(
        &self,
        view: &(impl Read + ?Sized),
        requests: &[AppendRequest],
        budget: &ScanBudget,
        now: Instant,
    ) {
        let budget_percent = budget.used_percent();
        let is_costly = u64::from(budget_percent) > COSTLY_PERCENT;
        self.checks.fetch_add(is_costly.into(), Ordering::Relaxed);
        for request in
            requests.iter().take(KINDS_MAX).filter(|_| is_costly || budget.keys() > SHORT_SEARCH_KEYS)
        {
            let is_to_blame =
                |(_, fields): &(_, Vec<_>)| !fields.is_empty() || is_costly && requests.len() == 1;
            if let Some(key) = lacking_fields(view, request).filter(is_to_blame) {
                self.remember(
                    key,
                    request,
                    budget_percent,
                    "a fire_if needs a long search, which delays its event",
                    now,
                );
            }
        }
    }

    fn remember(
        &self,
        key: (String, Vec<String>),
        request: &AppendRequest,
        budget_percent: u32,
        what: &str,
        now: Instant,
    ) {
        let mut kinds = self.kinds.lock();
        let logged_at =
            kinds.remove(&key).and_then(|kind| kind.logged_at).filter(|at| now - *at < LOGGED_EVERY);
        kinds.retain(|_, kind| now - kind.checked_at < REMEMBERED_FOR);
        if kinds.len() >= KINDS_MAX {
            return;
        }
        if logged_at.is_none() {
            let advice = if key.1.is_empty() {
                "narrow it with a comparison that an index finds"
            } else {
                "create an index on its fields"
            };
            tracing::warn!(boundary = key.0, fields = key.1.join(", "), budget_percent, "{what}: {advice}");
        }
        let request = AppendRequest { events: Vec::new(), ..request.clone() };
        kinds.insert(
            key,
            Kind { budget_percent, checked_at: now, logged_at: logged_at.or(Some(now)), request },
        );
    }

    /// Costly checks since the start.
    pub(crate) fn checks(&self) -> u64 {
        self.checks.load(Ordering::Relaxed)
    }

    /// The recent kinds, except those that have got their index, or whose boundary is gone.
    pub(crate) fn recent(&self, view: &(impl Read + ?Sized), now: Instant) -> Vec<CostlyCondition> {
        let mut kinds = self.kinds.lock();
        kinds.retain(|key, kind| {
            now.saturating_duration_since(kind.checked_at) < REMEMBERED_FOR
                && lacking_fields(view, &kind.request).as_ref() == Some(key)
        });
        let described = kinds.iter().map(|((boundary, fields), kind)| CostlyCondition {
            boundary: boundary.clone(),
            fields: fields.clone(),
            budget_percent: kind.budget_percent,
        });
        described.collect()
    }
}

/// The name of the request's boundary, and the fields of its conditions that no index finds; nothing if the boundary is gone,
/// or while an index for them is being built.
fn lacking_fields(view: &(impl Read + ?Sized), request: &AppendRequest) -> Option<(String, Vec<String>)> {
    let boundary = read::boundary(view, request.boundary)
        .ok()?
        .filter(|known| known.incarnation <= request.incarnation && known.state == BoundaryState::Active)?;
    let mut fields = BTreeSet::new();
    for observation in request.context.as_ref()?.observations() {
        if unfinished_index(view, &boundary, &observation.query).ok()?.is_some() {
            return None;
        }
        for (plan, filters) in read::explain_with_filters(view, &boundary, &observation.query).ok()? {
            let mut useful = read::fields_to_index(&Query { criteria: vec![plan.criterion] });
            useful.retain(|field| filters.iter().any(|tag| tag.key == *field));
            fields.extend(useful);
        }
    }
    Some((boundary.definition.name, fields.into_iter().take(FIELDS_MAX).collect()))
}
