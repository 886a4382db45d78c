//! Plays the steps of one scenario with one driver, in a boundary of its own.

use std::{collections::BTreeMap, time::Duration};

use serde_json::{Value, json};
use tokio::{
    sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    time::{Instant, sleep, timeout},
};

use super::{
    Problem,
    admin::Admin,
    checks,
    driver::Driver,
    say,
    scenario::Step,
    values::{Names, expect, items, shown},
};

/// How long a step may take unless it says `within_ms`. Shorter than a client's `request_timeout` and a group's `ack_timeout_ms`, so
/// that no step passes by waiting for them.
const STEP_TIMEOUT: Duration = Duration::from_secs(25);

/// The pause before a step asks again.
const POLL: Duration = Duration::from_millis(20);

/// The fields of a step that no driver gets.
const OWN_FIELDS: [&str; 8] =
    ["as", "later", "timed", "times", "until", "within_ms", "expect", "expect_error"];

/// A command that a step has sent.
struct Sent {
    command: Value,
    /// Its `ok` or its `error`, after a step has awaited it.
    answer: Value,
    /// The events that it has received or given to handlers.
    events: Vec<Value>,
}

pub(super) struct Player<'s> {
    driver: &'s Driver,
    admin: &'s Admin,
    scenario: &'s str,
    boundary: String,
    names: Names,
    /// By id.
    sent: BTreeMap<u64, Sent>,
    /// The ids of the commands that each name stands for.
    commands: BTreeMap<String, Vec<u64>>,
    inbox: (UnboundedSender<Value>, UnboundedReceiver<Value>),
    /// Lines that no step has asked for yet.
    unread: Vec<Value>,
    problem: Option<Problem>,
    /// When the latest fault struck.
    pub(super) struck_at: Instant,
}

impl<'s> Player<'s> {
    pub(super) fn new(driver: &'s Driver, admin: &'s Admin, scenario: &'s str) -> Self {
        let (boundary, mut names) = (format!("{scenario}_{}", driver.language), Names::default());
        names.set("boundary", boundary.clone().into());
        names.set("addresses", admin.proxies.values().cloned().collect());
        admin.names.iter().for_each(|(name, value)| names.set(name, value.clone()));
        let (sent, commands, unread) = Default::default();
        Self {
            driver,
            admin,
            scenario,
            boundary,
            names,
            sent,
            commands,
            inbox: unbounded_channel(),
            unread,
            problem: None,
            struck_at: Instant::now(),
        }
    }

    /// Does nothing after a step has failed.
    pub(super) async fn play(&mut self, steps: &[Step]) {
        for Step { number, json } in steps {
            if self.problem.is_some() {
                return;
            }
            let limit = json["within_ms"].as_u64().map_or(STEP_TIMEOUT, Duration::from_millis);
            let played = timeout(limit, self.step(json, Instant::now() + limit * 9 / 10)).await;
            let problem = played.unwrap_or_else(|_| Err(format!("took longer than {limit:?}"))).err();
            self.problem = problem.map(|problem| format!("step {number}, {}: {problem}", shown(json)));
            if let Some(what) = json["timed"].as_str() {
                let seconds = self.struck_at.elapsed().as_secs_f64();
                say(&format!("{seconds:>12.2} s  after the fault: {what} in {}", self.driver.language));
            }
        }
    }

    /// Closes its clients, and gives the first problem.
    pub(super) async fn finish(mut self) -> Option<Problem> {
        let is_client = |sent: &Sent| sent.command["do"] == "connect" && sent.answer["kind"].is_null();
        let clients = Vec::from_iter(self.sent.iter().filter(|(_, sent)| is_client(sent)).map(|(id, _)| *id));
        let first = self.problem.take();
        self.play(&Vec::from_iter(
            clients.iter().map(|id| Step { number: 0, json: json!({"do": "close", "client": id}) }),
        ))
        .await;
        first
            .or(self.problem)
            .map(|problem| format!("{} in {}, {problem}", self.driver.language, self.scenario))
    }

    /// A step with `until` is repeated up to `last_attempt`.
    async fn step(&mut self, step: &Value, last_attempt: Instant) -> Result<(), Problem> {
        loop {
            match self.attempt(step).await {
                Err(_) if step["until"] == true && Instant::now() < last_attempt => sleep(POLL).await,
                played => return played,
            }
        }
    }

