//! Reads from an Orisun server. Only `GetEvents` is required, because older releases lack the other methods.

use std::{path::Path, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD};
use tidemark_orisun::{
    ADMIN_BOUNDARY, MESSAGE_BYTES_MAX, PAGE_EVENTS_MAX,
    pb::{self, admin_client::AdminClient, event_store_client::EventStoreClient},
};
use tidemark_proto::{outbound, with_causes};
use tokio::sync::mpsc;
use tonic::{Code, Request, Status, metadata::AsciiMetadataValue, transport::Channel};

use super::rows::date_ms;
use crate::{exit::CliError, output::printable};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
const CALL_TIMEOUT: Duration = Duration::from_secs(120);

const PAGE_EVENTS_FIRST: u32 = 1_000;

/// A page begins with the last event of the page before it.
const PAGE_EVENTS_MIN: u32 = 2;

/// Pages grow while they are smaller than this.
const SMALL_PAGE_BYTES: usize = 4 << 20;

/// No time zone is further from UTC.
const ZONE_OFFSET_MAX_MS: u64 = 14 * 3_600_000;

/// Which events a read of a whole boundary has returned.
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Extent {
    pub(super) events: u64,
    pub(super) newest: Option<pb::Position>,
}

#[derive(Clone)]
pub(super) struct Source {
    address: String,
    channel: Channel,
    authorization: AsciiMetadataValue,
}

impl Source {
    pub(super) fn new(
        address: &str,
        ca: Option<&Path>,
        user: &str,
        password: &str,
    ) -> Result<Self, CliError> {
        let url = match address.split_once("://") {
            Some(("http", _)) if ca.is_some() => {
                return Err(CliError::Usage("--from-ca needs an https:// address"));
            }
            Some(("http" | "https", _)) => address.to_owned(),
            Some(_) => return Err(CliError::Usage("--from must be HOST:PORT or https://HOST:PORT")),
            None => format!("{}://{address}", if ca.is_some() { "https" } else { "http" }),
        };
        let channel = outbound::channel(&url, ca, CONNECT_TIMEOUT).map_err(|error| {
            CliError::Refused(format!("cannot use --from {}: {error}", printable(address)))
        })?;
        let basic = format!("Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")));
        let mut authorization: AsciiMetadataValue = basic.parse().expect("base64 is ASCII");
        authorization.set_sensitive(true);
        Ok(Self { address: address.to_owned(), channel, authorization })
    }

    /// The one that is named, or all that can be copied.
    pub(super) async fn boundaries(&self, only: Option<&str>) -> Result<Vec<pb::BoundaryInfo>, CliError> {
        if only == Some(ADMIN_BOUNDARY) {
            return Err(CliError::Usage(
                "orisun_admin holds Orisun's users and catalog, and cannot be copied",
            ));
        }
        let listed = self.admin().list_boundaries(self.request(pb::ListBoundariesRequest {})).await;
        let all = match listed {
            Ok(listed) => listed.into_inner().boundaries,
            Err(status)
                if only.is_some()
                    && matches!(status.code(), Code::Unimplemented | Code::PermissionDenied) =>
            {
                Vec::new()
            }
            Err(status) if status.code() == Code::Unimplemented => {
                return Err(CliError::Usage(
                    "this server does not list its boundaries: name one with --boundary",
                ));
            }
            Err(status) => return Err(self.failure("list the boundaries", &status)),
        };
        let Some(name) = only else {
            let is_copied = |one: &pb::BoundaryInfo| {
                one.status() == pb::BoundaryLifecycleStatus::Active && one.name != ADMIN_BOUNDARY
            };
            let all = Vec::from_iter(all.into_iter().filter(is_copied));
            let nothing =
                || CliError::Refused(format!("Orisun at {} has no active boundary to copy", self.address));
            return Some(all).filter(|all| !all.is_empty()).ok_or_else(nothing);
        };
        let unlisted = || pb::BoundaryInfo { name: name.to_owned(), ..Default::default() };
        Ok(vec![all.into_iter().find(|one| one.name == name).unwrap_or_else(unlisted)])
    }

    /// The position of the newest event.
    pub(super) async fn newest(&self, boundary: &str) -> Result<Option<pb::Position>, CliError> {
        let mut pages = self.pages(boundary, None, pb::Direction::Desc);
        pages.request.count = PAGE_EVENTS_MIN;
        Ok(pages.next().await?.and_then(|page| page.first()?.position))
    }

    /// Counts the events from the newest to the oldest.
    pub(super) async fn count_backwards(&self, boundary: &str) -> Result<Extent, CliError> {
        let (mut pages, mut extent) = (self.pages(boundary, None, pb::Direction::Desc), Extent::default());
        while let Some(page) = pages.next().await? {
            extent.newest = extent.newest.or(page.first().and_then(|event| event.position));
            extent.events += page.len() as u64;
        }
        Ok(extent)
    }

    /// The latest date of the events that a time zone can have moved to after `now_ms`; 0 if there are none.
    pub(super) async fn latest_date_ms(&self, boundary: &str, now_ms: u64) -> Result<u64, CliError> {
        let (mut pages, mut latest_ms) = (self.pages(boundary, None, pb::Direction::Desc), 0);
        while let Some(page) = pages.next().await? {
            let dates = || page.iter().filter_map(date_ms);
            latest_ms = dates().fold(latest_ms, u64::max);
            if dates().any(|date_ms| date_ms + ZONE_OFFSET_MAX_MS < now_ms) {
                break;
            }
        }
        Ok(latest_ms)
    }

    /// For the progress bar only.
    pub(super) async fn count(&self, boundary: &str) -> Option<u64> {
        let request = self.request(pb::GetEventCountRequest { boundary: boundary.to_owned() });
        u64::try_from(self.admin().get_event_count(request).await.ok()?.get_ref().count).ok()
    }

    pub(super) async fn indexes(&self, boundary: &str) -> Result<Vec<pb::IndexDefinition>, CliError> {
        let request = self.request(pb::ListIndexesRequest { boundary: boundary.to_owned() });
        match self.events().list_indexes(request).await {
            Ok(listed) => Ok(listed.into_inner().indexes),
            Err(status) if status.code() == Code::Unimplemented => {
                crate::output::warn(format!(
                    "this server does not list indexes: create those of {boundary} again"
                ));
                Ok(Vec::new())
            }
            Err(status) => Err(self.failure(&format!("list the indexes of {boundary}"), &status)),
        }
    }

    /// `from` is inclusive.
    pub(super) fn pages(
        &self,
        boundary: &str,
        from: Option<pb::Position>,
        direction: pb::Direction,
    ) -> Pages {
        let request = pb::GetEventsRequest {
            boundary: boundary.to_owned(),
            query: None,
            from_position: from,
            count: PAGE_EVENTS_FIRST,
            direction: direction.into(),
        };
        Pages { source: self.clone(), request, last: None, has_ended: false }
    }

    fn admin(&self) -> AdminClient<Channel> {
        AdminClient::new(self.channel.clone())
    }

    fn events(&self) -> EventStoreClient<Channel> {
        EventStoreClient::new(self.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().insert("authorization", self.authorization.clone());
        request.set_timeout(CALL_TIMEOUT);
        request
    }

    fn failure(&self, what: &str, status: &Status) -> CliError {
        let advice = match status.code() {
            Code::Unauthenticated | Code::PermissionDenied => "check --user and --password-file",
            Code::FailedPrecondition | Code::NotFound | Code::InvalidArgument => "check --boundary",
            _ => "check --from and that server, then run this command again to continue",
        };
        let why = printable(&with_causes(status.message(), status));
        CliError::Refused(format!("cannot {what} of Orisun at {}: {why}", self.address)).advise(advice)
    }
}

