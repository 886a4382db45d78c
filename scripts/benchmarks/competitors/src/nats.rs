//! NATS JetStream: one stream with three replicas, and one subject.

use anyhow::{Result, bail};
use async_nats::jetstream::{self, Context, stream};

use crate::{Event, Store};

const SUBJECT: &str = "bench";

pub struct Nats(Context);

impl Store for Nats {
    async fn connect(address: &str) -> Result<Self> {
        let client = async_nats::connect(address).await?;
        let context = jetstream::new(client.clone());
        let stream =
            stream::Config { name: SUBJECT.to_owned(), num_replicas: 3, ..stream::Config::default() };
        let stream = context.get_or_create_stream(stream).await?;
        // Through another server each message would take one more hop.
        let leader = stream.cached_info().cluster.as_ref().and_then(|cluster| cluster.leader.clone());
        for other in client.server_info().connect_urls {
            let other = async_nats::connect(other).await?;
            if Some(other.server_info().server_name) == leader {
                return Ok(Self(jetstream::new(other)));
            }
        }
        Ok(Self(context))
    }

    async fn append(&self, events: Vec<Event>, if_new: bool) -> Result<()> {
        let (Ok([event]), false) = (<[Event; 1]>::try_from(events), if_new) else {
            bail!("NATS is measured with single events and without conditions");
        };
        self.0.publish(SUBJECT, event.data.into()).await?.await?;
        Ok(())
    }
}
