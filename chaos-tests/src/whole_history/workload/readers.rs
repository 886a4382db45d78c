//! Consumer groups, their changes, and a subscriber with a checkpoint.

use std::collections::BTreeMap;

use prost::Message;
use tidemark_proto::{
    ApiError,
    v1::{
        self, consume_request, consume_response::Item, delete_position_request::Owner,
        settle_request::Verdict,
    },
};
use tokio::time::{sleep, timeout};

use super::{
    Done, Shop,
    calls::{PAGE, PAUSE, id_of, position, query},
    names::{KINDS, any_of},
};
use crate::{
    whole_history::{
        Site,
        planted::{self, Place},
        record::{Command, Filter, Handling, Position, Reader, SUBSCRIBER, Step},
    },
    workloads::{ATTEMPT, Nodes},
};

const GROUPS: [Reader; 2] = ["mailer", "billing"];
const START: Option<v1::Position> = Some(v1::Position { commit_position: 0, prepare_position: 0 });

/// A group that needs more consumers to be drained is stuck.
const DRAINS_MAX: u32 = 50;

fn query_of(filter: &Filter) -> Option<v1::Query> {
    let mut text = any_of(&filter.types, |name| format!("@type={name}"));
    if !filter.customer_fields.is_empty() {
        text = format!("{text} and {}", any_of(&filter.customer_fields, |name| format!("{name} exists")));
    }
    (!filter.types.is_empty()).then(|| query(text))
}

/// An error message that quotes the event's address, if it still has one.
fn complaint(event: &v1::Event, place: Place) -> String {
    let own = planted::find(&event.data).into_iter().find(|(_, found)| *found == Place::Address);
    format!("cannot reach {}", own.map(|(customer, _)| planted::address(customer, place)).unwrap_or_default())
}

