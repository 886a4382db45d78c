//! NATS JetStream: one stream with three replicas. Plain appends share a subject; for a decision an account is a subject.

use std::{
    error::Error as _,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail};
use async_nats::jetstream::{
    self, Context, ErrorCode,
    context::PublishError,
    message::PublishMessage,
    stream::{self, LastRawMessageErrorKind, Stream},
};

use crate::{Event, Store};

const SUBJECT: &str = "bench";
const START_PATIENCE: Duration = Duration::from_secs(60);

pub struct Nats {
    context: Context,
    stream: Stream,
}

/// The name of the stream's leader, once both followers have caught up.
async fn ready_leader(context: &Context) -> Result<String> {
    let subjects = vec![SUBJECT.to_owned(), format!("{SUBJECT}.*")];
    let config = stream::Config { name: SUBJECT.to_owned(), subjects, num_replicas: 3, ..Default::default() };
    let cluster = context.get_or_create_stream(config).await?.cached_info().cluster.clone();
    let ready = cluster.filter(|cluster| cluster.replicas.iter().filter(|peer| peer.current).count() == 2);
    ready.and_then(|cluster| cluster.leader).context("the stream lacks a leader or a replica")
}

/// The second code is for a rival that is not committed yet.
fn is_conflict(error: &PublishError) -> bool {
    let code = error.source().and_then(|source| source.downcast_ref()).map(jetstream::Error::error_code);
    matches!(
        code,
        Some(ErrorCode::STREAM_WRONG_LAST_SEQUENCE | ErrorCode::STREAM_WRONG_LAST_SEQUENCE_CONSTANT)
    )
}

impl Store for Nats {
    async fn connect(address: &str) -> Result<Self> {
        let mut client = async_nats::connect(address).await?;
        let began = Instant::now();
        // A cluster has a leader before all servers have joined, and until then it cannot place three replicas.
        let leader = loop {
            match ready_leader(&jetstream::new(client.clone())).await {
                Err(_) if began.elapsed() < START_PATIENCE => {
                    tokio::time::sleep(Duration::from_millis(100)).await
                }
                ended => break ended?,
            }
        };
        // Through another server each message would take one more hop.
        for other in client.server_info().connect_urls {
            let other = async_nats::connect(other).await?;
            if other.server_info().server_name == leader {
                client = other;
            }
        }
        let context = jetstream::new(client);
        Ok(Self { stream: context.get_stream(SUBJECT).await?, context })
    }

    async fn append(&self, events: Vec<Event>, if_new: bool) -> Result<()> {
        let (Ok([event]), false) = (<[Event; 1]>::try_from(events), if_new) else {
            bail!("NATS appends single events without a condition, or decides");
        };
        self.context.publish(SUBJECT, event.data.into()).await?.await?;
        Ok(())
    }

    async fn decide(&self, Event { account, data, .. }: Event) -> Result<bool> {
        let subject = format!("{SUBJECT}.{account}");
        let latest = match self.stream.get_last_raw_message_by_subject(&subject).await {
            Ok(message) => message.sequence,
            Err(error) if error.kind() == LastRawMessageErrorKind::NoMessageFound => 0,
            Err(error) => return Err(error.into()),
        };
        let message = PublishMessage::build().payload(data.into()).expected_last_subject_sequence(latest);
        match self.context.send_publish(subject, message).await?.await {
            Ok(_) => Ok(true),
            Err(error) if is_conflict(&error) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}
