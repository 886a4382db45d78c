//! UmaDB: an account is a tag.

use anyhow::Result;
use umadb_client::{AsyncUmaDbClient, UmaDbClient};
use umadb_dcb::{DcbAppendCondition, DcbError, DcbEvent, DcbEventStoreAsync, DcbQuery, DcbQueryItem};

use crate::{Event, READ_LIMIT, Store};

pub struct UmaDb(AsyncUmaDbClient);

fn any_of(accounts: impl IntoIterator<Item = String>) -> DcbQuery {
    let items = accounts.into_iter().map(|account| DcbQueryItem { types: Vec::new(), tags: vec![account] });
    DcbQuery { items: items.collect() }
}

fn tagged(Event { kind, account, data }: Event) -> DcbEvent {
    DcbEvent { event_type: kind.to_owned(), tags: vec![account], data, ..DcbEvent::default() }
}

impl Store for UmaDb {
    async fn connect(address: &str) -> Result<Self> {
        Ok(Self(UmaDbClient::new(format!("http://{address}")).connect_async().await?))
    }

    async fn append(&self, events: Vec<Event>, if_new: bool) -> Result<()> {
        let accounts = events.iter().map(|event| event.account.clone());
        let condition = if_new.then(|| DcbAppendCondition::new(any_of(accounts)));
        self.0.append(events.into_iter().map(tagged).collect(), condition, None).await?;
        Ok(())
    }

    async fn decide(&self, event: Event) -> Result<bool> {
        let query = any_of([event.account.clone()]);
        let (latest, _) = self.0.read_with_head(Some(query.clone()), None, true, Some(1)).await?;
        let after = latest.first().map(|event| event.position);
        let condition = DcbAppendCondition { fail_if_events_match: query, after };
        match self.0.append(vec![tagged(event)], Some(condition), None).await {
            Ok(_) => Ok(true),
            Err(DcbError::IntegrityError(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    async fn read(&self, account: String) -> Result<usize> {
        let (events, _) =
            self.0.read_with_head(Some(any_of([account])), None, false, Some(READ_LIMIT)).await?;
        Ok(events.len())
    }
}
