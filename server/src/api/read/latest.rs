//! The latest match of each of some criteria, from one view.

use std::sync::Arc;

use prost::Message;
use tidemark_proto::{ApiError, READ_STREAM_REQUEST_BYTES_MAX, v1};
use tidemark_state_machine::{
    Boundary, Fault,
    index::unfinished_index,
    read::{self, Latest, PreparedQuery, RememberedReads},
};
use tidemark_storage::{Position, Snapshot};
use tokio::time::Instant;

use super::small_page::PAGE_BYTES_MAX;
use crate::{
    api::{Api, page::PageSize, validate},
    convert::{event, position_to_message},
    reads::ReadLevel,
    scan_budget::ScanBudget,
};

/// A request after its checks.
struct Search {
    boundary: String,
    level: ReadLevel,
    /// Of a short search that gives all matches at once. Clients join pages, and keep the view token of only one.
    brief_level: ReadLevel,
    asked: Vec<PreparedQuery>,
    from_index: usize,
    size: PageSize,
    /// The save of a decision may follow, and its check would repeat this search.
    remembered: Option<Arc<RememberedReads>>,
}

/// The response without its read state, or the index of the criterion at which the search had to end.
type Found = Result<v1::GetLatestByCriteriaResponse, usize>;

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
        let search = self.check_latest(&request)?;
        let mut level = search.level;
        if request.encoded_len() <= READ_STREAM_REQUEST_BYTES_MAX {
            if let Some(response) = self.search_briefly(&search, deadline).await? {
                return Ok(response);
            }
            if !search.is_optimistic() {
                level = level.reached();
            }
        }
        let (own, budgets) = (Arc::clone(&search), self.reads.read_budgets());
        let found = self.reads.read(&search.boundary, level, deadline, move |snapshot, boundary| {
            let mut budget = budgets();
            let found = match own.run(snapshot, boundary, &mut budget, usize::MAX)? {
                Ok(found) => Ok(found),
                Err(index) => Err((index, unfinished_index(snapshot, boundary, own.asked[index].query())?)),
            };
            Ok((found, budget.is_out_of_time()))
        });
        let ((found, is_out_of_time), state) = found.await?;
        found.map(|found| v1::GetLatestByCriteriaResponse { read_state: Some(state), ..found }).map_err(
            |(index, unfinished)| {
                let (limit, maximum) = if is_out_of_time {
                    ("read_scan_ms", self.limits.read_scan_ms)
                } else {
                    ("read_scan_keys", self.limits.read_scan_keys)
                };
                ApiError::ScanBudgetExceeded {
                    limit: limit.to_owned(),
                    maximum,
                    index: u32::try_from(index).unwrap_or(u32::MAX),
                    fields: read::fields_to_index(search.asked[index].query()),
                    unfinished_index: unfinished,
                }
            },
        )
    }

    /// The same for a stream that many reads share. Nothing: the matches are too large, or their search too long.
    pub(in crate::api) async fn small_latest(
        &self,
        request: v1::GetLatestByCriteriaRequest,
        deadline: Instant,
    ) -> Result<Option<v1::GetLatestByCriteriaResponse>, ApiError> {
        self.search_briefly(&self.check_latest(&request)?, deadline).await
    }

    fn check_latest(&self, request: &v1::GetLatestByCriteriaRequest) -> Result<Arc<Search>, ApiError> {
        let valid = validate::get_latest(request, &self.limits)?;
        let until = validate::until_position(request.until_position.as_ref())?;
        let level = self.reads.relaxed(valid.level, request.consistency);
        Ok(Arc::new(Search {
            boundary: valid.boundary,
            level,
            brief_level: self.reads.optimistic(level, request.consistency),
            asked: valid.queries.into_iter().map(|query| PreparedQuery::new(query).until(until)).collect(),
            from_index: request.from_index as usize,
            size: self.page_size(request.count),
            remembered: self.router.write_path().remembered_reads(),
        }))
    }

    async fn search_briefly(
        &self,
        search: &Arc<Search>,
        deadline: Instant,
    ) -> Result<Option<v1::GetLatestByCriteriaResponse>, ApiError> {
        let own = Arc::clone(search);
        let found = self.reads.read_short(
            &search.boundary,
            search.brief_level,
            deadline,
            move |snapshot, boundary, budget| own.run(snapshot, boundary, budget, PAGE_BYTES_MAX),
        );
        let (found, state) = found.await?;
        let found =
            found.ok().filter(|found| !search.is_optimistic() || found.results.len() == search.asked.len());
        Ok(found.map(|found| v1::GetLatestByCriteriaResponse { read_state: Some(state), ..found }))
    }
}

impl Search {
    fn is_optimistic(&self) -> bool {
        self.brief_level != self.level
    }

    /// Also searches the criteria of other pages, for the context. All matches together may have `room` bytes.
    fn run(
        &self,
        snapshot: &dyn Snapshot,
        boundary: &Boundary,
        budget: &mut ScanBudget,
        mut room: usize,
    ) -> Result<Found, Fault> {
        let clock_ms = read::clock_ms(snapshot)?;
        let (mut results, mut page_bytes, mut context) = (Vec::new(), 0, Position::NONE);
        for (index, asked) in self.asked.iter().enumerate() {
            let found = read::latest_match(snapshot, boundary, asked, Position::NONE, clock_ms, budget)?;
            if let Some(remembered) = &self.remembered {
                remembered.remember(snapshot, boundary, asked, &found, clock_ms, budget.keys())?;
            }
            let event = match found {
                Latest::Found(event) => {
                    context = context.max(event.position());
                    Some(event::to_message(*event)?)
                }
                Latest::Nothing => None,
                Latest::OverBudget => return Ok(Err(index)),
            };
            let result = v1::LatestEvent { event };
            let bytes = result.encoded_len();
            if bytes > room {
                return Ok(Err(index));
            }
            room -= bytes;
            if index >= self.from_index && page_bytes <= self.size.bytes {
                page_bytes += bytes;
                results.push(result);
            }
        }
        let (results, _) = self.size.take(results);
        let next = self.from_index + results.len();
        Ok(Ok(v1::GetLatestByCriteriaResponse {
            results,
            next_index: u32::try_from(next).ok().filter(|_| next < self.asked.len()).unwrap_or(0),
            context_position: Some(position_to_message(context)),
            read_state: None,
        }))
    }
}