    async fn attempt(&mut self, written: &Value) -> Result<(), Problem> {
        if written["do"].is_string() {
            return self.send(written).await;
        }
        let mut step = self.names.fill(written)?;
        let value = if let Some(name) = step["await"].as_str() {
            return self.await_all(&self.ids(&json!(name))?, &step, name).await;
        } else if step["admin"].is_string() {
            self.add_boundary(&mut step);
            self.admin.run(&step).await?
        } else if !step["call"].is_null() {
            self.take_call(&step["call"]).await?
        } else if step["receive"].is_string() {
            self.receive(&step).await?
        } else {
            return self.act(step).await;
        };
        step.get("expect").map_or(Ok(()), |wanted| expect(wanted, &value))?;
        step["as"].as_str().inspect(|name| self.names.set(name, value));
        Ok(())
    }

    /// The steps that have no value.
    async fn act(&mut self, mut step: Value) -> Result<(), Problem> {
        if let Some(call) = step["reply"].as_str() {
            step["reply"] = self.names.get(call)?["call"].clone();
            self.driver.send(&step).await
        } else if !step["handle"].is_null() {
            for _ in 0..step["count"].as_u64().unwrap_or(1) {
                let call = self.take_call(&step["handle"]).await?;
                if step["one_state"] == true {
                    checks::one_state(&call["seen"])?;
                }
                self.driver.send(&json!({"reply": call["call"], "events": []})).await?;
            }
            Ok(())
        } else if let Some(call) = step["cancelled"].as_str() {
            let call = self.names.get(call)?["call"].clone();
            self.take(|line| line["cancelled"] == call).await;
            Ok(())
        } else if let Some(time_ms) = step["quiet_ms"].as_u64() {
            self.stay_quiet(Duration::from_millis(time_ms)).await
        } else if step["check"].is_string() {
            self.check(&step).await
        } else if step["fault"].is_string() {
            self.wait_until_written(&step["when_written"]).await
        } else {
            Err("there is no such step".to_owned())
        }
    }

    fn add_boundary(&self, step: &mut Value) {
        if step["boundary"].is_null() {
            step["boundary"] = self.boundary.clone().into();
        }
    }

    async fn send(&mut self, written: &Value) -> Result<(), Problem> {
        let (name, mut ids, mut step) = (written["as"].as_str().unwrap_or_default(), Vec::new(), Value::Null);
        for index in 0..written["times"].as_u64().unwrap_or(1) {
            self.names.set("i", index.into());
            step = self.names.fill(written)?;
            let mut command = step.clone();
            command.as_object_mut().into_iter().for_each(|fields| {
                fields.retain(|name, value| !OWN_FIELDS.contains(&&**name) && !value.is_null())
            });
            if command["of"].is_null() && command["do"] != "connect" {
                if command["client"].is_null() {
                    command["client"] = self.names.get("client.id")?.clone();
                }
                if command["do"] != "node" && command["do"] != "close" {
                    self.add_boundary(&mut command);
                }
            }
            let id = self.driver.command(command.clone(), &self.inbox.0).await?;
            self.sent.insert(id, Sent { command, answer: Value::Null, events: Vec::new() });
            ids.push(id);
            self.names.set(name, json!({"id": id, "ids": ids}));
        }
        self.commands.insert(name.to_owned(), ids.clone());
        if step["later"] == true { Ok(()) } else { self.await_all(&ids, &step, name).await }
    }

    /// Waits for the answers, and gives the last one `name`.
    async fn await_all(&mut self, ids: &[u64], step: &Value, name: &str) -> Result<(), Problem> {
        for id in ids {
            let mut line = self.take(|line| line["id"] == *id).await;
            let (kind, wanted) =
                step.get("expect_error").map_or(("ok", step.get("expect")), |wanted| ("error", Some(wanted)));
            if !line[kind].is_object() {
                return Err(format!("the answer is {}", shown(&line)));
            }
            let mut answer = line[kind].take();
            wanted.map_or(Ok(()), |wanted| expect(wanted, &answer))?;
            // What `next` has got counts for its subscription.
            let owner = self.sent[id].command["of"].as_u64().unwrap_or(*id);
            self.sent.entry(owner).and_modify(|owner| owner.events.extend(events_in(&answer).cloned()));
            (answer["id"], answer["ids"]) = ((*id).into(), ids.into());
            self.names.set(name, answer.clone());
            self.sent.entry(*id).and_modify(|sent| sent.answer = answer);
        }
        Ok(())
    }

