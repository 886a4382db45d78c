//! Rights that are taken away end what is open, and rights that are given count at once, on every node.

use std::time::Duration;

use futures::{FutureExt, StreamExt, future::BoxFuture, stream};
use tidemark_proto::v1::{
    self, consume_request::Item, event_store_client::EventStoreClient, groups_client::GroupsClient,
    save_events_stream_response::Result as Saved, subscriptions_client::SubscriptionsClient,
};
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Streaming};

use super::*;

/// How a stream ended, and when.
pub type Ending = BoxFuture<'static, (Code, Instant)>;

/// More than the windows of a connection hold, so that a read of it stays open.
pub async fn fill_archive(admin: &Client) {
    create(admin, boundary("archive")).await;
    let event = EventToSave::new("Large", format!(r#"{{"x":"{}"}}"#, "x".repeat(100_000)));
    for _ in 0..4 {
        admin.save(SaveRequest::new("archive").events(vec![event.clone(); 50])).await.expect("it is saved");
    }
    let definition = Some(v1::GroupDefinition { name: "mailer".into(), ..Default::default() });
    admin
        .create_group(v1::CreateGroupRequest {
            boundary: "orders".into(),
            definition,
            after_position: None,
            confirm: false,
        })
        .await
        .expect("a group");
}

fn ending<T: Send + 'static>(mut stream: Streaming<T>, pause: Duration) -> Ending {
    let ended = async move {
        loop {
            match stream.message().await {
                Ok(Some(_)) => sleep(pause).await,
                ended => return (ended.err().map_or(Code::Ok, |status| status.code()), Instant::now()),
            }
        }
    };
    ended.boxed()
}

/// A save stream, a subscription and a consumer, each of which has had its first answer.
pub async fn open_streams(channel: &Channel, token: &str) -> Vec<Ending> {
    let save = v1::SaveEventsRequest {
        boundary: "orders".into(),
        events: vec![v1::EventToSave { event_type: "T".into(), data: "{}".into(), ..Default::default() }],
        ..Default::default()
    };
    let saves = stream::iter([v1::SaveEventsStreamRequest { save: Some(save), ..Default::default() }])
        .chain(stream::pending());
    let mut saves = EventStoreClient::new(channel.clone())
        .save_events_stream(with_token(token, saves))
        .await
        .expect("it opens")
        .into_inner();
    let saved = saves.message().await.expect("an answer").and_then(|answer| answer.result);
    assert!(matches!(saved, Some(Saved::Written(_))), "{saved:?}");
    let request = v1::CatchUpSubscribeToEventsRequest { boundary: "orders".into(), ..Default::default() };
    let subscribed = SubscriptionsClient::new(channel.clone())
        .catch_up_subscribe_to_events(with_token(token, request))
        .await;
    let open = Item::Open(v1::ConsumeOpen {
        boundary: "orders".into(),
        group: "mailer".into(),
        credit: 1,
        ..Default::default()
    });
    let requests = stream::iter([v1::ConsumeRequest { item: Some(open) }]).chain(stream::pending());
    let mut consumer = GroupsClient::new(channel.clone())
        .consume(with_token(token, requests))
        .await
        .expect("it opens")
        .into_inner();
    consumer.message().await.expect("it has started");
    vec![
        ending(saves, Duration::ZERO),
        ending(subscribed.expect("it opens").into_inner(), Duration::ZERO),
        ending(consumer, Duration::ZERO),
    ]
}

/// A read that stands still until it is awaited, on a connection of its own.
pub async fn open_read(address: &str, token: &str) -> Ending {
    let request = v1::ReadEventsRequest { boundary: "archive".into(), ..Default::default() };
    let read = EventStoreClient::new(channel(address)).read_events(with_token(token, request)).await;
    ending(read.expect("it opens").into_inner(), Duration::ZERO)
}

async fn codes(endings: Vec<Ending>) -> Vec<Code> {
    let patience = if seeded_faults::wanted().is_some() { Duration::from_secs(3) } else { PATIENCE };
    let ended = timeout(patience, futures::future::join_all(endings)).await.expect("all streams end");
    ended.into_iter().map(|(code, _)| code).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn all_streams_of_a_revoked_token_end_on_every_node() {
    let secured = Secured::start(3, |_| {}).await;
    fill_archive(&secured.admin).await;
    let issued = secured.user("shop", &["READ,APPEND,CONSUME:*"]).await;
    let (mut streams, mut reads) = (Vec::new(), Vec::new());
    for index in 0..3 {
        streams.extend(open_streams(&secured.channel(index), &issued.secret).await);
        reads.push(open_read(&secured.cluster.address(index), &issued.secret).await);
    }
    secured.admin.revoke_token(issued.token.unwrap().id).await.unwrap();
    assert_eq!(codes(streams).await, [Code::Unauthenticated; 9]);
    assert_eq!(codes(reads).await, [Code::Unauthenticated; 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_ends_with_its_right_or_its_token_and_a_save_stream_outlives_a_refused_save() {
    let secured = Secured::start(1, |_| {}).await;
    fill_archive(&secured.admin).await;
    let issued = secured.user("shop", &["READ,APPEND,CONSUME:orders"]).await;
    let shop = secured.client(0, &issued.secret);
    let mut streams = open_streams(&secured.channel(0), &issued.secret).await;
    let elsewhere = shop.save(SaveRequest::new("archive").event(EventToSave::new("T", "{}"))).await;
    assert_eq!(
        refusal(elsewhere),
        r#"SaveEventsStream in "archive" without the permission APPEND is not permitted"#
    );
    let brief = secured
        .admin
        .issue_token(IssueTokenRequest { lifetime_ms: 5_000, ..token_of("shop") })
        .await
        .unwrap();
    assert_eq!(
        codes(open_streams(&secured.channel(0), &brief.secret).await).await,
        [Code::Unauthenticated; 3]
    );
    assert_eq!(refusal(secured.client(0, &brief.secret).ping("").await), "the token has expired");
    assert_eq!(
        refusal(secured.client(0, &format!("{}0", brief.secret)).ping("").await),
        "the credentials are not valid"
    );

    let known = secured.admin.user("shop").await.unwrap().unwrap();
    secured.admin.put_user(User { grants: vec![grant("APPEND:orders")], ..known }).await.unwrap();
    assert_eq!(codes(streams.split_off(1)).await, [Code::PermissionDenied; 2]);
    shop.save(order()).await.unwrap();
    assert!(streams.remove(0).now_or_never().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_granted_through_one_node_counts_on_the_others_at_once() {
    let secured = Secured::start(3, |_| {}).await;
    for round in 0..10 {
        let token = secured.user(&format!("user{round}"), &["APPEND:orders"]).await.secret;
        secured.client(1 + round % 2, &token).save(order()).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_down_admits_only_its_administrator_until_it_has_caught_up() {
    let mut secured = Secured::start(3, |_| {}).await;
    let issued = secured.user("shop", &["READ:orders"]).await;
    let local = Some(v1::ReadConsistency { level: Some(v1::read_consistency::Level::Local(v1::Local {})) });
    let read = v1::GetEventsRequest { consistency: local, ..support::everything("orders") };
    let shop = secured.client(2, &issued.secret);
    shop.get_events(read.clone()).await.unwrap();
    secured.cluster.stop_node(2).await;
    secured.admin.revoke_token(issued.token.unwrap().id).await.unwrap();
    secured.cluster.stop_node(0).await;
    secured.cluster.stop_node(1).await;
    secured.cluster.start_node(2).await;
    let mut request = with_token(&issued.secret, read.clone());
    request.set_timeout(Duration::from_secs(3));
    let early = EventStoreClient::new(secured.channel(2)).get_events(request).await.unwrap_err();
    assert_eq!(ApiError::from(early), ApiError::NoQuorum);
    let token_file = Credentials::token_file(admin_token(&secured.cluster, 2));
    client(&secured.cluster.address(2), token_file).get_events(read.clone()).await.unwrap();
    secured.cluster.start_node(0).await;
    assert_eq!(refusal(shop.get_events(read).await), "the credentials are not valid");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_missed_the_mode_lets_nothing_through_that_waited_for_it() {
    let mut secured = Secured::start(3, |_| {}).await;
    secured.admin.set_access(AccessMode::Open, AuditLevel::Unspecified).await.unwrap();
    let anonymous = secured.cluster.client(2).await;
    anonymous.save(order()).await.unwrap();
    secured.cluster.stop_node(2).await;
    secured.admin.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.unwrap();
    secured.cluster.stop_node(0).await;
    secured.cluster.stop_node(1).await;
    secured.cluster.start_node(2).await;
    let anonymous = secured.cluster.client(2).await;
    let (saved, read, ()) =
        tokio::join!(anonymous.save(order()), anonymous.get_events(support::everything("orders")), async {
            sleep(Duration::from_millis(300)).await;
            secured.cluster.start_node(0).await;
        });
    assert_eq!([refusal(saved), refusal(read)], ["credentials are missing"; 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_stream_of_reads_answers_nothing_after_a_right_or_a_token_is_gone() {
    let secured = Secured::start(1, |_| {}).await;
    fill_archive(&secured.admin).await;
    let issued = secured.user("shop", &["READ:orders", "READ:archive"]).await;
    let shop = secured.client(0, &issued.secret);
    let read = |boundary: &str| {
        shop.get_events(v1::GetEventsRequest {
            boundary: boundary.to_owned(),
            count: 1,
            ..Default::default()
        })
    };
    assert_eq!(read("archive").await.unwrap().events.len(), 1);
    let known = secured.admin.user("shop").await.unwrap().unwrap();
    secured.admin.put_user(User { grants: vec![grant("READ:orders")], ..known }).await.unwrap();
    assert_eq!(
        refusal(read("archive").await),
        r#"GetEvents in "archive" without the permission READ is not permitted"#
    );
    read("orders").await.unwrap();
    secured.admin.revoke_token(issued.token.unwrap().id).await.unwrap();
    assert_eq!(refusal(read("orders").await), "the credentials are not valid");
}
