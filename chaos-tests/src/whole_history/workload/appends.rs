//! What the releases append. A customer registers once, an order is paid once, and a seat is booked once.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use serde_json::json;
use tidemark_proto::{
    ApiError,
    v1::{self, SchemaMode, attribute::Value, event_to_save::Delivery},
};

use super::{
    Done, Shop, TIME_MAX_MS,
    calls::{id_of, query},
    definitions::BY_CUSTOMER,
    names::any_of,
};
use crate::{
    whole_history::{
        Feature, Site,
        planted::{Customer, Place, address},
        record::{Command, Event, Kind, Release, Slip, Step},
    },
    workloads::optimistic::View,
};

const UNIQUE: [Kind; 4] = [Kind::Registered, Kind::Payment, Kind::Payment, Kind::Booked];

/// The orders and seats of a customer.
const ITEMS: u32 = 3;

fn none(text: String) -> v1::Observation {
    v1::Observation::at(query(text), v1::Position { commit_position: -1, prepare_position: -1 })
}

fn item_name(event: &Event) -> String {
    format!("i-{}-{}", event.customer, event.item)
}

fn start_time(event: &Event, fraction: &str) -> String {
    format!("{}-03-02T10:{:02}:{:02}{fraction}Z", 2031 + event.customer, event.item / 60, event.item % 60)
}

