//! UmaDB: an account is a tag.

use anyhow::Result;
use umadb_client::{AsyncUmaDbClient, UmaDbClient};
use umadb_dcb::{DcbAppendCondition, DcbEvent, DcbEventStoreAsync, DcbQuery, DcbQueryItem};

use crate::{Event, Store};

pub struct UmaDb(AsyncUmaDbClient);

fn any_of(accounts: impl IntoIterator<Item = String>) -> DcbQuery {
    let items = accounts.into_iter().map(|account| DcbQueryItem { types: Vec::new(), tags: vec![account] });
    DcbQuery { items: items.collect() }
}

impl Store for UmaDb {
    async fn connect(address: &str) -> Result<Self> {
        Ok(Self(UmaDbClient::new(format!("http://{address}")).connect_async().await?))
    }

    async fn append(&self, events: Vec<Event>, if_new: bool) -> Result<()> {
        let accounts = events.iter().map(|event| event.account.clone());
        let condition = if_new.then(|| DcbAppendCondition::new(any_of(accounts)));
        let appended = events.into_iter().map(|Event { account, data }| DcbEvent {
            event_type: "BenchEvent".to_owned(),
            tags: vec![account],
            data,
            ..DcbEvent::default()
        });
        self.0.append(appended.collect(), condition, None).await?;
        Ok(())
    }

    async fn read(&self, account: String) -> Result<usize> {
        let (events, _) = self.0.read_with_head(Some(any_of([account])), None, false, None).await?;
        Ok(events.len())
    }
}
