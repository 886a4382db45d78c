//! Explains which indexes a query uses and how many keys it scans.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::read::{
    self, AccessPath, CriterionExplanation, Latest, PreparedQuery, explain, fields_to_index, latest_match,
};
use tidemark_storage::Position;
use tokio::time::Instant;

use crate::{
    api::{Api, validate},
    convert::{criterion_to_message, position_to_message},
};

/// Bounds the advice, which could otherwise fill the answer to a query with many fields.
const ADVISED_FIELDS_MAX: usize = 1_000;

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
            let plans = explain(snapshot, boundary, asked.query())?;
            let latest = latest_match(snapshot, boundary, &asked, Position::NONE, clock_ms, &mut budget)?;
            Ok((plans, latest, budget.keys()))
        });
        let ((plans, latest, keys_examined), state) = explained.await?;
        let needs_scan = plans.iter().any(|plan| plan.way == AccessPath::Scan);
        let mut advised_fields = if needs_scan { fields_to_index(&query) } else { Vec::new() };
        advised_fields.truncate(ADVISED_FIELDS_MAX);
        let (plans, next_index) =
            self.page_size(request.count).take_from(request.from_index, plans.into_iter().map(plan_message));
        Ok(v1::ExplainQueryResponse {
            plans,
            next_index,
            keys_examined,
            budget_exceeded: latest == Latest::OverBudget,
            latest_position: Some(position_to_message(latest.position().unwrap_or(Position::NONE))),
            advised_fields,
            read_state: Some(state),
        })
    }
}

fn plan_message(plan: CriterionExplanation) -> v1::CriterionPlan {
    let description = match plan.way {
        AccessPath::Scan => "all events of the boundary are looked at",
        AccessPath::Seek => "events with these values are looked at, the newest first",
        AccessPath::Intersect => "events that are in all of these indexes are looked at, the newest first",
        AccessPath::Range => "entries of a range of values are sorted, then their events are looked at",
    };
    v1::CriterionPlan {
        criterion: Some(criterion_to_message(&plan.criterion)),
        indexes: plan.indexes,
        description: description.to_owned(),
    }
}
