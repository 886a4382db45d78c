//! Consumers: served here if this node leads, by the leader otherwise.

use std::{mem::take, sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt};
use tidemark_proto::{ApiError, query_text::query_text, text, v1};
use tidemark_raft::Leadership;
use tidemark_state_machine::{
    Boundary, BoundaryState, GroupDefinition, consumer_group::definition::Ordering, read,
};
use tidemark_storage::{BoundaryHash, Db, EventId};
use tokio::time::Instant;

use super::unknown;
use crate::{
    api::{
        Api,
        validate::{self, ValidConsumer, ValidGroup},
    },
    consumer_groups::{self, ConsumeStream, Opening, Requests},
    convert::query_to_message,
    reads::ReadLevel,
};

/// While no leader is known, it is looked for again after this long at the latest.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A consumer waits this long for the successor of an unreachable leader. Its client would back off, and come too late.
const ELECTION_PATIENCE: Duration = Duration::from_millis(500);

/// A warning quotes this much of a query: the description of a group repeats it for each consumer.
const QUERY_CHARACTERS_MAX: usize = 400;

impl Api {
    /// Serves a consumer. The first item reports any error, because a client may send nothing before it has got the
    /// headers of the answer. An error of `requests`, and their end, mean that the consumer is gone.
    pub fn consume(self: &Arc<Self>, requests: Requests, deadline: Instant) -> ConsumeStream {
        let api = Arc::clone(self);
        futures::stream::once(async move { api.open(requests, deadline).await }).try_flatten().boxed()
    }

    async fn open(
        self: &Arc<Self>,
        mut requests: Requests,
        deadline: Instant,
    ) -> Result<ConsumeStream, ApiError> {
        let open = first(&mut requests, deadline).await?;
        let wanted = validate::consumer(&open, &self.limits)?;
        self.reads.serving(deadline).await?;
        if wanted.group.is_none() {
            return self.fan_out(wanted, requests, deadline).await;
        }
        let mut leadership = self.raft.leadership();
        let forwards_until = deadline.min(Instant::now() + ELECTION_PATIENCE);
        loop {
            let current = *leadership.borrow_and_update();
            match current {
                Leadership::Ready { term } => {
                    let node_id = self.raft.identity().node_id;
                    return self.consume_led(term, (wanted, open), requests, node_id, deadline).await;
                }
                Leadership::Following { leader } => match self.forward_consumer(leader, open.clone()).await {
                    Ok(opened) => return Ok(opened.serve(requests)),
                    Err(error) if Instant::now() >= forwards_until => return Err(error),
                    Err(_) => {}
                },
                Leadership::Preparing | Leadership::Unknown if Instant::now() >= deadline => {
                    return Err(ApiError::NoQuorum);
                }
                Leadership::Preparing | Leadership::Unknown => {}
            }
            if let Ok(Err(_)) = tokio::time::timeout(POLL_INTERVAL, leadership.changed()).await {
                return Err(ApiError::Stopping);
            }
        }
    }

