//! A raw consumer stream, for requests that the client library never sends.

use std::collections::VecDeque;

use futures::{StreamExt, TryStreamExt, channel::mpsc, stream::BoxStream};
use tidemark_client::{ApiError, v1};
use tidemark_proto::v1::{consume_request, consume_response, groups_client::GroupsClient, settle_request};
use tokio::time::timeout;

use super::Error;
use crate::processes::servers::PATIENCE;

pub(super) const ACK: settle_request::Verdict = settle_request::Verdict::Ack(v1::Ack {});

/// One stream to one node. What it does not read stays there.
pub(super) struct Raw {
    requests: mpsc::UnboundedSender<v1::ConsumeRequest>,
    responses: BoxStream<'static, Result<v1::ConsumeResponse, ApiError>>,
    last_request: u64,
    /// What came while something else was waited for.
    deliveries: VecDeque<v1::Delivery>,
}

impl Raw {
    pub(super) async fn open(address: &str, open: v1::ConsumeOpen) -> Result<Self, Error> {
        let connected = GroupsClient::connect(format!("http://{address}")).await;
        let mut client = connected
            .map_err(|error| Error::Late { what: format!("a connection: {error}"), patience: PATIENCE })?;
        let (requests, queued) = mpsc::unbounded();
        let raw = |responses| Self { requests, responses, last_request: 0, deliveries: VecDeque::new() };
        let first = v1::ConsumeRequest { item: Some(consume_request::Item::Open(open)) };
        let queued = futures::stream::iter([first]).chain(queued);
        let responses = client.consume(queued).await.map_err(|status| refused(status.into()))?;
        Ok(raw(responses.into_inner().map_err(ApiError::from).boxed()))
    }

    pub(super) fn add_credit(&self, events: u32) {
        self.say(consume_request::Item::Credit(events));
    }

    /// The next event.
    pub(super) async fn delivery(&mut self) -> Result<v1::Delivery, Error> {
        loop {
            if let Some(delivery) = self.deliveries.pop_front() {
                return Ok(delivery);
            }
            if let consume_response::Item::Deliveries(batch) = self.next().await? {
                self.deliveries.extend(batch.deliveries);
            }
        }
    }

    /// Settles what is claimed to be deliveries; one answer for each.
    pub(super) async fn settle(
        &mut self,
        deliveries: &[v1::Delivery],
        verdict: settle_request::Verdict,
    ) -> Result<Vec<v1::SettleResult>, Error> {
        let tags = deliveries.iter().map(|delivery| v1::DeliveryTag {
            delivery_tag: delivery.delivery_tag.clone(),
            attempt: delivery.attempt,
        });
        self.last_request += 1;
        self.say(consume_request::Item::Settle(v1::SettleRequest {
            request_id: self.last_request,
            deliveries: tags.collect(),
            verdict: Some(verdict),
        }));
        loop {
            match self.next().await? {
                consume_response::Item::Deliveries(batch) => self.deliveries.extend(batch.deliveries),
                consume_response::Item::Settled(settled) if settled.request_id == self.last_request => {
                    return Ok(settled.results().collect());
                }
                _ => {}
            }
        }
    }

    fn say(&self, item: consume_request::Item) {
        // If the stream has ended, the next answer says why.
        let _ = self.requests.unbounded_send(v1::ConsumeRequest { item: Some(item) });
    }

    async fn next(&mut self) -> Result<consume_response::Item, Error> {
        let late = || Error::Late { what: "an answer to a consumer".to_owned(), patience: PATIENCE };
        let next = timeout(PATIENCE, self.responses.next()).await.map_err(|_| late())?;
        next.transpose().map_err(refused)?.and_then(|response| response.item).ok_or_else(late)
    }
}

fn refused(error: ApiError) -> Error {
    Error::Client(tidemark_client::Error::Api(error))
}
