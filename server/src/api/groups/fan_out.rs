//! Fan-out: one consumer alone gets every event, through a subscription of this node. Nothing is kept of it.

use std::{collections::VecDeque, sync::Arc};

use futures::{StreamExt, stream::BoxStream};
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::read;
use tidemark_storage::Position;
use tokio::time::Instant;

use crate::{
    api::{Api, validate::ValidConsumer},
    consumer_groups::{ConsumeStream, HEARTBEAT, Requests},
    convert::position_to_message,
    reads::ReadLevel,
    subscriptions::SubscriptionStream,
};

type Item = v1::consume_response::Item;

struct FanOut {
    subscription: SubscriptionStream,
    requests: BoxStream<'static, Result<v1::ConsumeRequest, ApiError>>,
    /// One batch of the subscription at most.
    events: VecDeque<v1::Event>,
    credit: u64,
    sent_at: Instant,
}

impl Api {
    /// Sends every event that is still to come, or all after a position.
    pub(super) async fn fan_out(
        self: &Arc<Self>,
        wanted: ValidConsumer,
        requests: Requests,
        deadline: Instant,
    ) -> Result<ConsumeStream, ApiError> {
        let after = match wanted.after {
            Some(after) => after,
            None => {
                let frontier = self.reads.read(
                    &wanted.boundary,
                    ReadLevel::Linearizable,
                    deadline,
                    |snapshot, boundary| {
                        let clock_bucket = boundary.clock_bucket(read::clock_ms(snapshot)?);
                        Ok(Position::new(clock_bucket, read::last_event_id(snapshot)?))
                    },
                );
                frontier.await?.0
            }
        };
        let request = v1::CatchUpSubscribeToEventsRequest {
            boundary: wanted.boundary,
            after_position: Some(position_to_message(after)),
            ..Default::default()
        };
        let subscription = self.subscribe(&request, deadline).await?;
        let events = VecDeque::new();
        let credit = wanted.credit.into();
        let fan_out = FanOut { subscription, requests, events, credit, sent_at: Instant::now() };
        let started = v1::ConsumeStarted {
            node_id: self.raft.identity().node_id,
            group: None,
            difference: Some(String::new()),
            coded_warnings: Vec::new(),
        };
        let first = v1::ConsumeResponse { item: Some(Item::Started(started)) };
        let rest = futures::stream::unfold(Some(fan_out), |fan_out| async {
            let mut fan_out = fan_out?;
            match fan_out.next().await {
                Ok(Some(item)) => Some((Ok(v1::ConsumeResponse { item: Some(item) }), Some(fan_out))),
                Ok(None) => None,
                Err(error) => Some((Err(error), None)),
            }
        });
        Ok(futures::stream::once(std::future::ready(Ok(first))).chain(rest).boxed())
    }
}

impl FanOut {
    async fn next(&mut self) -> Result<Option<Item>, ApiError> {
        let item = loop {
            if self.credit > 0 && !self.events.is_empty() {
                break self.deliveries();
            }
            let reads = self.events.is_empty();
            tokio::select! {
                request = self.requests.next() => match request.transpose()?.map(|request| request.item) {
                    None => return Ok(None),
                    Some(Some(v1::consume_request::Item::Credit(more))) => self.credit += u64::from(more),
                    Some(Some(v1::consume_request::Item::Settle(settle))) => break nothing_to_settle(&settle),
                    Some(Some(v1::consume_request::Item::Open(_))) => {
                        return Err(ApiError::invalid("open", "is allowed only in the first message"));
                    }
                    Some(None) => return Err(ApiError::invalid("item", "is missing")),
                },
                message = self.subscription.next(), if reads => match message {
                    Some(message) => self.take(message?)?,
                    None => return Ok(None),
                },
                () = tokio::time::sleep_until(self.sent_at + HEARTBEAT) => {
                    break Item::Heartbeat(v1::ConsumeHeartbeat {});
                }
            }
        };
        self.sent_at = Instant::now();
        Ok(Some(item))
    }

    fn take(&mut self, message: v1::CatchUpSubscribeToEventsResponse) -> Result<(), ApiError> {
        use v1::catch_up_subscribe_to_events_response::Item as Told;
        match message.item {
            Some(Told::Events(batch)) => self.events.extend(batch.into_events()?),
            Some(Told::Started(_) | Told::CaughtUp(_) | Told::Heartbeat(_)) | None => {}
        }
        Ok(())
    }

    fn deliveries(&mut self) -> Item {
        let count = usize::try_from(self.credit).unwrap_or(usize::MAX).min(self.events.len());
        self.credit -= count as u64;
        let delivery = |event| v1::Delivery { event: Some(event), attempt: 1, ..Default::default() };
        Item::Deliveries(v1::Deliveries { deliveries: self.events.drain(..count).map(delivery).collect() })
    }
}

/// Deliveries of a fan-out have no tags.
fn nothing_to_settle(request: &v1::SettleRequest) -> Item {
    let results = vec![v1::SettleResult::UnknownTag.into(); request.deliveries.len()];
    Item::Settled(v1::SettleResponse { request_id: request.request_id, results })
}
