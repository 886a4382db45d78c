//! A node in the process of a test, and given/when/then for commands. Everything here panics on failure.

use std::fmt::{Debug, Display};

use tidemark_client::{Client, Decision, EventToSave, Options, SaveRequest, v1};
use tidemark_server::{
    config::{Config, Engine},
    node::Node,
};

use crate::{Command, CommandError, DomainEvent};

const BOUNDARY: &str = "test";

/// An empty boundary on a node of its own, which ends with the test's runtime.
pub struct Fixture {
    /// A client of the node.
    pub client: Client,
    /// The name of the boundary.
    pub boundary: &'static str,
    _node: Node,
}

impl Fixture {
    /// Starts the node in memory, without a socket.
    pub async fn start() -> Self {
        let mut config = Config { engine: Engine::Memory, ..Config::embedded("unused") };
        // Allocating a segment is most of the start. This one still holds the largest entry.
        config.raft.segment_bytes = config.limits.max_entry_bytes + (1 << 20);
        let node = Node::start(config).await.expect("the node starts");
        node.recovered().await;
        let client = Client::connect(Options::in_process(node.dialer())).await.expect("the node responds");
        let definition = v1::BoundaryDefinition { name: BOUNDARY.to_owned(), ..Default::default() };
        client.create_boundary(definition).await.expect("the boundary is created");
        Self { client, boundary: BOUNDARY, _node: node }
    }

    /// Declares the types of `E` and makes the boundary strict, so that a misspelt condition fails the test.
    #[cfg(feature = "schemas")]
    pub async fn strict<E: DomainEvent + schemars::JsonSchema>(&self, attributes: &[&str]) {
        crate::schemas::declare::<E>(&self.client, self.boundary, attributes)
            .await
            .expect("the types are declared");
        self.client
            .set_schema_mode(self.boundary, v1::SchemaMode::Strict)
            .await
            .expect("the boundary becomes strict");
    }

    /// Saves the history of a scenario.
    pub async fn given(&self, events: impl IntoIterator<Item = impl DomainEvent>) {
        let events = Vec::from_iter(events.into_iter().map(|event| event.encode().expect("a valid event")));
        for chunk in events.chunks(100) {
            self.client
                .save(SaveRequest::new(self.boundary).events(chunk.to_vec()))
                .await
                .expect("the history is saved");
        }
    }

    /// Executes a command, after it has asserted that each cached model gives the state of a plain fold.
    pub async fn when<'a, R: Debug + 'a>(&self, command: Command<'a, R>) -> Outcome<R> {
        for cached in command.0.facts.iter().filter_map(|(_, cached)| cached.as_ref()) {
            if let Some(how) = cached.difference(&self.client, self.boundary).await {
                panic!(
                    "{how}: give it a key for the arguments of its fold, and let the fold depend on nothing else"
                );
            }
        }
        let mut saved = Vec::new();
        let record = |decided: Result<Vec<EventToSave>, R>| {
            saved = decided?;
            Ok(Decision::events(saved.clone()))
        };
        match command.0.run(&self.client, self.boundary, None, |options| options, record).await {
            Ok(_) => Outcome(Ok(saved)),
            Err(CommandError::Refused(refusal)) => Outcome(Err(refusal)),
            Err(error) => panic!("the command failed: {error:?}"),
        }
    }
}

/// The events that a command has saved, or its refusal.
#[derive(Debug)]
#[must_use = "a scenario checks nothing without `then_saves` or `then_refuses`"]
pub struct Outcome<R>(pub Result<Vec<EventToSave>, R>);

impl<R: Debug> Outcome<R> {
    /// Asserts that exactly these events were saved. Their ids and metadata are ignored.
    #[track_caller]
    pub fn then_saves(self, expected: impl IntoIterator<Item = EventToSave>) {
        let compared = |event: EventToSave| v1::EventToSave {
            event_id: String::new(),
            metadata: "".into(),
            ..event.into()
        };
        let saved = self.0.expect("the command must not refuse");
        assert_eq!(
            Vec::from_iter(saved.into_iter().map(compared)),
            Vec::from_iter(expected.into_iter().map(compared)),
            "saved (left) and expected events differ"
        );
    }

    /// Asserts that the command refused with a message that contains `part`.
    #[track_caller]
    pub fn then_refuses(self, part: &str)
    where
        R: Display,
    {
        let message = self.0.expect_err("the command must refuse").to_string();
        assert!(message.contains(part), "the refusal {message:?} lacks {part:?}");
    }
}
