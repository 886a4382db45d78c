//! The Rust client of Tidemark.
//!
//! Give a [`Client`] the address of any member; it discovers the others and the leader, and keeps working if that
//! member dies. It retries whenever that is safe: every save carries an idempotency key, so a retry never writes twice.
//! If it cannot learn the outcome of a save before the deadline, it returns [`Error::OutcomeUnknown`]: the save may
//! have been written. [`Client::try_save`] and [`Decide::try_run`] return an error that can retry such a save.
//!
//! ```no_run
//! use tidemark_client::{Client, DecideError, Decision, EventToSave, Options, event_type, tag, v1};
//!
//! # async fn book() -> Result<(), Box<dyn std::error::Error>> {
//! let client = Client::connect(Options::new(["10.0.0.1:7400"])).await?;
//! client.create_boundary(v1::BoundaryDefinition { name: "flights".into(), ..Default::default() }).await?;
//!
//! // Read the facts, decide, and save only if they still hold; when they do not, decide again.
//! let seat = event_type("SeatBooked").and(tag("flight").eq("TM1")).and(tag("seat").eq("4A"));
//! let booking = client
//!     .decide("flights", seat)
//!     .run(|context| {
//!         if !context.is_empty() {
//!             return Err("the seat is taken");
//!         }
//!         let booked = EventToSave::new("SeatBooked", r#"{"flight":"TM1","seat":"4A","by":"Ada"}"#);
//!         Ok(Decision::event(booked))
//!     })
//!     .await;
//! match booking {
//!     Ok(decided) => println!("booked after {} attempts: {:?}", decided.attempts, decided.written),
//!     Err(DecideError::Refused(why)) => println!("not booked: {why}"),
//!     Err(error) => return Err(error.into()),
//! }
//!
//! // Read everything, over one stream that goes on at another node when it breaks.
//! let all = v1::ReadEventsRequest { boundary: "flights".into(), ..Default::default() };
//! let mut events = client.read_events(all);
//! while let Some(event) = events.next().await? {
//!     println!("{} {:?}", event.event_type, event.position);
//! }
//! # Ok(())
//! # }
//! ```
//!
//! To run the steps of a decision yourself, observe what you read and check the error:
//!
//! ```no_run
//! use tidemark_client::{Client, Error, EventToSave, NOTHING, SaveRequest, tag};
//!
//! # async fn book(client: Client) -> Result<(), Error> {
//! let booked = EventToSave::new("SeatBooked", r#"{"flight":"TM1","seat":"4A","by":"Ada"}"#);
//! let seat = tag("flight").eq("TM1").and(tag("seat").eq("4A"));
//! match client.save(SaveRequest::new("flights").event(booked).observe(seat, NOTHING)).await {
//!     Ok(written) => println!("booked at {:?}", written.log_position),
//!     Err(error) if error.is_conflict() => println!("another client was faster"),
//!     Err(Error::OutcomeUnknown { idempotency_key }) => {
//!         println!("repeat the request with the key {idempotency_key} to find out")
//!     }
//!     Err(error) => return Err(error),
//! }
//! # Ok(())
//! # }
//! ```
//!
//! The consumers of a group share the events of a boundary. A [`Worker`] runs a handler for each event, several at a
//! time; if the handler fails, the event is redelivered later:
//!
//! ```no_run
//! use tidemark_client::{Client, Error, v1};
//!
//! # async fn send_invoice(order: &v1::Event) -> Result<(), std::io::Error> { Ok(()) }
//! # async fn bill(client: Client) -> Result<(), Error> {
//! let summary = client
//!     .worker("orders", "billing")
//!     .or_create(v1::GroupDefinition::default(), None)
//!     .concurrency(16)
//!     .stop_when(async { _ = tokio::signal::ctrl_c().await })
//!     .run(|order| async move {
//!         send_invoice(&order.event).await?;
//!         Ok(())
//!     })
//!     .await?;
//! println!("{} invoices sent, {} failures", summary.acked, summary.failed);
//! # Ok(())
//! # }
//! ```

#[cfg(test)]
mod attempts_table;
mod builder;
mod calls;
mod channel;
mod client;
mod connection;
mod consume_stream;
mod consumer;
mod context;
mod credentials;
mod decide;
mod delivery;
mod error;
mod facts;
mod inbox;
mod index_advice;
#[doc(hidden)]
pub mod json;
mod limits;
mod multiplexed;
mod node;
mod options;
mod pages;
mod pin;
mod pool;
mod query;
mod read_stream;
mod reader;
mod retry;
mod reused_key;
mod save;
mod spans;
mod subscription;
mod tls;
mod topology;
mod turns;
mod types;
mod worker;

pub use builder::ClientBuilder;
pub use client::Client;
pub use consumer::Consumer;
pub use context::{Context, Found};
pub use credentials::Credentials;
pub use decide::{Decide, DecideError, Decided, Decision};
pub use delivery::{Delivery, SettleError, Settled};
pub use error::Error;
pub use facts::Facts;
#[doc(hidden)]
pub use facts::{
    history::{Fold, History, Mark},
    states::States,
};
pub use options::{Discovery, Options, Tls};
pub use query::{
    Criterion, Key, Ordered, Query, Value, any_of, criterion, event_type, every_event, field, tag, write_id,
};
pub use reader::Reader;
pub use save::{RequestContext, SaveError, UnknownOutcome};
pub use spans::process_span;
pub use subscription::{Received, Subscription};
pub use tidemark_proto::{
    ApiError, ClusterIdentity, Dialer, LeaderHint, LimitKind, Retry, TraceContext, UnknownCause,
    query_text::QueryTextError, v1,
};
pub use types::{EventToSave, NOTHING, SaveRequest};
pub use worker::{NotDone, Summary, Work, Worker};
