//! Makes transfers, each as one decision.

use rand::RngExt;
use tidemark_client::{Client, DecideError, Decision, EventToSave, Facts, tag, v1};
use tokio::task::JoinSet;

use crate::{Entry, LedgerError, Plan, account_name, entry_of, undecided};

/// Transfers run into each other on purpose; a worker gives up only when something is wrong.
const ATTEMPTS_MAX: u32 = 1_000;

/// The largest amount of one transfer.
const AMOUNT_MAX: i64 = 200;

/// The results of the transfers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// Both entries were saved.
    pub made: usize,
    /// The account had too little.
    pub refused: usize,
    /// Decisions that were made anew because an account had changed.
    pub repeats: u64,
}

/// Why a transfer is not made.
#[derive(Debug, thiserror::Error)]
enum Refusal {
    #[error("the balance is too low")]
    TooLittle,
    #[error("an account is not open")]
    NotOpen,
    #[error("an entry cannot be read: {0}")]
    Unreadable(#[from] serde_json::Error),
}

/// Makes all transfers of the plan, between accounts chosen at random.
pub async fn transfer_all(client: &Client, plan: &Plan) -> Result<Tally, LedgerError> {
    let mut workers = JoinSet::new();
    for worker in 0..plan.workers {
        let share = plan.transfers / plan.workers + usize::from(worker < plan.transfers % plan.workers);
        let (client, plan) = (client.clone(), plan.clone());
        workers.spawn(async move {
            let mut tally = Tally::default();
            for _ in 0..share {
                transfer(&client, &plan, &mut tally).await?;
            }
            Ok::<_, LedgerError>(tally)
        });
    }
    let mut total = Tally::default();
    while let Some(worker) = workers.join_next().await {
        let tally = worker.map_err(|error| LedgerError::Undecided(error.to_string()))??;
        total.made += tally.made;
        total.refused += tally.refused;
        total.repeats += tally.repeats;
    }
    Ok(total)
}

async fn transfer(client: &Client, plan: &Plan, tally: &mut Tally) -> Result<(), LedgerError> {
    let (from, to, amount, id) = {
        let mut random = rand::rng();
        let from = random.random_range(0..plan.accounts);
        let to = (from + random.random_range(1..plan.accounts)) % plan.accounts;
        let (amount, id): (i64, u128) = (random.random_range(1..=AMOUNT_MAX), random.random());
        (account_name(from), account_name(to), amount, format!("{id:032x}"))
    };
    let decided = client
        .decide(plan.boundary.as_str(), Facts::latest(tag("account").eq(from)))
        .and(Facts::latest(tag("account").eq(to)))
        .attempts_max(ATTEMPTS_MAX)
        .run(|context| {
            let [from, to] = context.found() else { return Err(Refusal::NotOpen) };
            let (from, to) = (from.latest(0).ok_or(Refusal::NotOpen)?, to.latest(0).ok_or(Refusal::NotOpen)?);
            entries(from, to, amount, &id)
        })
        .await;
    match decided {
        Ok(decided) => {
            tally.made += 1;
            tally.repeats += u64::from(decided.attempts - 1);
        }
        Err(DecideError::Refused(Refusal::TooLittle)) => tally.refused += 1,
        Err(error) => return Err(undecided(error)),
    }
    Ok(())
}

/// The debit and the credit, with the balances that they lead to.
fn entries(from: &v1::Event, to: &v1::Event, amount: i64, transfer: &str) -> Result<Decision, Refusal> {
    let (from, to) = (entry_of(from)?, entry_of(to)?);
    if from.balance < amount {
        return Err(Refusal::TooLittle);
    }
    let entry = |before: Entry, amount: i64| Entry {
        balance: before.balance + amount,
        account: before.account,
        amount,
        transfer: Some(transfer.to_owned()),
    };
    Ok(Decision::events([
        EventToSave::json("Debited", &entry(from, -amount))?,
        EventToSave::json("Credited", &entry(to, amount))?,
    ]))
}
