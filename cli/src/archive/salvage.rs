//! `tidemark archive salvage`: prints the appends that a replaced cluster has acknowledged and its successor lacks (ADR 069).
//!
//! The successor knows the last event id that it began with. A time would not do: an event that was scheduled before that point
//! happens after it, on both sites.

mod warnings;

use std::{collections::BTreeMap, path::PathBuf};

use clap::Args;
use tidemark_client::{ApiError, Client, Credentials, Error};
use tidemark_proto::{
    text::event_lines::{milliseconds, ndjson, scheduled_ndjson, unsaved_ndjson},
    v1::{
        Ancestor, Condition, Event, EventToSave, GetWriteContextRequest, ListScheduledRequest, Position,
        event_to_save::Delivery,
    },
};

use crate::{
    Connection,
    arguments::time::moment,
    exit::CliError,
    output::{Output, counted, note, warn},
    pages::Pages,
};

const PAGE: u32 = 1_000;

#[derive(Args, Debug)]
pub struct SalvageArgs {
    /// The boundary.
    #[arg(long, short)]
    boundary: String,
    /// Client addresses of the replaced cluster, whose nodes run with --archive-superseded serve.
    #[arg(long, required = true, value_delimiter = ',', value_name = "HOST:PORT,…")]
    from: Vec<String>,
    /// A file with a token for the replaced cluster [default: the credentials of this one].
    #[arg(long, value_name = "FILE")]
    from_token_file: Option<PathBuf>,
}

pub(super) async fn run(connection: &Connection, args: SalvageArgs, output: Output) -> Result<(), CliError> {
    let successor = connection.client().await?;
    let mut options = connection.options()?;
    options.addresses = args.from;
    options.credentials = args.from_token_file.map(Credentials::token_file).or(options.credentials);
    let replaced = Client::connect(options).await?;
    let point = point_of_recovery(&successor, &replaced).await?;
    let salvage = Salvage::begin(&replaced, args.boundary, point).await?;
    warnings::print(&successor, &salvage).await?;

    // An event that happens between the two searches is found by both.
    let mut scheduled = salvage.scheduled().await?;
    let mut fired = Vec::new();
    // How many of the fired deadlines have lost events after them.
    let mut overtaken = 0;
    let mut happened = 0;
    let mut expiring = 0;
    let mut pages = salvage.pages();
    while let Some(events) = pages.next(&replaced, PAGE).await? {
        for event in events {
            match salvage.lost(event).await? {
                Some(deadline) if deadline.condition.is_some() => fired.push(deadline),
                Some(event) => {
                    scheduled.remove(&id_of(&event));
                    output.record(ndjson(&event))?;
                    happened += 1;
                    overtaken = fired.len();
                    expiring += u64::from(event.expires_at.is_some());
                }
                None => {}
            }
        }
    }
    // They come last, so that a deadline that is due sees all facts.
    for event in fired.iter().chain(scheduled.values()) {
        output.record(salvage.scheduled_line(event))?;
    }
    warnings::of_overtaken(&fired[..overtaken]);
    if expiring > 0 {
        warn(format!("`append` begins the lifetime of {} again", counted(expiring, "expiring event")));
    }
    note(format!(
        "the replaced cluster has appended {} and {} after {}",
        counted(happened, "event"),
        counted((fired.len() + scheduled.len()) as u64, "scheduled event"),
        moment(salvage.point.clock_ms)
    ));
    Ok(())
}

/// The state of `replaced` that `successor` began with.
async fn point_of_recovery(successor: &Client, replaced: &Client) -> Result<Ancestor, CliError> {
    let successor = successor.server_info().await?;
    let replaced = replaced.server_info().await?.cluster_identity;
    let found = successor.ancestors.into_iter().rfind(|ancestor| ancestor.cluster_identity == replaced);
    found.ok_or_else(|| {
        CliError::Refused(format!(
            "the cluster {} did not begin with a state of the cluster {replaced}: give the new cluster with --url, and the replaced \
             one with --from",
            successor.cluster_identity
        ))
    })
}

/// One boundary of the replaced cluster.
struct Salvage<'a> {
    replaced: &'a Client,
    boundary: String,
    incarnation: u64,
    point: Ancestor,
    /// Where its lost events begin at the earliest. Nothing: the boundary is younger than the point, so all of it is lost.
    from: Option<Position>,
}

impl<'a> Salvage<'a> {
    async fn begin(replaced: &'a Client, boundary: String, point: Ancestor) -> Result<Self, CliError> {
        let known = replaced.get_boundary(&boundary).await?.boundary.unwrap_or_default();
        let bucket_ms = known.definition.as_ref().map_or(1, |definition| definition.time_bucket_ms.max(1));
        let at_point = Position {
            commit_position: (point.clock_ms / bucket_ms).cast_signed(),
            prepare_position: point.last_event_id.cast_signed(),
        };
        let mut from = (known.incarnation <= point.last_event_id).then_some(at_point);
        if let Some(cut) = known.removed_to.filter(|cut| from.is_none_or(|from| *cut > from)) {
            warn("retention has removed events after the point, and they are not among these");
            from = from.map(|_| Position { prepare_position: cut.prepare_position + 1, ..cut });
        }
        Ok(Self { replaced, boundary, incarnation: known.incarnation, point, from })
    }

