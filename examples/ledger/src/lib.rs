//! A ledger over Tidemark: accounts, transfers that are decided on the latest event of both accounts, and audits.
//!
//! Nothing is locked. A worker reads the latest event of each of the two accounts, decides, and saves both entries with
//! what it read as the observations; if another transfer was faster, it reads and decides again.

mod audit;
mod transfer;

use serde::{Deserialize, Serialize};
use tidemark_client::{Client, DecideError, Decision, Error, EventToSave, event_type, tag, v1};

pub use audit::{Report, audit};
pub use transfer::{Tally, transfer_all};

/// What each account is opened with.
pub const OPENING_BALANCE: i64 = 1_000;

/// What to do.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The boundary of the ledger.
    pub boundary: String,
    /// How many accounts it has.
    pub accounts: usize,
    /// Number of concurrent transfers.
    pub workers: usize,
    /// Total number of transfers.
    pub transfers: usize,
}

/// One entry of an account: what each event says.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The account.
    pub account: String,
    /// The account's balance after this entry.
    pub balance: i64,
    /// What was added, or taken if negative.
    pub amount: i64,
    /// The transfer; none for the opening.
    pub transfer: Option<String>,
}

/// What can go wrong.
#[derive(Debug, thiserror::Error)]
pub enum LedgerError {
    /// The cluster refused or did not answer.
    #[error(transparent)]
    Client(#[from] Error),
    /// A decision could not be brought to an end.
    #[error("{0}")]
    Undecided(String),
    /// An event of the ledger is not what the ledger writes.
    #[error("an event of the ledger cannot be read: {0}")]
    Event(#[from] serde_json::Error),
}

/// The name of an account.
pub fn account_name(number: usize) -> String {
    format!("account-{number}")
}

/// Creates the boundary with an index on accounts, and opens the accounts that are not open.
pub async fn open(client: &Client, plan: &Plan) -> Result<(), LedgerError> {
    let name = plan.boundary.clone();
    client.create_boundary(v1::BoundaryDefinition { name, ..Default::default() }).await?;
    let field =
        v1::IndexField { json_key: "account".to_owned(), value_type: v1::IndexValueType::Text.into() };
    let by_account =
        v1::IndexDefinition { name: "by_account".to_owned(), fields: vec![field], ..Default::default() };
    client.create_index(plan.boundary.as_str(), by_account).await?;
    for account in (0..plan.accounts).map(account_name) {
        let opening = Entry {
            account: account.clone(),
            balance: OPENING_BALANCE,
            amount: OPENING_BALANCE,
            transfer: None,
        };
        let event = EventToSave::json("AccountOpened", &opening)?;
        let opened = event_type("AccountOpened").and(tag("account").eq(account));
        let decided = client.decide(plan.boundary.as_str(), opened).run(|context| {
            // Opened by an earlier run, or by another one at the same time.
            let decision =
                if context.is_empty() { Decision::event(event.clone()) } else { Decision::nothing() };
            Ok::<_, std::convert::Infallible>(decision)
        });
        decided.await.map_err(undecided)?;
    }
    Ok(())
}

fn undecided<E: std::fmt::Display>(error: DecideError<E>) -> LedgerError {
    match error {
        DecideError::Client(error) => LedgerError::Client(error),
        other => LedgerError::Undecided(other.to_string()),
    }
}

fn entry_of(event: &v1::Event) -> Result<Entry, serde_json::Error> {
    serde_json::from_slice(&event.data)
}
