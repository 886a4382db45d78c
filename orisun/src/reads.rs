//! Pages of events, latest matches and write contexts.

use std::pin::pin;

use futures::TryStreamExt;
use prost::Message;
use tidemark_proto::{ApiError, v1};
use tokio::time::timeout_at;
use tonic::Code;

use crate::{
    MESSAGE_BYTES_MAX, PAGE_EVENTS_MAX, Store,
    call::{Call, ask},
    convert::{self, NO_MATCH, event},
    error, pb,
};

/// The bytes of a response so far.
#[derive(Default)]
struct Size(usize);

impl Size {
    fn add(&mut self, event: &pb::Event) -> Result<(), ApiError> {
        self.0 += prost::encoding::message::encoded_len(1, event);
        if self.0 > MESSAGE_BYTES_MAX {
            return Err(too_large());
        }
        Ok(())
    }
}

fn too_large() -> ApiError {
    let message = format!("the response would exceed {} MiB: ask for fewer events", MESSAGE_BYTES_MAX >> 20);
    error::own(Code::ResourceExhausted, message)
}

impl<S: Store> Call<S> {
    pub(crate) async fn get_events(
        &self,
        request: pb::GetEventsRequest,
    ) -> Result<pb::GetEventsResponse, ApiError> {
        if !(1..=PAGE_EVENTS_MAX).contains(&request.count) {
            return Err(ApiError::invalid("count", format!("must be from 1 to {PAGE_EVENTS_MAX}")));
        }
        let (direction, from_position) = match pb::Direction::try_from(request.direction) {
            Ok(pb::Direction::Asc) => {
                (v1::Direction::Ascending, request.from_position.map(convert::rounded_up))
            }
            Ok(pb::Direction::Desc) => {
                (v1::Direction::Descending, request.from_position.map(convert::rounded_down))
            }
            Err(_) => return Err(ApiError::invalid("direction", "must be ASC or DESC")),
        };
        if self.is_admin(&request.boundary).await? {
            return Ok(pb::GetEventsResponse::default());
        }
        let read = v1::ReadEventsRequest {
            boundary: request.boundary,
            query: convert::query(request.query, self.type_key())?,
            from_position,
            count: request.count.into(),
            direction: direction.into(),
            consistency: None,
        };
        Ok(pb::GetEventsResponse { events: self.read(read).await? })
    }

    /// All events of the read, because clients take a short page for the last one.
    async fn read(&self, read: v1::ReadEventsRequest) -> Result<Vec<pb::Event>, ApiError> {
        let boundary = read.boundary.clone();
        let mut messages = pin!(ask!(self, read_events(read))?.into_stream());
        let (mut events, mut size) = (Vec::new(), Size::default());
        while let Some(message) =
            timeout_at(self.deadline, messages.try_next()).await.map_err(|_| ApiError::DeadlineExceeded)??
        {
            let batch = self.events(&boundary, message.events).await?;
            batch.iter().try_for_each(|event| size.add(event))?;
            events.extend(batch);
        }
        Ok(events)
    }

    pub(crate) async fn events(
        &self,
        boundary: &str,
        events: Vec<v1::Event>,
    ) -> Result<Vec<pb::Event>, ApiError> {
        let time_bucket_ms = self.time_bucket_ms(boundary, events.iter()).await?;
        Ok(events.into_iter().map(|stored| event::stored(stored, time_bucket_ms)).collect())
    }

    /// Wide buckets give positions that are as small as those of Orisun. For other events the width does not matter.
    async fn time_bucket_ms(
        &self,
        boundary: &str,
        mut events: impl Iterator<Item = &v1::Event>,
    ) -> Result<u64, ApiError> {
        if !events.any(|event| event::is_copied(event, 1)) {
            return Ok(1);
        }
        let request = self.request(v1::GetBoundaryRequest { name: boundary.to_owned(), consistency: None });
        self.services.store.time_bucket_ms(request).await
    }

