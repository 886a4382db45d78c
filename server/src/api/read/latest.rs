//! The latest match of each of some criteria, from one view.

use std::sync::Arc;

use prost::Message;
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    query::Query,
    read::{self, Latest, PreparedQuery, latest_matches},
};
use tidemark_storage::Position;
use tokio::time::Instant;

use crate::{
    api::{Api, validate},
    convert::{event, position_to_message},
    scan_budget::Bound,
};

/// Criteria that are searched together. Their matches are in memory at once, also those of other pages.
const CRITERIA_AT_ONCE: usize = 32;

/// The result of the search for all criteria.
enum Found {
    /// The results from the first one that was asked for until a page is full, and the latest match of all criteria.
    All {
        results: Vec<v1::LatestEvent>,
        context: Position,
    },
    OverBudget {
        index: usize,
        bound: Bound,
    },
}

impl Api {
    /// The latest match of each criterion.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::ScanBudgetExceeded`] when a search would take too long without an index.
    pub async fn get_latest_by_criteria(
        &self,
        request: v1::GetLatestByCriteriaRequest,
        deadline: Instant,
    ) -> Result<v1::GetLatestByCriteriaResponse, ApiError> {
        let valid = validate::get_latest(&request, &self.limits)?;
        let queries = Arc::new(valid.queries);
        let until = validate::until_position(request.until_position.as_ref())?;
        let asked =
            Vec::from_iter(queries.iter().map(|query| PreparedQuery::new(query.clone()).until(until)));
        let (size, from_index) = (self.page_size(request.count), request.from_index as usize);
        let budgets = self.reads.read_budgets();
        let found = self.reads.read(&valid.boundary, valid.level, deadline, move |snapshot, boundary| {
            let clock_ms = read::clock_ms(snapshot)?;
            let mut budget = budgets();
            let (mut results, mut bytes, mut context) = (Vec::new(), 0, Position::NONE);
            for (nth, asked) in asked.chunks(CRITERIA_AT_ONCE).enumerate() {
                let found = latest_matches(snapshot, boundary, asked, clock_ms, &mut budget)?;
                for (index, latest) in (nth * CRITERIA_AT_ONCE..).zip(found) {
                    context = context.max(latest.position().unwrap_or(Position::NONE));
                    let event = match latest {
                        Latest::Found(event) => Some(*event),
                        Latest::Nothing => None,
                        Latest::OverBudget => {
                            let bound = budget.ended_by().unwrap_or(Bound::Keys);
                            return Ok(Found::OverBudget { index, bound });
                        }
                    };
                    if index >= from_index && bytes <= size.bytes {
                        let result = v1::LatestEvent { event: event.map(event::to_message).transpose()? };
                        bytes += result.encoded_len();
                        results.push(result);
                    }
                }
            }
            Ok(Found::All { results, context })
        });
        let (found, state) = found.await?;
        match found {
            Found::All { results, context } => {
                let (results, _) = size.take(results);
                let next = from_index + results.len();
                Ok(v1::GetLatestByCriteriaResponse {
                    results,
                    next_index: u32::try_from(next).ok().filter(|_| next < queries.len()).unwrap_or(0),
                    context_position: Some(position_to_message(context)),
                    read_state: Some(state),
                })
            }
            Found::OverBudget { index, bound } => {
                let (limit, maximum) = match bound {
                    Bound::Keys => ("read_scan_keys", self.limits.read_scan_keys),
                    Bound::Time => ("read_scan_ms", self.limits.read_scan_ms),
                };
                Err(over_budget(limit, maximum, index, &queries[index]))
            }
        }
    }
}

/// The error of a search that had to end: it names the fields of which an index would help.
fn over_budget(limit: &str, maximum: u64, index: usize, query: &Query) -> ApiError {
    ApiError::ScanBudgetExceeded {
        limit: limit.to_owned(),
        maximum,
        index: u32::try_from(index).unwrap_or(u32::MAX),
        fields: read::fields_to_index(query),
    }
}
