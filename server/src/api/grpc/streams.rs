//! Opens the streams of reads, subscriptions, consumers and backups. Each ends when its caller loses the right to it.

use std::{future::ready, sync::Arc};

use futures::{
    FutureExt, StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use tidemark_proto::{
    ApiError, INCARNATION_KEY,
    record::Right,
    v1::{self, consume_request::Item},
};
use tokio::sync::oneshot;
use tonic::{Response, Status, Streaming};

use super::services::Answers;
use crate::{
    access::{Admitted, Guarded},
    api::{Api, groups},
};

impl Admitted<'_, Api, v1::ReadEventsRequest> {
    pub(super) fn events(self) -> Result<Answers<v1::ReadEventsResponse>, ApiError> {
        let events = self.api.read_events(&self.request, self.deadline)?;
        Ok(answers(self.pass.guard(self.request.need().into_owned(), events, ())))
    }
}

impl Admitted<'_, Api, v1::CatchUpSubscribeToEventsRequest> {
    pub(super) async fn subscription(
        self,
        meant: Option<u64>,
        previous_epoch: u64,
    ) -> Result<Response<Answers<v1::CatchUpSubscribeToEventsResponse>>, ApiError> {
        let place = self.pass.subscriber_place()?;
        let (messages, subscription_id, incarnation) =
            self.api.subscribe_within(meant, previous_epoch, &self.request, self.deadline).await?;
        let (boundary, name) = (self.request.boundary.clone(), self.request.subscriber_name.clone());
        let listed = self.connection.map(|own| {
            own.list(v1::ConnectedReader { boundary, name, subscription_id, ..Default::default() })
        });
        let mut response = Response::new(answers(self.pass.guard(
            self.request.need().into_owned(),
            messages,
            (place, listed),
        )));
        response.metadata_mut().insert(INCARNATION_KEY, incarnation.get().into());
        Ok(response)
    }
}

impl Admitted<'_, Api, v1::TakeBackupRequest> {
    pub(super) async fn backup(self) -> Result<Answers<v1::TakeBackupResponse>, ApiError> {
        let backup = Arc::clone(self.api).take_backup(&self.request, self.deadline);
        let backup = self.pass.attend(self.request.need(), backup).await?;
        Ok(answers(self.pass.guard(self.request.need().into_owned(), backup, ())))
    }
}

impl Admitted<'_, Api, Streaming<v1::ConsumeRequest>> {
    /// The first message says which group it is, and so what the caller needs.
    pub(super) fn deliveries(self) -> Answers<v1::ConsumeResponse> {
        let (api, Self { request, pass, deadline, connection, .. }) = (Arc::clone(self.api), self);
        let opened = async move {
            let mut requests = request.map_err(ApiError::from).boxed();
            let mut open = groups::first(&mut requests, deadline).await?;
            let need = open.need().into_owned();
            pass.check(&need, deadline).await?;
            if pass.restricted().is_some_and(|caller| !caller.may(Right::Manage, &open.boundary, None)) {
                open.must_exist = true;
            }
            let place = pass.subscriber_place()?;
            let (boundary, name, group) =
                (open.boundary.clone(), open.consumer_name.clone(), open.group.clone());
            let listed = connection
                .map(|own| own.list(v1::ConnectedReader { boundary, name, group, ..Default::default() }));
            // A consumer that reads no answers could still settle.
            let (refuse, refusal) = oneshot::channel();
            let requests = requests.take_until(pass.clone().lost(need.clone()).map(|lost| refuse.send(lost)));
            let requests =
                stream::once(ready(Ok(v1::ConsumeRequest { item: Some(Item::Open(open)) }))).chain(requests);
            // The end of its requests may end the answers before the guard wakes up, and must not look like success.
            let end = stream::iter([(refusal, pass.clone(), need.clone())]);
            let end = end.filter_map(|(mut refusal, pass, need)| {
                ready(refusal.try_recv().ok().inspect(|_| pass.record_refusal(&need)).map(Err))
            });
            Ok::<_, ApiError>(pass.guard(
                need,
                api.consume(requests.boxed(), deadline).chain(end),
                (place, listed),
            ))
        };
        answers(stream::once(opened).try_flatten().boxed())
    }
}

fn answers<T: 'static>(items: BoxStream<'static, Result<T, ApiError>>) -> Answers<T> {
    items.map_err(Status::from).boxed()
}
