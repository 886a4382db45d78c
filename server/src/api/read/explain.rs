//! Explains which indexes a query uses and how many keys it scans.

use std::collections::BTreeSet;

use tidemark_proto::{ApiError, text::figures, v1};
use tidemark_state_machine::{
    catalog::schemas::SchemaMode,
    counters::counters,
    index::type_index_name,
    query::Tag,
    read::{
        self, AccessPath, CriterionExplanation, Latest, PreparedQuery, UnseenNames, explain_with_filters,
        fields_to_index, latest_match, unseen_names,
    },
};
use tidemark_storage::Position;
use tokio::time::Instant;

use crate::{
    api::{Api, validate},
    convert::{criterion_to_message, position_to_message, tag_to_message},
    schemas::wording::{STORE_NAMES, nearest},
};

/// Bounds the advice, which could otherwise fill the answer to a query with many fields.
const ADVISED_FIELDS_MAX: usize = 1_000;

/// Bounds the hints, each of which is compared with every known name.
const UNSEEN_FIELDS_MAX: usize = 16;

/// The events of a smaller boundary are mostly in a cache, where lookups are cheap.
const LARGE_BOUNDARY_BYTES: u64 = 256 << 20;

impl Api {
    /// Which indexes a query uses, and how many keys the search for its latest match looks at.
    ///
    /// # Errors
    ///
    /// [`ApiError`]. A search that ends at its budget is part of the answer.
    pub async fn explain_query(
        &self,
        request: v1::ExplainQueryRequest,
        deadline: Instant,
    ) -> Result<v1::ExplainQueryResponse, ApiError> {
        let (query, level) = validate::explain_query(&request, &self.limits)?;
        let asked = PreparedQuery::new(query.clone());
        let budgets = self.reads.read_budgets();
        let explained = self.reads.read(&request.boundary, level, deadline, move |snapshot, boundary| {
            let mut budget = budgets();
            let clock_ms = read::clock_ms(snapshot)?;
            let plans = explain_with_filters(snapshot, boundary, asked.query())?;
            let latest = latest_match(snapshot, boundary, &asked, Position::NONE, clock_ms, &mut budget)?;
            let unseen = (boundary.schema_mode != SchemaMode::Strict)
                .then(|| unseen_names(snapshot, boundary, asked.query()));
            let event_bytes = counters(snapshot, boundary.hash())?.bytes;
            let hints = v1::ExplainQueryResponse {
                lookup_advice: lookup_advice(plans.iter().map(|(plan, _)| plan), event_bytes)
                    .unwrap_or_default(),
                ..hints(&unseen.transpose()?.unwrap_or_default())
            };
            Ok((plans, latest, budget.keys(), hints, boundary.clone()))
        });
        let ((plans, latest, keys_examined, hints, boundary), state) = explained.await?;
        let needs_scan = plans.iter().any(|(plan, _)| plan.way == AccessPath::Scan);
        let mut advised_fields = if needs_scan { fields_to_index(&query) } else { Vec::new() };
        advised_fields.truncate(ADVISED_FIELDS_MAX);
        let (plans, next_index) =
            self.page_size(request.count).take_from(request.from_index, plans.into_iter().map(plan_message));
        let slip = self.slip(&boundary, query, deadline).await?;
        let coded_warnings =
            Vec::from_iter(slip.map(|why| v1::Warning::new(v1::WarningCode::ConditionRefused, why)));
        Ok(v1::ExplainQueryResponse {
            plans,
            next_index,
            keys_examined,
            budget_exceeded: latest == Latest::OverBudget,
            latest_position: Some(position_to_message(latest.position().unwrap_or(Position::NONE))),
            advised_fields,
            read_state: Some(state),
            schema_warning: v1::Warning::joined(&coded_warnings),
            coded_warnings,
            ..hints
        })
    }
}