    /// Serves a consumer that is connected to `node_id`, under the leadership of `term` here.
    pub(super) async fn consume_led(
        &self,
        term: u64,
        (wanted, open): (ValidConsumer, v1::ConsumeOpen),
        requests: Requests,
        node_id: u64,
        deadline: Instant,
    ) -> Result<ConsumeStream, ApiError> {
        let name = wanted.group.clone().unwrap_or_default();
        let mut changes_query = open.change_query;
        let mut passed = None;
        let (group, floor, incarnation) = loop {
            let asked = name.clone();
            let found = self.reads.read(
                &wanted.boundary,
                ReadLevel::Linearizable,
                deadline,
                move |snapshot, boundary| {
                    let found = consumer_groups::find(snapshot, boundary.hash(), &asked)?;
                    Ok(found.map(|(group, floor)| (group, floor, boundary.incarnation)))
                },
            );
            if let Some(found) = found.await?.0 {
                let differs = |create: &&GroupDefinition| !create.has_query_of(&found.0.definition);
                let Some(create) =
                    wanted.create.as_ref().filter(differs).filter(|_| take(&mut changes_query))
                else {
                    break found;
                };
                let (.., counted) = self
                    .replace_query(&wanted.boundary, &name, create.query.clone(), false, deadline)
                    .await?;
                passed = text::groups::passed(&wanted.boundary, &name, counted.events, counted.is_exact);
                continue;
            }
            let definition = wanted.create.clone().ok_or_else(|| unknown(&name))?;
            if open.must_exist {
                return Err(unknown(&format!(
                    "{name}, which a worker creates only with the permission MANAGE,"
                )));
            }
            let create = ValidGroup { boundary: wanted.boundary.clone(), definition, after: wanted.after };
            match self.ensure_group(&create, false, deadline).await {
                // Another caller has just created the group with another definition, which stands.
                Ok(_) | Err(ApiError::GroupExists { .. }) => {}
                Err(error) => return Err(error),
            }
        };
        let hash = group.life.boundary;
        let differences =
            wanted.create.as_ref().map(|create| differences(&wanted.boundary, &group.definition, create));
        let differences = differences.unwrap_or_default();
        let difference = v1::Warning::joined(&differences);
        let passed = passed.map(|message| v1::Warning::new(v1::WarningCode::EventsPassed, message));
        let renames = self.warn_of_renames(&wanted.boundary, &group, deadline).await;
        let coded_warnings = Vec::from_iter(passed.into_iter().chain(differences).chain(renames));
        let opening = Opening {
            term,
            group,
            incarnation,
            floor,
            consumer_name: wanted.name,
            difference,
            node_id,
            credit: wanted.credit,
            worker_id: open.worker_id,
        };
        // Before it gets events: they would wait for that.
        let described =
            self.describe_group(&wanted.boundary, &name, ReadLevel::Linearizable, deadline).await?;
        let session = self.groups.consume(opening, requests).await?;
        let node_id = self.raft.identity().node_id;
        let (raft, boundary) = (self.raft.clone(), wanted.boundary);
        let consuming = session.into_stream(v1::ConsumeStarted {
            node_id,
            group: Some(described),
            difference: Some(v1::Warning::joined(&coded_warnings)),
            coded_warnings,
        });
        let explained = consuming.map_err(move |error| match error {
            ApiError::NotFound { .. } if is_gone(&*raft.database(), hash, incarnation) => {
                ApiError::BoundaryDeleted { boundary: boundary.clone() }
            }
            error => error,
        });
        // A leader that is cut off hears itself, and an idle group proposes nothing that could fail.
        Ok(self.subscriptions.until_cut_off(explained.boxed()))
    }
}

/// What a consumer must know if it expects other events or another order than its group has; otherwise nothing.
fn differences(boundary: &str, group: &GroupDefinition, wanted: &GroupDefinition) -> Vec<v1::Warning> {
    let query = |definition: &GroupDefinition| {
        let text = definition.query.as_ref().map(|query| query_text(&query_to_message(query)));
        format!("{:.QUERY_CHARACTERS_MAX$}", text.as_deref().unwrap_or("*"))
    };
    let order = |definition: &GroupDefinition| match &definition.ordering {
        Ordering::Unordered => "in any order".to_owned(),
        Ordering::ByKey(field) => format!("ordered by {field:.QUERY_CHARACTERS_MAX$}"),
    };
    let subject = format!("the group {} of {boundary}", group.name);
    let of_query = (!group.has_query_of(wanted)).then(|| {
        format!(
            "{subject} delivers `{}`, but the consumer expects `{}`: change the query with `tidemark group change --query`, \
             or with the worker's option change_query",
            query(group),
            query(wanted)
        )
    });
    let of_order = (group.ordering != wanted.ordering).then(|| {
        let (has, wants) = (order(group), order(wanted));
        format!("{subject} delivers events {has}, but the consumer expects them {wants}: for that, create another group")
    });
    let of_query = of_query.map(|message| v1::Warning::new(v1::WarningCode::QueryDiffers, message));
    let of_order = of_order.map(|message| v1::Warning::new(v1::WarningCode::OrderDiffers, message));
    of_query.into_iter().chain(of_order).collect()
}

/// Whether this incarnation of a boundary is over.
fn is_gone(db: &dyn Db, boundary: BoundaryHash, incarnation: EventId) -> bool {
    let lives =
        |boundary: &Boundary| boundary.state == BoundaryState::Active && boundary.incarnation == incarnation;
    // A failed read does not prove that the boundary is gone.
    read::boundary(db, boundary).is_ok_and(|known| !known.as_ref().is_some_and(lives))
}

/// The first message of a consumer, which opens it.
pub(in crate::api) async fn first(
    requests: &mut Requests,
    deadline: Instant,
) -> Result<v1::ConsumeOpen, ApiError> {
    let missing = || ApiError::invalid("open", "must be the first message");
    let first = tokio::time::timeout_at(deadline, requests.next()).await;
    match first.map_err(|_| ApiError::DeadlineExceeded)?.ok_or_else(missing)??.item {
        Some(v1::consume_request::Item::Open(open)) => Ok(open),
        Some(v1::consume_request::Item::Credit(_) | v1::consume_request::Item::Settle(_)) | None => {
            Err(missing())
        }
    }
}