impl<S: Site> Shop<'_, S> {
    pub(super) async fn append_any(&self) -> Done {
        let (customer, release) = (self.one_of(&self.customers), self.one_of(&self.setup.releases));
        let mut kinds = Vec::from_iter(self.chance(0.6).then(|| self.one_of(&UNIQUE)));
        kinds.extend(self.draws(Feature::FireIf, 0.5).then_some(Kind::Overdue));
        kinds.extend((0..self.within(u32::from(kinds.is_empty())..3)).map(|_| Kind::Reminder));
        let events = kinds.into_iter().map(|kind| self.event(kind, customer, self.within(0..ITEMS), release));
        self.append(events.collect()).await
    }

    /// Instances of any releases make the same decision at once.
    pub(super) async fn race(&self) -> Done {
        let (kind, customer, item) =
            (self.one_of(&UNIQUE), self.one_of(&self.customers), self.within(0..ITEMS));
        let event = |_| self.event(kind, customer, item, self.one_of(&self.setup.releases));
        try_join_all((0..2).map(event).map(|event| self.append(vec![event]))).await.map(drop)
    }

    /// A careless program makes the same decision twice in a strict boundary.
    pub(super) async fn slip(&self) -> Done {
        let (kind, slip) = self.one_of(&[
            (Kind::Payment, Slip::NameOfOtherCondition),
            (Kind::Payment, Slip::NamesOfTwoTypes),
            (Kind::Booked, Slip::MisspeltAttribute),
            (Kind::Booked, Slip::ShortTime),
            (Kind::Booked, Slip::MistypedNewField),
            (Kind::Booked, Slip::NullTime),
        ]);
        let (customer, item) = (self.one_of(&self.customers), self.next_number());
        for _ in (0..2).filter(|_| self.setup.mode == SchemaMode::Strict) {
            let event = self.event(kind, customer, item, self.one_of(&self.setup.releases));
            self.append(vec![Event { slip: Some(slip), ..event }]).await?;
        }
        Ok(())
    }

    /// The oldest release begins a decision. A node that lags may still have erased addresses, so the response is not searched.
    pub(super) async fn read_optimistically(&self) -> Done<Option<(Release, View)>> {
        let release = self.setup.releases[0];
        let own = self.names.customer.equals(release, &format!("c-{}", self.one_of(&self.customers)));
        let query = query(match self.within(0..3) {
            0 => format!("{} and {own}", self.of_type(Kind::Registered, release)),
            1 => self.of_type(Kind::Payment, release),
            _ => self.of_type(Kind::Reminder, release),
        });
        let page = self.insist(&self.admin, View::request(self.boundary(), &query, true)).await?;
        Ok(page.ok().and_then(|page| Some((release, View::new(query, page)?))))
    }

    /// Ends that decision, in whichever boundary and cluster the shop is by now.
    pub(super) async fn decide_on(&self, release: Release, view: &View) -> Done {
        if !self.setup.releases.contains(&release) {
            return Ok(());
        }
        let later = self.administer(View::request(self.boundary(), &view.query, false)).await?;
        let event = self.event(Kind::Reminder, self.one_of(&self.customers), 0, release);
        let mut request = v1::SaveEventsRequest {
            boundary: self.boundary(),
            events: vec![self.encode(&event)],
            idempotency_key: event.id.to_string(),
            ..Default::default()
        };
        view.bind(&mut request);
        match self.ask(&self.admin, request).await? {
            Ok(_) => {
                self.acknowledge(event, true);
                self.record.note(Step::Decided { lost: view.lost_in(&later) });
            }
            Err(ApiError::ContextConflict { .. }) => {}
            Err(ApiError::InvalidRequest { why, .. })
                if release == Release::Old && why.contains("renamed") => {}
            Err(ApiError::HistoryLost { .. }) => {}
            Err(error) => return Err(format!("the optimistic append of {event:?} is refused: {error}")),
        }
        Ok(())
    }

    pub(super) async fn change_schedule(&self) -> Done {
        let (clock_ms, scheduled) = (self.list().await?.clock_ms, self.scheduled().await?);
        let Some(event) = scheduled.get(self.within(0..3) as usize) else { return Ok(()) };
        let (boundary, position) = (self.boundary(), event.position);
        let handle = event.condition.as_ref().map_or(0, |condition| condition.handle);
        let (command, refusal) = if self.chance(0.5) {
            let request = v1::CancelScheduledRequest { boundary, position, handle };
            (Command::Cancel(id_of(event)), self.ask(&self.admin, request).await?.err())
        } else {
            let deliver_at_ms = clock_ms + i64::from(self.within(0..TIME_MAX_MS));
            let request = v1::RescheduleScheduledRequest { boundary, position, deliver_at_ms, handle };
            (Command::Reschedule(id_of(event)), self.ask(&self.admin, request).await?.err())
        };
        match refusal {
            // An attempt whose response was lost may have succeeded.
            None | Some(ApiError::NotFound { .. } | ApiError::EventHappened { .. }) => {
                self.commanded(command, 0).await
            }
            Some(error) => Err(format!("{command:?} is refused: {error}")),
        }
    }

    fn event(&self, kind: Kind, customer: Customer, item: u32, release: Release) -> Event {
        let is_delayed = kind == Kind::Overdue || kind == Kind::Reminder && self.draws(Feature::Delays, 0.7);
        Event {
            id: self.next_number(),
            kind,
            customer,
            item: if kind == Kind::Registered { 0 } else { item },
            release,
            stored_type: self.names.of(kind).stored(release),
            customer_field: self.names.customer.stored(release),
            is_unique: self.has(Feature::Conditions) && UNIQUE.contains(&kind),
            is_strict: self.setup.mode == SchemaMode::Strict,
            slip: None,
            delay_ms: is_delayed.then(|| self.within(1..TIME_MAX_MS)),
            ttl_ms: self.draws(Feature::Expiry, 0.25).then(|| self.within(1..TIME_MAX_MS)),
            touched_by: BTreeSet::new(),
        }
    }

    /// Only the first event may be unique.
    async fn append(&self, events: Vec<Event>) -> Done {
        let (first, item) = (events[0].clone(), |event: &Event| (event.customer, event.item));
        if first.release == Release::New {
            self.written_anew.borrow_mut().insert(item(&first));
        }
        let request = v1::SaveEventsRequest {
            boundary: self.boundary(),
            events: events.iter().map(|event| self.encode(event)).collect(),
            consistency: self.conditions(&first).into_iter().map(none).collect(),
            idempotency_key: first.id.to_string(),
            ..Default::default()
        };
        let result = self.ask(&self.admin, request).await?;
        let is_outdated = first.is_strict
            && first.release == Release::Old
            && events.iter().any(|event| self.written_anew.borrow().contains(&item(event)));
        match result {
            Ok(_) => events.into_iter().for_each(|event| self.acknowledge(event, first.is_unique)),
            Err(ApiError::ContextConflict { .. }) if first.is_unique => {}
            Err(ApiError::InvalidRequest { why, .. })
                if first.slip.is_some() || is_outdated && why.contains("renamed") => {}
            Err(error) => return Err(format!("the append of {events:?} is refused: {error}")),
        }
        Ok(())
    }

    fn acknowledge(&self, event: Event, had_condition: bool) {
        let features = [
            (Feature::Conditions, had_condition),
            (Feature::Indexes, self.setup.indexes.contains(BY_CUSTOMER)),
            (Feature::HeldEvents, self.has(Feature::HeldEvents) && self.setup.indexes.contains(BY_CUSTOMER)),
            (Feature::Schemas, self.setup.mode != SchemaMode::Off),
            (Feature::Renames, self.newest_release() != Release::Old),
            (Feature::Delays, event.delay_ms.is_some()),
            (Feature::FireIf, event.kind == Kind::Overdue),
            (Feature::Expiry, event.ttl_ms.is_some()),
        ];
        let touched_by = features.into_iter().filter_map(|(feature, has)| has.then_some(feature)).collect();
        self.record.note(Step::Appended(Event { touched_by, ..event }));
    }

    fn of_type(&self, kind: Kind, release: Release) -> String {
        any_of(&self.names.of(kind).known(release), |name| format!("@type={name}"))
    }

    fn with_address(&self, event: &Event) -> String {
        self.names.address.equals(event.release, &address(event.customer, Place::Address))
    }

    fn payments(&self, event: &Event) -> String {
        let order = self.names.order.equals(event.release, &item_name(event));
        let payments = format!("{} and {order}", self.of_type(Kind::Payment, event.release));
        if self.chance(0.3) { format!("{payments} and {}", self.with_address(event)) } else { payments }
    }

    /// The queries that nothing may match.
    fn conditions(&self, event: &Event) -> Vec<String> {
        let (item, own) = (item_name(event), self.of_type(event.kind, event.release));
        let by_time = format!("{own} and starts={:?}", start_time(event, ".000000000"));
        match (event.slip, event.kind) {
            _ if !event.is_unique => Vec::new(),
            (Some(Slip::NameOfOtherCondition), _) => {
                vec![format!("@type=Overdue and invoice={item}"), format!("{own} and invoice={item}")]
            }
            (Some(Slip::NamesOfTwoTypes), _) => {
                vec![format!("invoice={item} and {}={item}", self.names.order.stored(event.release))]
            }
            (Some(Slip::MistypedNewField), _) => vec![format!("{own} and desk={item}")],
            (Some(Slip::ShortTime | Slip::NullTime), _) => vec![by_time],
            (None, Kind::Booked) if self.chance(0.5) => vec![by_time],
            (_, Kind::Booked) => vec![format!("seat={item}")],
            (_, Kind::Payment) => vec![self.payments(event)],
            _ => vec![format!("{own} and {}", self.with_address(event))],
        }
    }

    fn encode(&self, event: &Event) -> v1::EventToSave {
        let Event { customer, release, slip, .. } = *event;
        let mut encoded = v1::EventToSave {
            event_id: event.id.to_string(),
            event_type: event.stored_type.to_owned(),
            delivery: event.delay_ms.map(|delay_ms| Delivery::DelayMs(delay_ms.into())),
            ttl_ms: event.ttl_ms.map(u64::from),
            ..Default::default()
        };
        let mut data = json!({
            event.customer_field: format!("c-{customer}"),
            self.names.address.stored(release): address(customer, Place::Address),
        });
        match event.kind {
            Kind::Payment => data[self.names.order.stored(release)] = item_name(event).into(),
            Kind::Overdue => {
                data["invoice"] = item_name(event).into();
                encoded.fire_if.push(none(self.payments(event)));
            }
            Kind::Booked => {
                let key = if slip == Some(Slip::MisspeltAttribute) { "seats" } else { "seat" };
                encoded
                    .attributes
                    .push(v1::Attribute { key: key.to_owned(), value: Some(Value::Text(item_name(event))) });
                data["starts"] =
                    start_time(event, if slip == Some(Slip::ShortTime) { "" } else { ".000000000" }).into();
                if slip == Some(Slip::MistypedNewField) {
                    data["desk"] = event.item.into();
                } else if slip == Some(Slip::NullTime) {
                    data["starts"] = serde_json::Value::Null;
                }
            }
            Kind::Registered | Kind::Reminder => {}
        }
        match self.within(0..30) {
            0..2 => data["note"] = address(self.one_of(&self.customers), Place::Note).into(),
            2..5 => encoded.metadata = json!({"by": address(customer, Place::Metadata)}).to_string().into(),
            // No schema has this field, so it keeps the boundary from becoming strict.
            5 if !event.is_strict => data["shares"] = json!({address(customer, Place::Key): 3}),
            _ => {}
        }
        v1::EventToSave { data: data.to_string().into(), ..encoded }
    }
}