    fn pages(&self) -> Pages {
        let mut pages = Pages::linearizable(&self.boundary);
        pages.from = self.from;
        pages
    }

    /// `event`, if the successor lacks its append. A conditional event gets a new id when it happens, so there the append that has
    /// scheduled it counts. It also gets its `fire_if` back, because the successor may have facts that prevent it.
    async fn lost(&self, event: Event) -> Result<Option<Event>, CliError> {
        let is_all_lost = self.from.is_none();
        let appended_ms = event.date_appended.as_ref().map_or(0, milliseconds);
        let point_ms = i128::from(self.point.clock_ms);
        if !is_all_lost && (id_of(&event) <= self.point.last_event_id || appended_ms < point_ms) {
            return Ok(None);
        }
        let may_have_fired = event.date_created != event.date_appended || appended_ms == point_ms;
        if !may_have_fired {
            return Ok(Some(event));
        }
        let request = GetWriteContextRequest {
            boundary: self.boundary.clone(),
            write_id: event.write_id.clone(),
            ..Default::default()
        };
        let context = match self.replaced.get_write_context(request).await {
            Ok(context) if context.scheduled_by > 0 => context,
            // A conditional event has a context, so an append that has lost its first event is none.
            Ok(_) | Err(Error::Api(ApiError::NotFound { .. })) => return Ok(Some(event)),
            Err(error) => return Err(error.into()),
        };
        if !is_all_lost && context.scheduled_by <= self.point.last_event_id {
            return Ok(None);
        }
        if !context.erased_fields.is_empty() {
            warn(format!(
                "an erasure has replaced values in the fire_if of a {} by `exists`: correct or remove its line",
                event.event_type
            ));
        }
        let condition =
            Condition { handle: context.scheduled_by, fire_if: context.observations, next_index: 0 };
        Ok(Some(Event { condition: Some(condition), ..event }))
    }

    /// The lost events that have not happened, by their ids.
    async fn scheduled(&self) -> Result<BTreeMap<u64, Event>, CliError> {
        let mut request =
            ListScheduledRequest { boundary: self.boundary.clone(), count: PAGE, ..Default::default() };
        let mut lost = BTreeMap::new();
        loop {
            let page = self.replaced.list_scheduled(request.clone()).await?;
            let is_lost = |event: &Event| self.from.is_none() || id_of(event) > self.point.last_event_id;
            lost.extend(page.events.into_iter().filter(is_lost).map(|event| (id_of(&event), event)));
            request.from_position = page.next_position;
            if request.from_position.is_none() {
                return Ok(lost);
            }
        }
    }

    /// `append` takes a position in a `fire_if` only from a line without a handle, because it may be that of another boundary.
    fn scheduled_line(&self, event: &Event) -> String {
        let line = scheduled_ndjson(event);
        let Some(condition) = &event.condition else { return line };
        let mut positions = condition.fire_if.iter().filter_map(|observation| observation.position);
        let last_id = self.from.map_or(0, |_| self.point.last_event_id.cast_signed());
        if positions.any(|position| position.prepare_position > last_id) {
            warn(format!(
                "the fire_if of the {} with the handle {} names a lost position, so `append` refuses its line: append the other \
                 lines, then put the new position into this one, and remove its handle",
                event.event_type, condition.handle
            ));
            return line;
        }
        copy_ndjson(event)
    }
}

/// The event id that its append took for it, unless it is a conditional event that has happened.
fn id_of(event: &Event) -> u64 {
    match (&event.condition, event.position) {
        (Some(condition), _) => condition.handle,
        (None, position) => position.unwrap_or_default().prepare_position.unsigned_abs(),
    }
}

/// The scheduled event without what the store has set.
fn copy_ndjson(event: &Event) -> String {
    let Event { event_id, event_type, data, metadata, content_type, attributes, .. } = event.clone();
    let due_ms = event.date_created.as_ref().map_or(0, milliseconds);
    let ttl_ms =
        event.expires_at.as_ref().and_then(|expires| (milliseconds(expires) - due_ms).try_into().ok());
    unsaved_ndjson(&EventToSave {
        event_id,
        event_type,
        data,
        metadata,
        content_type,
        attributes,
        delivery: Some(Delivery::DeliverAtMs(due_ms.try_into().unwrap_or(i64::MAX))),
        ttl_ms,
        fire_if: event.condition.iter().flat_map(|condition| condition.fire_if.clone()).collect(),
    })
}