impl<S: Site> Shop<'_, S> {
    pub(super) async fn use_group(&mut self) -> Done {
        let reader = self.one_of(&GROUPS);
        if self.setup.groups.contains(reader) {
            return self.consume(reader, self.within(1..6), 0.3).await;
        }
        let (filter, after_position) = (self.filter(), START.filter(|_| self.chance(0.7)));
        let key = self.one_of(&[self.names.customer, self.names.address]).stored(self.newest_release());
        let definition = v1::GroupDefinition {
            name: reader.to_owned(),
            query: query_of(&filter),
            // Only a consumer's verdict parks an event.
            max_attempts: 100,
            shortest_backoff_ms: 10,
            longest_backoff_ms: 10,
            ack_timeout_ms: 2_000,
            ordered_by: if self.chance(0.3) { key.to_owned() } else { String::new() },
            ..Default::default()
        };
        let request = |confirm| v1::CreateGroupRequest {
            boundary: self.boundary(),
            definition: Some(definition.clone()),
            after_position,
            confirm,
        };
        self.list().await?;
        let announced = self.confirm(&self.manager, request).await?;
        let floor = if after_position.is_some() { (0, 0) } else { self.floor(reader).await? };
        self.setup.groups.insert(reader);
        self.commanded(Command::CreateReader { reader, filter, floor }, announced).await
    }

    pub(super) async fn change_group(&mut self) -> Done {
        if self.setup.groups.is_empty() {
            return self.append_any().await;
        }
        let reader = *self.one_of(&Vec::from_iter(&self.setup.groups));
        let (boundary, name) = (|| self.setup.boundary.clone(), || reader.to_owned());
        self.list().await?;
        let (command, announced) = match self.within(0..10) {
            0..3 => {
                let filter = self.filter();
                let request = |confirm| v1::ChangeGroupQueryRequest {
                    boundary: boundary(),
                    name: name(),
                    query: query_of(&filter),
                    confirm,
                };
                let announced = self.confirm(&self.manager, request).await?;
                (Command::ChangeQuery { reader, filter, floor: self.floor(reader).await? }, announced)
            }
            3..6 => {
                self.setup.groups.remove(reader);
                let request =
                    |confirm| v1::DeleteGroupRequest { boundary: boundary(), name: name(), confirm };
                (Command::DeleteReader(reader), self.confirm(&self.manager, request).await?)
            }
            6 => {
                let request =
                    v1::SkipBacklogRequest { boundary: boundary(), name: name(), ..Default::default() };
                let v1::SkipBacklogResponse { until_position, skipped, is_exact, .. } =
                    self.manage(request.clone()).await?;
                self.manage(v1::SkipBacklogRequest { until_position, confirm: true, ..request }).await?;
                let announced =
                    if is_exact || self.manager.may_read { skipped } else { super::calls::ANY_NUMBER };
                (Command::Skip(reader, position(until_position.unwrap_or_default())), announced)
            }
            7 => {
                let request = v1::RewindGroupRequest {
                    boundary: boundary(),
                    name: name(),
                    after_position: START,
                    since: None,
                };
                match self.ask(&self.manager, request).await? {
                    Err(ApiError::InvalidRequest { why, .. }) if why.contains("would forget") => {
                        return Ok(());
                    }
                    other => other.map_err(|error| format!("a rewind is refused: {error}"))?,
                };
                (Command::Rewind(reader), 0)
            }
            8 => {
                self.administer(v1::ReplayParkedRequest {
                    boundary: boundary(),
                    group: name(),
                    ..Default::default()
                })
                .await?;
                (Command::ReplayParked(reader), 0)
            }
            _ => {
                let request = |confirm| v1::PurgeParkedRequest {
                    boundary: boundary(),
                    group: name(),
                    confirm,
                    ..Default::default()
                };
                (Command::PurgeParked(reader), self.confirm(&self.admin, request).await?)
            }
        };
        self.commanded(command, announced).await
    }

    /// The subscriber starts, handles some events and fails, or is deleted.
    pub(super) async fn project(&mut self) -> Done {
        self.list().await?;
        if !std::mem::replace(&mut self.setup.has_subscriber, true) {
            self.commit(START, None).await?;
            let command =
                Command::CreateReader { reader: SUBSCRIBER, filter: Filter::default(), floor: (0, 0) };
            self.commanded(command, 0).await?;
        } else if self.chance(0.7) {
            return self.delete_subscriber().await;
        }
        self.handle(self.within(0..6)).await
    }

    /// Lets every reader handle all that it still needs, except the parked events.
    pub(super) async fn drain(&mut self) -> Done {
        // The subscriber gets every event, and would hide the losses of the groups in most histories.
        if self.setup.has_subscriber && self.chance(0.7) {
            self.delete_subscriber().await?;
        } else if self.setup.has_subscriber {
            self.handle(PAGE).await?;
        }
        for reader in &self.setup.groups {
            for round in 0.. {
                let group = self.group(reader).await?;
                if group.backlog + group.retrying + group.in_flight == 0 {
                    break;
                } else if round == DRAINS_MAX {
                    return Err(format!("a group does not drain: {group:?}"));
                }
                self.consume(reader, PAGE, 0.0).await?;
                sleep(PAUSE).await;
            }
        }
        Ok(())
    }

    async fn delete_subscriber(&mut self) -> Done {
        self.setup.has_subscriber = false;
        let owner = || Some(Owner::SubscriberName(SUBSCRIBER.to_owned()));
        let request =
            |confirm| v1::DeletePositionRequest { boundary: self.boundary(), owner: owner(), confirm };
        self.commanded(Command::DeleteReader(SUBSCRIBER), self.confirm(&self.manager, request).await?).await
    }

    /// The subscriber handles the oldest events, and fails at the next one.
    async fn handle(&self, count: u32) -> Done {
        let (events, mut checkpoint) = (self.read().await?.events, START);
        for event in events.iter().take(count as usize) {
            self.record.note(Step::Delivered {
                reader: SUBSCRIBER,
                id: id_of(event),
                handling: Handling::Done,
            });
            checkpoint = event.position;
        }
        let failure = events.get(count as usize).map(|event| v1::SubscriberFailure {
            message: complaint(event, Place::SubscriberFailure),
            position: event.position,
            failed_at: None,
        });
        self.commit(checkpoint, failure).await
    }

    async fn commit(&self, position: Option<v1::Position>, failure: Option<v1::SubscriberFailure>) -> Done {
        let (boundary, subscriber_name) = (self.boundary(), SUBSCRIBER.to_owned());
        let request =
            v1::CommitPositionRequest { boundary, subscriber_name, position, failure, ..Default::default() };
        self.administer(request).await.map(drop)
    }

    fn filter(&self) -> Filter {
        let (kinds, release) =
            (Vec::from_iter(KINDS.into_iter().filter(|_| self.chance(0.4))), self.newest_release());
        let has_field = !kinds.is_empty() && self.chance(0.3);
        Filter {
            types: kinds.iter().flat_map(|kind| self.names.of(*kind).known(release)).collect(),
            customer_fields: if has_field { self.names.customer.known(release) } else { Vec::new() },
            kinds,
        }
    }

    async fn group(&self, name: Reader) -> Done<v1::Group> {
        let request =
            v1::GetGroupRequest { boundary: self.boundary(), name: name.to_owned(), consistency: None };
        Ok(self.manage(request).await?.group.unwrap_or_default())
    }

    async fn floor(&self, name: Reader) -> Done<Position> {
        Ok(position(self.group(name).await?.floor.unwrap_or_default()))
    }

    /// Takes up to `credit` events, and parks or rejects the share `failing` of them.
    async fn consume(&self, reader: Reader, credit: u32, failing: f64) -> Done {
        let open = v1::ConsumeOpen {
            boundary: self.boundary(),
            group: reader.to_owned(),
            credit,
            ..Default::default()
        };
        let Some(mut connection) = self.site.nodes().consume(self.any_node(), open) else { return Ok(()) };
        let mut unconfirmed = BTreeMap::new();
        while let Ok(Some(Ok(response))) =
            timeout(if unconfirmed.is_empty() { PAUSE } else { ATTEMPT }, connection.responses.recv()).await
        {
            self.search("Consume", &self.admin, &response.encode_to_vec());
            match response.item {
                Some(Item::Deliveries(batch)) => {
                    for v1::Delivery { event, delivery_tag, attempt, .. } in batch.deliveries {
                        let (event, request_id) = (event.unwrap_or_default(), self.next_number().into());
                        let (handling, verdict) = self.verdict(&event, failing);
                        unconfirmed.insert(request_id, (id_of(&event), handling));
                        let deliveries = vec![v1::DeliveryTag { delivery_tag, attempt }];
                        let settle = v1::SettleRequest { request_id, deliveries, verdict: Some(verdict) };
                        connection.say(consume_request::Item::Settle(settle));
                    }
                }
                Some(Item::Settled(settled)) => {
                    let Some((id, handling)) = unconfirmed.remove(&settled.request_id) else { continue };
                    let is_done = settled
                        .results()
                        .all(|result| matches!(result, v1::SettleResult::Done | v1::SettleResult::Parked));
                    let handling = if is_done { handling } else { Handling::Done };
                    self.record.note(Step::Delivered { reader, id, handling });
                }
                Some(Item::Started(_) | Item::Heartbeat(_)) | None => {}
            }
        }
        for (id, _) in unconfirmed.into_values() {
            self.record.note(Step::Delivered { reader, id, handling: Handling::Done });
        }
        Ok(())
    }

    fn verdict(&self, event: &v1::Event, failing: f64) -> (Handling, Verdict) {
        let reason = complaint(event, Place::ParkingReason);
        match (self.chance(failing), self.chance(0.7)) {
            (false, _) => (Handling::Done, Verdict::Ack(v1::Ack {})),
            (true, true) => (Handling::Parked, Verdict::Park(v1::Park { reason })),
            (true, false) => {
                let keeps_attempt = event.position.is_some_and(|at| at.prepare_position % 2 == 0);
                let handling = if keeps_attempt { Handling::Deferred } else { Handling::Retried };
                (handling, Verdict::Nack(v1::Nack { reason, keeps_attempt, ..Default::default() }))
            }
        }
    }
}