/// The events of a boundary, each once.
pub(super) struct Pages {
    source: Source,
    request: pb::GetEventsRequest,
    /// Of the event that was returned last.
    last: Option<pb::Position>,
    has_ended: bool,
}

impl Pages {
    /// Ends after the first short page, so that it also ends while programs save.
    pub(super) async fn next(&mut self) -> Result<Option<Vec<pb::Event>>, CliError> {
        if self.has_ended {
            return Ok(None);
        }
        let Self { source, request, .. } = self;
        let mut events = loop {
            match source.events().get_events(source.request(request.clone())).await {
                Ok(page) => break page.into_inner().events,
                // The second code is that of this side's limit.
                Err(status)
                    if matches!(status.code(), Code::ResourceExhausted | Code::OutOfRange)
                        && request.count > PAGE_EVENTS_MIN =>
                {
                    request.count = PAGE_EVENTS_MIN.max(request.count / 2);
                }
                Err(status) => {
                    return Err(source.failure(&format!("read the boundary {}", request.boundary), &status));
                }
            }
        };
        self.has_ended = events.len() < request.count as usize;
        if events.iter().map(|event| event.data.len() + event.metadata.len()).sum::<usize>()
            < SMALL_PAGE_BYTES
        {
            request.count = PAGE_EVENTS_MAX.min(2 * request.count);
        }
        if self.last.is_some() && events.first().is_some_and(|first| first.position == self.last) {
            events.remove(0);
        }
        self.last = events.last().and_then(|event| event.position);
        request.from_position = self.last;
        Ok(Some(events))
    }

    /// Reads each page while the one before it is being used. An error is the last item.
    pub(super) fn read_ahead(mut self) -> mpsc::Receiver<Result<Vec<pb::Event>, CliError>> {
        let (sender, pages) = mpsc::channel(1);
        tokio::spawn(async move {
            while let Some(page) = self.next().await.transpose() {
                self.has_ended |= page.is_err();
                self.has_ended |= sender.send(page).await.is_err();
            }
        });
        pages
    }
}
