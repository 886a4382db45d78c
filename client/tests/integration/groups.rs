//! Tests the calls for consumer groups against mock nodes.

use tidemark_client::v1::*;
use tidemark_client::{ApiError, Client, Error};

use crate::mock::{at, broken, client, client_of, event, node, two_nodes};

fn definition() -> GroupDefinition {
    GroupDefinition { name: "billing".to_owned(), max_attempts: 3, ..Default::default() }
}

fn group() -> Group {
    Group { definition: Some(definition()), epoch: 5, backlog: 17, ..Default::default() }
}

fn not_found() -> ApiError {
    ApiError::NotFound { what: "group \"billing\"".to_owned() }
}

#[tokio::test]
async fn group_calls_arrive_and_come_back_as_they_are() {
    let node = node();
    let (groups, client) = (&node.state.groups, client(&node));
    let (boundary, name) = (|| "orders".to_owned(), || "billing".to_owned());
    groups.created.on(|_, _| Ok(CreateGroupResponse { group: Some(group()), ..Default::default() }));
    groups.shown.on(|_, _| Ok(GetGroupResponse { group: Some(group()) }));
    groups
        .listed
        .on(|_, _| Ok(ListGroupsResponse { groups: vec![group(), Group::default()], ..Default::default() }));

    let create = CreateGroupRequest {
        boundary: boundary(),
        definition: Some(definition()),
        after_position: Some(at(1)),
        confirm: false,
    };
    assert_eq!(client.create_group(create.clone()).await, Ok(group()));
    assert_eq!(groups.created.asked(), [create]);
    assert_eq!(client.get_group("orders", "billing").await, Ok(group()));
    assert_eq!(
        groups.shown.asked(),
        [GetGroupRequest { boundary: boundary(), name: name(), consistency: None }]
    );
    assert_eq!(client.list_groups("orders").await, Ok(vec![group(), Group::default()]));
    assert!(
        matches!(&groups.listed.asked()[..], [ListGroupsRequest { boundary: asked, count: 1.., .. }] if *asked == boundary())
    );
    assert_eq!(client.delete_group("orders", "billing").await, Ok(()));
    assert_eq!(
        groups.deleted.asked(),
        [DeleteGroupRequest { boundary: boundary(), name: name(), confirm: false }]
    );
}

#[tokio::test]
async fn calls_about_parked_events_arrive_and_come_back_as_they_are() {
    let node = node();
    let (groups, client) = (&node.state.groups, client(&node));
    let (boundary, group) = (|| "orders".to_owned(), || "billing".to_owned());
    let parked = ParkedEvent { event: Some(event(3)), reason: "no".to_owned(), ..Default::default() };
    let page = ListParkedResponse { events: vec![parked], next_position: Some(at(4)) };
    let answer = page.clone();
    groups.parked.on(move |_, _| Ok(answer.clone()));
    let list = ListParkedRequest {
        boundary: boundary(),
        group: group(),
        from_position: Some(at(2)),
        count: 10,
        consistency: None,
    };
    assert_eq!(client.list_parked(list.clone()).await, Ok(page));
    assert_eq!(groups.parked.asked(), [list]);

    let some = ReplayParkedResponse { replayed: 2, next_position: Some(at(9)) };
    groups.replayed.on(move |_, _| Ok(some));
    let replay = ReplayParkedRequest { boundary: boundary(), group: group(), first: None, last: Some(at(9)) };
    assert_eq!(client.replay_parked(replay.clone()).await, Ok(some));
    assert_eq!(groups.replayed.asked(), [replay]);

    groups.purged.on(|_, _| Ok(PurgeParkedResponse { purged: 8, removes: None }));
    let purge = PurgeParkedRequest {
        boundary: boundary(),
        group: group(),
        first: Some(at(1)),
        last: None,
        confirm: false,
    };
    assert_eq!(client.purge_parked(purge.clone()).await, Ok(8));
    assert_eq!(groups.purged.asked(), [purge]);
}

#[tokio::test]
async fn every_call_goes_to_another_node_when_one_cannot_serve_it() {
    let (one, two) = two_nodes();
    macro_rules! goes_on {
        ($($call:ident: $ask:expr),* $(,)?) => {
            $({
                one.state.groups.$call.on(|_, _| Err(ApiError::Stopping));
                let client = client_of(&one, &two).await;
                $ask(client).await.unwrap();
                let asked = [&one, &two].map(|node| node.state.groups.$call.asked().len());
                assert_eq!(asked, [1, 1], stringify!($call));
            })*
        };
    }
    goes_on! {
        created: async |client: Client| client.create_group(Default::default()).await,
        deleted: async |client: Client| client.delete_group("orders", "billing").await,
        shown: async |client: Client| client.get_group("orders", "billing").await,
        listed: async |client: Client| client.list_groups("orders").await,
        parked: async |client: Client| client.list_parked(Default::default()).await,
        replayed: async |client: Client| client.replay_parked(Default::default()).await,
        purged: async |client: Client| client.purge_parked(Default::default()).await,
    }
}

#[tokio::test]
async fn a_group_is_not_found_unless_a_lost_attempt_may_have_deleted_it() {
    for (first, expected) in [(broken(), Ok(())), (ApiError::Recovering, Err(Error::Api(not_found())))] {
        let node = node();
        node.state.groups.deleted.on(move |attempt, _| match attempt {
            0 => Err(first.clone()),
            _ => Err(not_found()),
        });
        assert_eq!(client(&node).delete_group("orders", "billing").await, expected);
        assert_eq!(node.state.groups.deleted.asked().len(), 2);
    }
}
