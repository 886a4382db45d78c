//! etcd: an account is a key, and an append is a transaction.

use anyhow::{Result, ensure};
use etcd_client::{Client, Compare, CompareOp, KeyValue, KvClient, Txn, TxnOp};

use crate::{Event, Store};

pub struct Etcd(KvClient);

impl Store for Etcd {
    async fn connect(address: &str) -> Result<Self> {
        Ok(Self(Client::connect([address], None).await?.kv_client()))
    }

    async fn append(&self, events: Vec<Event>, if_new: bool) -> Result<()> {
        let absent = |event: &Event| Compare::create_revision(event.account.as_str(), CompareOp::Equal, 0);
        let conditions: Vec<Compare> = events.iter().filter(|_| if_new).map(absent).collect();
        let puts: Vec<TxnOp> =
            events.into_iter().map(|event| TxnOp::put(event.account, event.data, None)).collect();
        let answer = self.0.clone().txn(Txn::new().when(conditions).and_then(puts)).await?;
        ensure!(answer.succeeded(), "a new key exists already");
        Ok(())
    }

    async fn decide(&self, Event { account, data, .. }: Event) -> Result<bool> {
        let mut client = self.0.clone();
        let revision =
            client.get(account.as_str(), None).await?.kvs().first().map_or(0, KeyValue::mod_revision);
        let unchanged = Compare::mod_revision(account.as_str(), CompareOp::Equal, revision);
        let put = Txn::new().when([unchanged]).and_then([TxnOp::put(account, data, None)]);
        Ok(client.txn(put).await?.succeeded())
    }
}