    /// The ids of the commands that a name or a list of names stands for.
    fn ids(&self, names: &Value) -> Result<Vec<u64>, Problem> {
        let names = if names.is_array() { items(names) } else { std::slice::from_ref(names) };
        let ids = |name: &Value| {
            name.as_str()
                .and_then(|name| self.commands.get(name))
                .cloned()
                .ok_or(format!("no command is called {name}"))
        };
        Ok(names.iter().map(ids).collect::<Result<Vec<_>, _>>()?.concat())
    }

    async fn take(&mut self, is_wanted: impl Fn(&Value) -> bool) -> Value {
        if let Some(index) = self.unread.iter().position(&is_wanted) {
            return self.unread.remove(index);
        }
        loop {
            match self.inbox.1.recv().await.expect("this player has a sender") {
                line if is_wanted(&line) => return line,
                line => self.unread.push(line),
            }
        }
    }

    /// The next call of a user's function by one of these commands.
    async fn take_call(&mut self, names: &Value) -> Result<Value, Problem> {
        let ids = self.ids(names)?;
        let is_one = |id: &Value| id.as_u64().is_some_and(|id| ids.contains(&id));
        // Of several commands, some may have succeeded already.
        let is_fatal = |line: &Value| is_one(&line["id"]) && (ids.len() == 1 || line["ok"].is_null());
        let call = self.take(|line| is_one(&line["of"]) || is_fatal(line)).await;
        let of = call["of"].as_u64().ok_or_else(|| format!("the command has ended with {}", shown(&call)))?;
        self.sent.entry(of).and_modify(|sent| sent.events.extend(call.get("event").cloned()));
        Ok(call)
    }

    /// Takes a number of events from a subscription, whatever comes between them.
    async fn receive(&mut self, step: &Value) -> Result<Value, Problem> {
        let (of, mut events) = (self.ids(&step["receive"])?.pop(), Vec::new());
        while let missing @ 1.. = (step["count"].as_u64().unwrap_or(1) as usize).saturating_sub(events.len())
        {
            self.send(
                &json!({"do": "next", "of": of, "count": missing, "timeout_ms": 1_000, "as": "received"}),
            )
            .await?;
            events.extend(events_in(self.names.get("received")?).cloned());
        }
        Ok(json!({ "events": events }))
    }

    /// Fails if a function of the user is called that no step has asked for.
    async fn stay_quiet(&mut self, time: Duration) -> Result<(), Problem> {
        match timeout(time, self.take(|line| line["call"].is_u64())).await {
            Ok(call) => Err(format!("the driver has called {}", shown(&call))),
            Err(_) => Ok(()),
        }
    }

    async fn wait_until_written(&self, names: &Value) -> Result<(), Problem> {
        let ids = if names.is_null() { return Ok(()) } else { self.ids(names)? };
        loop {
            let stored = self.admin.events(&self.boundary).await?;
            if ids
                .iter()
                .flat_map(|id| items(&self.sent[id].command["events"]))
                .all(|event| checks::copies(&stored, event) > 0)
            {
                return Ok(());
            }
            sleep(POLL).await;
        }
    }

    async fn check(&mut self, step: &Value) -> Result<(), Problem> {
        let ids = self.ids(&step["of"])?;
        if step["check"] == "settled_once" {
            let groups = json!({"admin": "groups", "boundary": self.boundary});
            while expect(
                &json!({"groups": [{"backlog": 0, "in_flight": 0}]}),
                &self.admin.run(&groups).await?,
            )
            .is_err()
            {
                self.stay_quiet(POLL).await?;
            }
            self.stay_quiet(POLL).await?;
        }
        let (stored, sent) = (self.admin.events(&self.boundary).await?, ids.iter().map(|id| &self.sent[id]));
        match step["check"].as_str() {
            Some("written_once") => {
                checks::written_once(&stored, &Vec::from_iter(sent.map(|sent| (&sent.command, &sent.answer))))
            }
            Some("received_once") => {
                checks::received_once(&stored, sent.flat_map(|sent| sent.events.clone()).collect())
            }
            Some("settled_once") => {
                checks::handled_once(&stored, sent.flat_map(|sent| sent.events.clone()).collect())
            }
            _ => Err("there is no such check".to_owned()),
        }
    }
}

/// The events in the answer of `read` or of `next`.
fn events_in(answer: &Value) -> impl Iterator<Item = &Value> {
    items(&answer["events"]).iter().chain(items(&answer["items"]).iter().filter_map(|item| item.get("event")))
}
