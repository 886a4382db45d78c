//! Tephra: an account is a tag.

use anyhow::Result;
use tephra_client::{
    AppendCondition, AsyncClient, ClientError, ErrorCode, Position, Query, QueryItem, Tag, Tags,
};

use crate::{Event, READ_LIMIT, Store};

pub struct Tephra(AsyncClient);

fn tagged(account: &str) -> Result<QueryItem> {
    Ok(QueryItem::with_tags(Tags::new([Tag::new(account)?])?))
}

impl Store for Tephra {
    async fn connect(address: &str) -> Result<Self> {
        Ok(Self(AsyncClient::connect(address).await?))
    }

    async fn append(&self, events: Vec<Event>, if_new: bool) -> Result<()> {
        let (mut items, mut appended) = (Vec::new(), Vec::new());
        for Event { kind, account, data } in events {
            if if_new {
                items.push(tagged(&account)?);
            }
            appended.push(tephra_client::Event::new(kind, [account], data)?);
        }
        self.0.append(appended, if_new.then(|| AppendCondition::new(Query::items(items)))).await?;
        Ok(())
    }

    async fn decide(&self, Event { kind, account, data }: Event) -> Result<bool> {
        let query = Query::item(tagged(&account)?);
        let (_, read_up_to) = self.0.read_all_back(query.clone(), Position::MAX, Some(1)).await?;
        let event = tephra_client::Event::new(kind, [account], data)?;
        match self.0.append(vec![event], Some(AppendCondition::new(query).after(read_up_to))).await {
            Ok(_) => Ok(true),
            Err(ClientError::Server { code: ErrorCode::Conflict, .. }) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    async fn read(&self, account: String) -> Result<usize> {
        let query = Query::item(tagged(&account)?);
        let (events, _) = self.0.read_all(query, Position::ZERO, Some(READ_LIMIT.into())).await?;
        Ok(events.len())
    }
}
