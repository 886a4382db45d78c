//! Subscriptions and their stored positions.

use futures::{StreamExt, TryStreamExt};
use tidemark_client::Received;
use tidemark_client::v1::catch_up_subscribe_to_events_response::Item;
use tidemark_client::v1::*;

use super::{AnyMethod, returns_answer, sends};
use crate::mock::{at, event, events};

const COMMIT: &str = "Subscriptions/CommitPosition";

fn commit(number: i64) -> CommitPositionRequest {
    message!(CommitPositionRequest, boundary: "shop", subscriber_name: "board", position: at(number))
}

/// Each stream has the next two events, and then ends without a reason.
fn board(node: &AnyMethod) -> tidemark_client::Subscription {
    let streams =
        node.method("Subscriptions/CatchUpSubscribeToEvents", CatchUpSubscribeToEventsResponse::default());
    streams.on(|_, request: &CatchUpSubscribeToEventsRequest| {
        let after = request.after_position.map_or(0, |position| position.prepare_position);
        let mut encoded = Vec::new();
        prost::encoding::message::encode_repeated(1, &events([after + 1, after + 2]), &mut encoded);
        let items = [
            Item::Started(message!(SubscriptionStarted, node_id: 3_u64)),
            Item::Events(EventBatch::from_encoded(encoded.into())),
            Item::CaughtUp(message!(CaughtUp, position: at(after + 2))),
        ];
        items.map(|item| Ok(message!(CatchUpSubscribeToEventsResponse, item: item))).into()
    });
    node.client()
        .subscribe(message!(CatchUpSubscribeToEventsRequest, boundary: "shop", subscriber_name: "board"))
}

#[tokio::test]
async fn a_subscription_commits_what_was_taken_and_not_what_has_arrived() {
    let node = AnyMethod::start();
    let commits = node.method::<CommitPositionRequest, _>(COMMIT, ());
    let mut board = board(&node);
    assert_eq!(board.next().await, Ok(Received::Event(event(1))));
    assert_eq!((board.position(), board.node_id()), (Some(at(1)), Some(3)));
    board.commit().await.unwrap();
    assert_eq!(commits.asked(), [commit(1)]);
}

#[tokio::test]
async fn the_events_of_a_subscription_go_on_over_several_streams() {
    let received = board(&AnyMethod::start()).into_events().take(5).try_collect().await;
    assert_eq!(received, Ok(events(1..=5)));
}

#[tokio::test]
async fn positions_are_stored_and_listed_by_name() {
    let later = message!(CommitPositionResponse, position: at(2));
    let stored = sends(COMMIT, commit(1), later, async |c| c.commit_position("shop", "board", at(1)).await);
    assert_eq!(stored.await, at(2));

    let list = message!(ListSubscriptionsRequest, boundary: "shop", count: u32::MAX);
    let page = message!(ListSubscriptionsResponse, subscriptions: [message!(Subscription, position: at(2))]);
    returns_answer("Subscriptions/ListSubscriptions", list, page, async |c, _| {
        c.list_subscriptions("shop").await
    })
    .await;
}
