//! Runs each command with the client's public functions.

use std::{sync::Arc, time::Duration};

use serde::Deserialize;
use serde_json::{Value, json};
use tidemark_client::{
    Client, Context, DecideError, Decision, Error, Facts, NOTHING, NotDone, Received, SaveError, SaveRequest,
    v1::{self, read_consistency::Level},
};
use tokio::{
    runtime::Handle,
    task::block_in_place,
    time::{Instant, sleep, timeout_at},
};
use tokio_util::sync::CancellationToken;

use crate::{
    Answer, Connection, Driver, Fault, Subscribed,
    request::{self, Command, Consistency, With},
    shown, warnings,
};

fn closed() -> Value {
    shown::failure("closed", &"the client or the subscription is closed")
}

async fn while_open(open: &CancellationToken, call: impl Future<Output = Answer>) -> Answer {
    open.run_until_cancelled(call).await.unwrap_or_else(|| Err(closed()))
}

impl Driver {
    pub(crate) async fn run(
        self: &Arc<Self>,
        id: u64,
        command: Command,
        stopped: CancellationToken,
    ) -> Answer {
        match command {
            Command::Connect { addresses, options } => {
                let client =
                    options.with(addresses).map_err(shown::error)?.connect().await.map_err(shown::error)?;
                self.connections.lock().insert(id, Connection { client, closed: CancellationToken::new() });
            }
            Command::Close { client } => {
                self.connections.lock().remove(&client).inspect(|connection| connection.closed.cancel());
                self.subscriptions.lock().retain(|_, one| !one.closed.is_cancelled());
            }
            Command::Stop { of } => {
                self.subscriptions.lock().remove(&of).inspect(|one| one.closed.cancel());
                self.stops.lock().get(&of).inspect(|stop| stop.cancel());
            }
            Command::Cancel { of } => {
                self.cancellations.lock().get(&of).inspect(|command| command.cancel());
            }
            Command::Subscribe(With { client, boundary, call }) => {
                self.subscribe(id, &self.connection(client)?, boundary, call)
            }
            Command::Node { client } => {
                let client = self.connection(client)?.client;
                let identity = client.cluster_identity().map(|identity| identity.to_string());
                return Ok(json!({"address": client.current_address(), "cluster_identity": identity}));
            }
            Command::Retry { of } => {
                let unknown = self.unknown.lock().get(&of).cloned().ok_or_else(closed)?;
                return unknown.retry().await.map(shown::written).map_err(|error| shown::error(error.into()));
            }
            Command::Next { of, count, timeout_ms } => {
                return self.next(of, count, Duration::from_millis(timeout_ms)).await;
            }
            Command::Warnings { containing } => return Ok(json!({"count": warnings::count(&containing)})),
            Command::Commit { of } => return self.commit(of).await,
            Command::Save(with) => {
                return self.on(with, |client, boundary, call| self.save(id, client, boundary, call)).await;
            }
            Command::Read(with) => return self.on(with, read).await,
            Command::Decide(with) => {
                return self.on(with, |client, boundary, call| self.decide(id, client, boundary, call)).await;
            }
            Command::Work(with) => {
                return self
                    .on(with, |client, boundary, call| self.work((id, stopped), client, boundary, call))
                    .await;
            }
        }
        Ok(json!({}))
    }

    fn connection(&self, id: u64) -> Result<Connection, Value> {
        self.connections.lock().get(&id).cloned().ok_or_else(closed)
    }

    fn subscription(&self, id: u64) -> Result<Subscribed, Value> {
        self.subscriptions.lock().get(&id).cloned().ok_or_else(closed)
    }

    async fn on<T, F: Future<Output = Answer>>(
        &self,
        with: With<T>,
        call: impl FnOnce(Client, String, T) -> F,
    ) -> Answer {
        let Connection { client, closed } = self.connection(with.client)?;
        while_open(&closed, call(client, with.boundary, with.call)).await
    }

    /// Keeps a save whose outcome is unknown for `retry`.
    fn keep_unknown<E: From<Error>>(&self, id: u64, error: SaveError<E>) -> E {
        if let SaveError::Unknown(unknown) = &error {
            self.unknown.lock().insert(id, (**unknown).clone());
        }
        error.into_error()
    }

