//! The boundaries of a run, and their index.

use std::{collections::BTreeSet, num::NonZeroUsize, sync::Arc, time::Duration};

use futures::{StreamExt, TryStreamExt, stream};
use tidemark_client::{Client, v1};
use tokio::time::Instant;

use super::START_PATIENCE;
use crate::{boundary::create_and_wait, exit::CliError};

const INDEX: &str = "bench_by_account";
const CREATED_AT_ONCE: usize = 32;

/// The index on the account that contexts and reads use.
#[derive(Clone, Copy, Debug)]
pub struct AccountIndex {
    /// Whether it stores a copy of each event.
    pub holds_events: bool,
}

/// Their names; there is at least one.
#[derive(Clone, Debug)]
pub struct Boundaries(Arc<[String]>);

impl Boundaries {
    /// A single one has `name` itself, and several have a number after it.
    pub fn new(name: &str, count: NonZeroUsize) -> Self {
        match count.get() {
            1 => Self(Arc::new([name.to_owned()])),
            count => Self((0..count).map(|number| format!("{name}_{count}_{number}")).collect()),
        }
    }

    /// They take turns.
    pub fn nth(&self, turn: u64) -> &str {
        &self.0[(turn % self.0.len() as u64) as usize]
    }

    /// Creates those that are missing, and their `index`.
    pub async fn create(&self, client: &Client, index: Option<AccountIndex>) -> Result<(), CliError> {
        let listed = client.list_boundaries().await?.into_iter();
        let existing: BTreeSet<String> = listed.filter_map(|found| Some(found.definition?.name)).collect();
        let create = async |name: &String| {
            if !existing.contains(name) {
                let definition = v1::BoundaryDefinition { name: name.clone(), ..Default::default() };
                create_and_wait(client, definition, START_PATIENCE).await?;
            }
            match index {
                Some(index) => create_index(client, name, index).await,
                None => Ok(()),
            }
        };
        stream::iter(self.0.iter().map(create)).buffer_unordered(CREATED_AT_ONCE).try_collect().await
    }
}

/// Waits until the index is complete on the node that answers.
async fn create_index(client: &Client, boundary: &str, index: AccountIndex) -> Result<(), CliError> {
    let field = v1::IndexField { json_key: "account".to_owned(), value_type: v1::IndexValueType::Any.into() };
    let definition = v1::IndexDefinition {
        name: INDEX.to_owned(),
        fields: vec![field],
        holds_events: index.holds_events,
        ..Default::default()
    };
    client.create_index(boundary, definition).await?;
    let give_up = Instant::now() + START_PATIENCE;
    while client.get_index(boundary, INDEX).await?.state() != v1::IndexState::Ready {
        if Instant::now() >= give_up {
            return Err(CliError::TimedOut { what: "building the index", seconds: START_PATIENCE.as_secs() });
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}