/// When an index that holds its events would pay for these plans, and what it would cost in a boundary with so many bytes of events.
fn lookup_advice<'p>(
    mut plans: impl Iterator<Item = &'p CriterionExplanation> + Clone,
    event_bytes: u64,
) -> Option<String> {
    let looks_up_context = |plan: &CriterionExplanation| {
        let has_lists = matches!(plan.way, AccessPath::Seek | AccessPath::Intersect);
        // The events of a type lie close together, and are read with a cursor.
        let is_by_type = plan.indexes.iter().all(|index| index == type_index_name());
        has_lists && !is_by_type && !plan.holds_events
    };
    let needs_scan = plans.clone().any(|plan| plan.way == AccessPath::Scan);
    let may_pay = event_bytes >= LARGE_BOUNDARY_BYTES && !needs_scan && plans.any(looks_up_context);
    may_pay.then(|| {
        format!(
            "each event of this query is looked up by itself. An index that holds its events pays if the query is read whole, has \
             several events, and is rarely in a cache. It stores its events again, about {} before compression if it has each event \
             once, and appends write them twice",
            figures::bytes(event_bytes)
        )
    })
}

/// The unseen names and types, and the nearest one to each.
fn hints(names: &UnseenNames) -> v1::ExplainQueryResponse {
    let (unseen_fields, nearest_fields) = with_nearest(&names.unseen, &names.known, &STORE_NAMES);
    let (unseen_types, nearest_types) = with_nearest(&names.unseen_types, &names.known_types, &[]);
    v1::ExplainQueryResponse {
        unseen_fields,
        nearest_fields,
        unseen_types,
        nearest_types,
        ..Default::default()
    }
}

fn with_nearest<'n>(
    unseen: impl IntoIterator<Item = &'n String>,
    known: &BTreeSet<String>,
    store_names: &[(&[&str], &str)],
) -> (Vec<String>, Vec<String>) {
    let named = unseen.into_iter().take(UNSEEN_FIELDS_MAX);
    named.map(|name| (name.clone(), nearest(name, known, store_names).unwrap_or_default())).unzip()
}

fn plan_message((plan, filters): (CriterionExplanation, Vec<Tag>)) -> v1::CriterionPlan {
    let description = match plan.way {
        AccessPath::Scan if plan.criterion.tags.iter().all(Tag::only_filters) => {
            "no index can help with !=, exists and not: all events are looked at"
        }
        AccessPath::Scan => "all events of the boundary are looked at",
        AccessPath::Seek if plan.holds_events => {
            "events with these values are read from the index, which holds them"
        }
        AccessPath::Intersect if plan.holds_events => {
            "events that are in all of these indexes are read from the one that holds them"
        }
        AccessPath::Seek => "events with these values are looked at, the newest first",
        AccessPath::Intersect => "events that are in all of these indexes are looked at, the newest first",
        AccessPath::Range => "entries of a range of values are sorted, then their events are looked at",
    };
    v1::CriterionPlan {
        criterion: Some(criterion_to_message(&plan.criterion)),
        indexes: plan.indexes,
        description: description.to_owned(),
        filters: filters.iter().map(tag_to_message).collect(),
        holds_events: plan.holds_events,
    }
}

#[cfg(test)]
mod tests {
    use tidemark_state_machine::query::Criterion;

    use super::*;

    fn plan(way: AccessPath, index: &str, holds_events: bool) -> CriterionExplanation {
        let criterion = Criterion { tags: Vec::new() };
        CriterionExplanation { criterion, indexes: vec![index.to_owned()], way, holds_events }
    }

    #[test]
    fn held_events_are_advised_only_where_they_would_spare_lookups() {
        let advice = |plans: &[CriterionExplanation], bytes| lookup_advice(plans.iter(), bytes);
        let plain = plan(AccessPath::Seek, "by_account", false);
        let large = 3 << 30;
        assert!(advice(std::slice::from_ref(&plain), large).unwrap().contains(&figures::bytes(large)));
        assert_eq!(advice(std::slice::from_ref(&plain), LARGE_BOUNDARY_BYTES - 1), None);
        assert_eq!(advice(&[plain, plan(AccessPath::Scan, "", false)], large), None);
        for useless in [
            plan(AccessPath::Seek, "by_account", true),
            plan(AccessPath::Seek, type_index_name(), false),
            plan(AccessPath::Range, "by_amount", false),
        ] {
            assert_eq!(advice(&[useless], large), None);
        }
    }
}