    async fn save(&self, id: u64, client: Client, boundary: String, call: request::Save) -> Answer {
        let mut save = SaveRequest::new(boundary).events(call.events.into_iter().map(|event| event.0));
        for request::Observation { query, position, after } in call.observe {
            save = match after {
                Some(after) => save.observe_after(query.0, after.0),
                None => save.observe(query.0, position.map_or(NOTHING, |position| position.0)),
            };
        }
        if let Some(request::Tracking { source, position }) = call.tracking {
            save = save
                .tracking(source, position.parse().map_err(|error| shown::failure("unsupported", &error))?);
        }
        save = call.timeout_ms.map(Duration::from_millis).into_iter().fold(save, SaveRequest::timeout);
        let result = client.try_save(save.clone().idempotency_key(call.key.unwrap_or_default())).await;
        let written = match (self.fault, result.map_err(|error| self.keep_unknown(id, error))) {
            // What a repeat with a new key leaves behind, hidden by a right answer.
            (Some(Fault::NewKey), Ok(written)) if written.already_applied => {
                client.save(save).await.map(|_| written)
            }
            (Some(Fault::UnknownIsUnavailable), Err(Error::OutcomeUnknown { .. })) => {
                Err(Error::Unavailable { last: None })
            }
            (_, result) => result,
        };
        written.map(shown::written).map_err(shown::error)
    }

    async fn decide(&self, id: u64, client: Client, boundary: String, call: request::Decide) -> Answer {
        let facts = |request::Facts { query, latest }| {
            if latest { Facts::latest(query.0) } else { Facts::all(query.0) }
        };
        let mut facts = call.facts.into_iter().map(facts);
        let first = facts.next().ok_or_else(|| shown::failure("unsupported", &"a decision needs facts"))?;
        let mut decide = facts
            .fold(client.decide(boundary, first).optimistic(call.optimistic), tidemark_client::Decide::and);
        decide = call.attempts_max.into_iter().fold(decide, tidemark_client::Decide::attempts_max);
        decide = call.events_max.into_iter().fold(decide, tidemark_client::Decide::events_max);
        decide = call.key.into_iter().fold(decide, tidemark_client::Decide::idempotency_key);
        decide = call.fingerprint.into_iter().fold(decide, tidemark_client::Decide::fingerprint);
        let ask = |context: &Context| {
            if let Some(events) = &call.events {
                return Ok(Decision::events(events.iter().map(|event| event.0.clone())));
            }
            let events = Value::from_iter(context.events().map(shown::event));
            let seen =
                context.found().iter().map(|found| Value::from_iter(found.events().iter().map(shown::event)));
            let question =
                json!({"attempt": context.attempt(), "seen": Value::from_iter(seen), "events": events});
            let reply = block_in_place(|| Handle::current().block_on(self.call(id, question)));
            if let Some(refusal) = reply["refuse"].as_str() {
                return Err(refusal.to_owned());
            }
            let events =
                Vec::<request::Event>::deserialize(&reply["events"]).map_err(|error| error.to_string())?;
            Ok(Decision::events(events.into_iter().map(|event| event.0)))
        };
        match decide.try_run(ask).await.map_err(|error| self.keep_unknown(id, error)) {
            Ok(decided) => {
                let mut answer = decided.written.map_or_else(|| json!({}), shown::written);
                answer["attempts"] = decided.attempts.into();
                Ok(answer)
            }
            Err(DecideError::Client(error)) => Err(shown::error(error)),
            Err(DecideError::Refused(why)) => Err(shown::failure("refused", &why)),
            Err(error @ DecideError::TooManyEvents { .. }) => Err(shown::failure("too_many_events", &error)),
            Err(error @ DecideError::Contended { attempts, .. }) => {
                Err(json!({"kind": "contended", "message": error.to_string(), "attempts": attempts}))
            }
            Err(error) => Err(shown::failure("unknown", &error)),
        }
    }

    fn subscribe(&self, id: u64, connection: &Connection, boundary: String, call: request::Subscribe) {
        let subscription = connection.client.subscribe(v1::CatchUpSubscribeToEventsRequest {
            boundary,
            query: call.query.map(|query| query.0),
            after_position: call.after.map(|after| after.0),
            subscriber_name: call.name,
            resume: call.resume,
            ..Default::default()
        });
        let subscribed = Subscribed {
            subscription: Arc::new(subscription.into()),
            closed: connection.closed.child_token(),
        };
        self.subscriptions.lock().insert(id, subscribed);
    }

