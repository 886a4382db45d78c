//! Checks that each delivery tag gets its own answer when it is malformed, belongs to another consumer, is used twice
//! or comes too late.

use std::time::Duration;

use tidemark_client::{Client, v1};
use tidemark_proto::v1::SettleResult;
use tokio::time::sleep;

use super::{
    BOUNDARY, Error, create_group, open,
    raw::{ACK, Raw},
};
use crate::processes::servers::START;

/// An unsettled event is taken from its consumer after this time.
const ACK_TIMEOUT_MS: u64 = 200;

/// By then it can be delivered to another one.
const TOO_LATE: Duration = Duration::from_millis(500);

/// One round with two groups of its own; what was not answered as it should be.
pub(super) async fn round(client: &Client, address: &str, round: u64) -> Result<Vec<String>, Error> {
    let names = [format!("tags-{round}"), format!("others-{round}")];
    for name in &names {
        let definition = v1::GroupDefinition {
            name: name.clone(),
            ack_timeout_ms: if *name == names[0] { ACK_TIMEOUT_MS } else { 0 },
            shortest_backoff_ms: 1,
            ..Default::default()
        };
        create_group(client, definition, Some(START)).await?;
    }
    let mut problems = Vec::new();
    let mut expect = |what: &str, found: Vec<SettleResult>, expected: &[SettleResult]| {
        if found != expected {
            problems.push(format!("tags: {what}: {found:?}, not {expected:?}"));
        }
    };
    let mut other = Raw::open(address, open(&names[1], 1)).await?;
    let others = other.delivery().await?;
    let mut one = Raw::open(address, open(&names[0], 2)).await?;
    let (first, second) = (one.delivery().await?, one.delivery().await?);
    let mut neighbour = Raw::open(address, open(&names[0], 1)).await?;
    let neighbours = neighbour.delivery().await?;

    let garbage = v1::Delivery { delivery_tag: vec![7; 24].into(), ..first.clone() };
    let short = v1::Delivery { delivery_tag: vec![7; 3].into(), ..first.clone() };
    let attempt = v1::Delivery { attempt: 9, ..first.clone() };
    let claimed = [garbage, short, neighbours.clone(), others.clone(), attempt, first.clone()];
    let answers = [
        SettleResult::UnknownTag,
        SettleResult::UnknownTag,
        SettleResult::UnknownTag,
        SettleResult::UnknownTag,
        SettleResult::Stale,
        SettleResult::Done,
    ];
    expect("all in one request", one.settle(&claimed, ACK).await?, &answers);
    expect("a repeat", one.settle(&[first], ACK).await?, &[SettleResult::Done]);
    expect("a neighbour's own", neighbour.settle(&[neighbours], ACK).await?, &[SettleResult::Done]);
    expect("another group's own", other.settle(&[others], ACK).await?, &[SettleResult::Done]);

    sleep(TOO_LATE).await;
    neighbour.add_credit(1);
    let again = neighbour.delivery().await?;
    let is_second = again.event.as_ref().map(|event| &event.event_id)
        == second.event.as_ref().map(|event| &event.event_id);
    expect("one that is too late", one.settle(&[second], ACK).await?, &[SettleResult::Stale]);
    expect("the next delivery", neighbour.settle(&[again], ACK).await?, &[SettleResult::Done]);
    if !is_second {
        problems.push("tags: an event that was not settled in time did not come again first".to_owned());
    }
    drop((one, neighbour, other));
    for name in names {
        let group = client.get_group(BOUNDARY, &name).await?;
        if group.parked > 0 {
            problems.push(format!("tags: {} events of {name} were parked", group.parked));
        }
        client.delete_group(BOUNDARY, &name).await?;
    }
    Ok(problems)
}
