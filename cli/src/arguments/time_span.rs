//! `--since` and `--until`: bounds of `@time` that are added to every criterion of a query.

use std::time::{SystemTime, UNIX_EPOCH};

use clap::Args;
use tidemark_client::{ApiError, Client, Error};
use tidemark_proto::v1::{Criterion, GetEventsRequest, Query, Tag};

use super::{
    consistency::Consistency,
    position::shown,
    query::QueryText,
    time::{moment, parse_duration, parse_moment},
};
use crate::{exit::CliError, output::warn};

/// The last millisecond of the year 9999: later times have no text that compares rightly.
const LATEST_MS: u64 = 253_402_300_799_999;

const TIME_KEY: &str = "__dateCreated";

/// The times of the events that a command is about.
#[derive(Args, Clone, Debug, Default)]
pub struct TimeSpan {
    /// Only events of this time or later: a date (midnight UTC), a time with a zone like 2026-12-24T18:00:00+01:00, or a
    /// duration back from now by this machine's clock, like 2h or 7d.
    #[arg(long, value_name = "TIME", value_parser = parse_bound)]
    since: Option<u64>,
    /// Only events before this time, which is written like that of --since.
    #[arg(long, value_name = "TIME", value_parser = parse_bound)]
    until: Option<u64>,
}

/// Milliseconds since 1970.
pub fn parse_bound(text: &str) -> Result<u64, &'static str> {
    let ms = match parse_duration(text) {
        Ok(back) => SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().saturating_sub(back).as_millis().try_into().unwrap_or(i64::MAX),
        Err(_) => parse_moment(text).map_err(|_| {
            "use a date like 2026-12-24, a time with its zone like 2026-12-24T18:00:00+01:00, or a duration like 90m, 2h or 7d"
        })?,
    };
    Ok(u64::try_from(ms).unwrap_or(0).min(LATEST_MS))
}

/// The time at which every criterion of `query` begins, milliseconds since 1970.
pub fn since_ms(query: &Query) -> Option<u64> {
    let since_ms = |criterion: &Criterion| {
        let is_bound = |tag: &&Tag| tag.key == TIME_KEY && ["gt", "gte"].contains(&tag.operator.as_str());
        criterion
            .tags
            .iter()
            .filter(is_bound)
            .filter_map(|tag| u64::try_from(parse_moment(&tag.value).ok()?).ok())
            .max()
    };
    query.criteria.iter().map(since_ms).min().flatten()
}

impl TimeSpan {
    /// Warns if retention has removed events since `--since`, and then starts at the oldest event: all that remain are later.
    ///
    /// # Errors
    /// The boundary cannot be read.
    pub async fn meet_cut(
        &mut self,
        client: &Client,
        boundary: &str,
        consistency: Consistency,
    ) -> Result<(), CliError> {
        let Some(since_ms) = self.since else { return Ok(()) };
        let request = GetEventsRequest {
            boundary: boundary.to_owned(),
            query: self.narrow(None)?,
            count: 1,
            consistency: Some(consistency.into()),
            ..Default::default()
        };
        let removed_to = match client.get_events(request).await {
            // A subscriber need not be allowed to read. Its subscription then gets the error.
            Ok(_) | Err(Error::Api(ApiError::PermissionDenied { .. })) => return Ok(()),
            Err(Error::Api(ApiError::HistoryRemoved { removed_to, .. })) => removed_to,
            Err(error) => return Err(error.into()),
        };
        warn(format!(
            "retention has removed events since {}, up to position {}; going on with those that remain",
            moment(since_ms),
            shown(removed_to.as_ref())
        ));
        self.since = None;
        Ok(())
    }

    /// Whether either flag was given.
    pub fn is_given(&self) -> bool {
        self.since.is_some() || self.until.is_some()
    }

    /// The events of `query` within the span; nothing: all events.
    ///
    /// # Errors
    /// The span is empty.
    pub fn narrow(&self, query: Option<QueryText>) -> Result<Option<Query>, CliError> {
        let query = query.map(|QueryText(query)| query);
        if !self.is_given() {
            return Ok(query);
        }
        if self.since.zip(self.until).is_some_and(|(since, until)| since >= until) {
            return Err(CliError::Usage("--since must be before --until, which is not included"));
        }
        let bounds = [("gte", self.since), ("lt", self.until)];
        let bounds =
            bounds.iter().filter_map(|(operator, ms)| Some(Tag::new(TIME_KEY, *operator, moment((*ms)?))));
        let criteria = query.map_or_else(|| vec![Criterion::default()], |query| query.criteria);
        let narrowed = |criterion: Criterion| Criterion {
            tags: criterion.tags.into_iter().chain(bounds.clone()).collect(),
        };
        Ok(Some(criteria.into_iter().map(narrowed).collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bounds_join_every_criterion() {
        let span = TimeSpan {
            since: parse_bound("2026-01-01").ok(),
            until: parse_bound("2026-01-02T01:00:00+01:00").ok(),
        };
        let parsed = |text: &str| text.parse::<QueryText>().ok();
        let expected = |text: &str| parsed(text).map(|QueryText(query)| query);
        let times = "@time>=2026-01-01 and @time<2026-01-02";
        assert_eq!(span.narrow(None).unwrap(), expected(times));
        assert_eq!(
            span.narrow(parsed("a=1 or b=2")).unwrap(),
            expected(&format!("(a=1 or b=2) and {times}"))
        );
        assert!(TimeSpan { since: span.until, until: span.since }.narrow(None).is_err());
    }

    #[test]
    fn a_bound_is_a_date_a_time_with_a_zone_or_a_duration() {
        let back = parse_bound("1s").unwrap() - parse_bound("2h").unwrap();
        assert!((7_100_000..=7_199_000).contains(&back), "{back}");
        assert_eq!((parse_bound("1900-01-01"), parse_bound("99999d")), (Ok(0), Ok(0)));
        for wrong in ["yesterday", "2026-12-24T18:00:00", "2", "1798000000"] {
            assert!(parse_bound(wrong).is_err(), "{wrong}");
        }
    }
}