    pub(crate) async fn get_latest_by_criteria(
        &self,
        request: pb::GetLatestByCriteriaRequest,
    ) -> Result<pb::GetLatestByCriteriaResponse, ApiError> {
        let pb::GetLatestByCriteriaRequest { boundary, criteria } = request;
        let asked = || -> Result<Vec<_>, _> {
            criteria.iter().map(|one| convert::criterion(one.clone(), self.type_key())).collect()
        };
        let events = if self.is_admin(&boundary).await? {
            vec![None; criteria.len()]
        } else {
            match self.latest(&boundary, asked()?).await {
                Err(ApiError::ScanBudgetExceeded { .. }) => self.latest_by_reads(&boundary, asked()?).await?,
                found => found?,
            }
        };
        let latest = events
            .iter()
            .filter_map(|event| Some(event.as_ref()?.position?.into()))
            .max_by_key(convert::order);
        let result = |(criterion, event)| pb::LatestCriterionResult { criterion: Some(criterion), event };
        let response = pb::GetLatestByCriteriaResponse {
            results: criteria.into_iter().zip(events).map(result).collect(),
            context_position: Some(latest.unwrap_or(NO_MATCH).into()),
        };
        if response.encoded_len() > MESSAGE_BYTES_MAX { Err(too_large()) } else { Ok(response) }
    }

    /// Pages bound the memory. Those after the first end at its head, so all show one state.
    async fn latest(
        &self,
        boundary: &str,
        criteria: Vec<v1::Criterion>,
    ) -> Result<Vec<Option<pb::Event>>, ApiError> {
        let mut request = v1::GetLatestByCriteriaRequest {
            boundary: boundary.to_owned(),
            criteria,
            count: PAGE_EVENTS_MAX,
            ..Default::default()
        };
        let (mut found, mut size) = (Vec::new(), Size::default());
        loop {
            let page = ask!(self, get_latest_by_criteria(request.clone()))?;
            let matches = Vec::from_iter(page.results.into_iter().map(|result| result.event));
            let time_bucket_ms = self.time_bucket_ms(boundary, matches.iter().flatten()).await?;
            for stored in matches {
                let event = stored.map(|stored| event::stored(stored, time_bucket_ms));
                event.iter().try_for_each(|event| size.add(event))?;
                found.push(event);
            }
            if page.next_index == 0 {
                return Ok(found);
            }
            request.from_index = page.next_index;
            request.until_position =
                request.until_position.or(page.read_state.and_then(|state| state.head_position));
        }
    }

    /// Reads have no scan budget. Nothing is inserted before the newest event, so all that start there show one state.
    async fn latest_by_reads(
        &self,
        boundary: &str,
        criteria: Vec<v1::Criterion>,
    ) -> Result<Vec<Option<pb::Event>>, ApiError> {
        let newest = |query, from_position| v1::ReadEventsRequest {
            boundary: boundary.to_owned(),
            query,
            from_position,
            count: 1,
            direction: v1::Direction::Descending.into(),
            consistency: None,
        };
        let head =
            self.read(newest(None, None)).await?.pop().and_then(|event| event.position).unwrap_or_default();
        let (mut found, mut size) = (Vec::new(), Size::default());
        for criterion in criteria {
            let event =
                self.read(newest(Some([criterion].into_iter().collect()), Some(head.into()))).await?.pop();
            event.iter().try_for_each(|event| size.add(event))?;
            found.push(event);
        }
        Ok(found)
    }

    pub(crate) async fn get_write_context(
        &self,
        request: pb::GetWriteContextRequest,
    ) -> Result<pb::WriteContext, ApiError> {
        let pb::GetWriteContextRequest { boundary, write_id } = request;
        let boundary = self.real(boundary).await?;
        let request =
            v1::GetWriteContextRequest { boundary, write_id: write_id.clone(), ..Default::default() };
        match ask!(self, get_write_context(request)) {
            Err(error) if convert::is_write_id_of_orisun(&write_id) && error.field() == Some("write_id") => {
                Err(ApiError::NotFound { what: format!("the context of Orisun's save {write_id}") })
            }
            context => {
                let consistency =
                    context?.observations.into_iter().map(convert::stored_observation).collect();
                Ok(pb::WriteContext { write_id, consistency })
            }
        }
    }
}