    async fn next(&self, of: u64, count: usize, timeout: Duration) -> Answer {
        let (Subscribed { subscription, closed }, deadline) =
            (self.subscription(of)?, Instant::now() + timeout);
        while_open(&closed, async {
            let (mut subscription, mut items) = (subscription.lock().await, Vec::new());
            while items.len() < count
                && let Ok(received) = timeout_at(deadline, subscription.next()).await
            {
                match received.map_err(shown::error)? {
                    Received::Event(event) => items.push(json!({"event": shown::event(&event)})),
                    Received::CaughtUp { position, .. } => {
                        items.push(json!({"caught_up": shown::position(Some(position))}))
                    }
                    _ => {}
                }
            }
            match self.fault.filter(|_| items.len() > 2) {
                Some(Fault::RepeatsEvent) => items.insert(1, items[1].clone()),
                Some(Fault::OmitsEvent) => drop(items.remove(1)),
                _ => {}
            }
            Ok(json!({ "items": items }))
        })
        .await
    }

    async fn commit(&self, of: u64) -> Answer {
        let Subscribed { subscription, .. } = self.subscription(of)?;
        let subscription = subscription.lock().await;
        subscription.commit().await.map_err(shown::error)?;
        Ok(json!({"position": shown::position(subscription.position())}))
    }

    async fn work(
        self: &Arc<Self>,
        (id, stopped): (u64, CancellationToken),
        client: Client,
        boundary: String,
        call: request::Work,
    ) -> Answer {
        let mut worker = client.worker(boundary, call.group).stop_when(stopped.cancelled_owned());
        worker = call.concurrency.into_iter().fold(worker, tidemark_client::Worker::concurrency);
        worker =
            call.grace_ms.map(Duration::from_millis).into_iter().fold(worker, tidemark_client::Worker::grace);
        if let Some(group) = call.create {
            let after = group.after.map(|after| after.0);
            worker = worker.or_create(group.into(), after);
        }
        if call.change_query {
            worker = worker.change_query();
        }
        let driver = Arc::clone(self);
        let handler = move |work: tidemark_client::Work| {
            let driver = Arc::clone(&driver);
            async move {
                verdict(
                    &driver
                        .call(id, json!({"attempt": work.attempt, "event": shown::event(&work.event)}))
                        .await,
                )
            }
        };
        let tidemark_client::Summary { acked, failed, parked, given_back, unconfirmed } =
            worker.run(handler).await.map_err(shown::error)?;
        Ok(
            json!({"acked": acked, "failed": failed, "parked": parked, "given_back": given_back, "unconfirmed": unconfirmed}),
        )
    }
}

async fn read(client: Client, boundary: String, call: request::Read) -> Answer {
    let level = call.consistency.map(|consistency| match consistency {
        Consistency::Linearizable => Level::Linearizable(v1::Linearizable {}),
        Consistency::Local => Level::Local(v1::Local {}),
        Consistency::AtLeast(position) => Level::AtLeast(position.0),
    });
    let mut reader = client.read_events(v1::ReadEventsRequest {
        boundary,
        query: call.query.map(|query| query.0),
        from_position: call.from.map(|from| from.0),
        count: call.count,
        direction: if call.descending { v1::Direction::Descending } else { v1::Direction::Ascending }.into(),
        consistency: Some(v1::ReadConsistency { level }),
    });
    let mut events = Vec::new();
    while let Some(event) = reader.next().await.map_err(shown::error)? {
        events.push(shown::event(&event));
        if events.len() == 1 && call.pause_ms > 0 {
            sleep(Duration::from_millis(call.pause_ms)).await;
        }
    }
    let node_id = reader.read_state().map(|view| view.node_id.to_string());
    Ok(
        json!({"events": events, "context_position": shown::position(reader.context_position()), "node_id": node_id}),
    )
}

fn verdict(reply: &Value) -> Result<(), NotDone> {
    match (reply["park"].as_str(), reply["fail"].as_str(), reply["retry_after_ms"].as_u64()) {
        (Some(reason), ..) => Err(NotDone::park(reason)),
        (None, Some(reason), Some(delay_ms)) => {
            Err(NotDone::retry_after(Duration::from_millis(delay_ms), reason))
        }
        (None, Some(reason), None) => Err(NotDone::retry(reason)),
        (None, None, _) => Ok(()),
    }
}
