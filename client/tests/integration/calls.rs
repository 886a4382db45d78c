//! Tests the retries of idempotent calls against mock nodes.

use tidemark_client::v1::*;
use tidemark_client::{ApiError, Client, Error, tag};

use crate::mock::{at, broken, client, client_of, event, node, two_nodes};

fn definition(name: &str) -> IndexDefinition {
    let field = IndexField { json_key: "colour".to_owned(), value_type: IndexValueType::Text.into() };
    IndexDefinition { name: name.to_owned(), fields: vec![field], ..Default::default() }
}

fn index(name: &str) -> Index {
    Index { definition: Some(definition(name)), state: IndexState::Ready.into(), ..Default::default() }
}

fn not_found() -> ApiError {
    ApiError::NotFound { what: "index \"colours\"".to_owned() }
}

#[tokio::test]
async fn reads_other_than_of_events_arrive_and_come_back_as_they_are() {
    let node = node();
    let (state, client) = (&node.state, client(&node));
    let boundary = || "orders".to_owned();

    let latest = GetLatestByCriteriaResponse {
        results: vec![LatestEvent { event: Some(event(3)) }, LatestEvent { event: None }],
        context_position: Some(at(3)),
        read_state: None,
        ..Default::default()
    };
    let answer = latest.clone();
    state.latest.on(move |_, _| Ok(answer.clone()));
    let criteria = vec![tag("colour").eq("red").into(), tag("colour").eq("blue").into()];
    let request = GetLatestByCriteriaRequest {
        boundary: boundary(),
        criteria,
        consistency: None,
        ..Default::default()
    };
    assert_eq!(client.get_latest_by_criteria(request.clone()).await, Ok(latest));
    assert_eq!(state.latest.asked(), [GetLatestByCriteriaRequest { count: u32::MAX, ..request }]);

    let observations = vec![Observation { query: None, position: Some(at(2)), ..Default::default() }];
    let context = GetWriteContextResponse { observations, read_state: None, ..Default::default() };
    let answer = context.clone();
    state.write_contexts.on(move |_, _| Ok(answer.clone()));
    let request = GetWriteContextRequest {
        boundary: boundary(),
        write_id: "w".to_owned(),
        consistency: None,
        ..Default::default()
    };
    assert_eq!(client.get_write_context(request.clone()).await, Ok(context));
    assert_eq!(state.write_contexts.asked(), [GetWriteContextRequest { count: u32::MAX, ..request }]);

    let tracking = Tracking { source: "billing".to_owned(), position: 17 };
    let tracking = GetTrackingResponse { tracking: Some(tracking), read_state: None };
    let answer = tracking.clone();
    state.tracking.on(move |_, _| Ok(answer.clone()));
    let request =
        GetTrackingRequest { boundary: boundary(), source: "billing".to_owned(), consistency: None };
    assert_eq!(client.get_tracking(request.clone()).await, Ok(tracking));
    assert_eq!(state.tracking.asked(), [request]);

    let explained = ExplainQueryResponse { keys_examined: 5, ..Default::default() };
    let answer = explained.clone();
    state.explained.on(move |_, _| Ok(answer.clone()));
    let query = Some(tag("colour").eq("red").into());
    let request =
        ExplainQueryRequest { boundary: boundary(), query, consistency: None, ..Default::default() };
    assert_eq!(client.explain_query(request.clone()).await, Ok(explained));
    assert_eq!(state.explained.asked(), [ExplainQueryRequest { count: u32::MAX, ..request }]);
}

#[tokio::test]
async fn index_calls_arrive_and_come_back_as_they_are() {
    let node = node();
    let (state, client) = (&node.state, client(&node));
    state.created_indexes.on(|_, _| Ok(CreateIndexResponse { index: Some(index("colours")) }));
    state.indexes.on(|_, _| Ok(GetIndexResponse { index: Some(index("colours")) }));
    state.index_lists.on(|_, _| {
        Ok(ListIndexesResponse {
            indexes: vec![index("colours"), index("__eventType")],
            ..Default::default()
        })
    });

    assert_eq!(client.create_index("orders", definition("colours")).await, Ok(index("colours")));
    assert_eq!(client.get_index("orders", "colours").await, Ok(index("colours")));
    let list =
        ListIndexesRequest { boundary: "orders".to_owned(), include_built_in: true, ..Default::default() };
    let listed = client.list_indexes(list.clone()).await;
    assert_eq!(listed, Ok(vec![index("colours"), index("__eventType")]));
    assert_eq!(client.drop_index("orders", "colours").await, Ok(()));

    let (boundary, name) = ("orders".to_owned(), "colours".to_owned());
    let created = CreateIndexRequest { boundary: boundary.clone(), definition: Some(definition("colours")) };
    assert_eq!(state.created_indexes.asked(), [created]);
    assert_eq!(state.indexes.asked(), [GetIndexRequest { boundary: boundary.clone(), name: name.clone() }]);
    assert_eq!(state.index_lists.asked(), [ListIndexesRequest { count: u32::MAX, ..list }]);
    assert_eq!(state.dropped_indexes.asked(), [DropIndexRequest { boundary, name }]);
}

#[tokio::test]
async fn every_call_goes_to_another_node_when_one_cannot_serve_it() {
    // After these the next attempt follows at once, so nothing but the failure decides where it goes.
    for failure in [ApiError::Stopping, broken()] {
        let (one, two) = two_nodes();
        macro_rules! fail {
            ($($call:ident),*) => {
                $({
                    let failure = failure.clone();
                    one.state.$call.on(move |_, _| Err(failure.clone()));
                })*
            };
        }
        fail!(
            latest,
            write_contexts,
            tracking,
            explained,
            created_indexes,
            dropped_indexes,
            indexes,
            index_lists
        );
        macro_rules! goes_on {
            ($($call:ident: $ask:expr),* $(,)?) => {
                $({
                    let client = client_of(&one, &two).await;
                    $ask(client).await.unwrap();
                    let asked = (one.state.$call.asked().len(), two.state.$call.asked().len());
                    assert_eq!(asked, (1, 1), "{} after {failure}", stringify!($call));
                })*
            };
        }
        goes_on! {
            latest: async |client: Client| client.get_latest_by_criteria(Default::default()).await,
            write_contexts: async |client: Client| client.get_write_context(Default::default()).await,
            tracking: async |client: Client| client.get_tracking(Default::default()).await,
            explained: async |client: Client| client.explain_query(Default::default()).await,
            created_indexes: async |client: Client| client.create_index("orders", definition("colours")).await,
            dropped_indexes: async |client: Client| client.drop_index("orders", "colours").await,
            indexes: async |client: Client| client.get_index("orders", "colours").await,
            index_lists: async |client: Client| client.list_indexes(Default::default()).await,
        }
    }
}

#[tokio::test]
async fn an_index_that_a_lost_attempt_dropped_is_dropped() {
    let node = node();
    node.state.dropped_indexes.on(|attempt, _| match attempt {
        0 => Err(broken()),
        _ => Err(not_found()),
    });
    assert_eq!(client(&node).drop_index("orders", "colours").await, Ok(()));
    assert_eq!(node.state.dropped_indexes.asked().len(), 2);
}

#[tokio::test]
async fn an_index_that_no_attempt_can_have_dropped_is_not_found() {
    let node = node();
    node.state.dropped_indexes.on(|attempt, _| match attempt {
        0 => Err(ApiError::Recovering),
        _ => Err(not_found()),
    });
    assert_eq!(client(&node).drop_index("orders", "colours").await, Err(Error::Api(not_found())));
}

#[tokio::test]
async fn final_answers_are_not_repeated_and_do_not_make_the_client_turn_to_another_node() {
    let (one, two) = two_nodes();
    let client = client_of(&one, &two).await;
    let exists = ApiError::IndexExists { index: "colours".to_owned() };
    let over = ApiError::ScanBudgetExceeded {
        limit: "read_scan_keys".to_owned(),
        maximum: 100_000,
        index: 1,
        fields: vec!["colour".to_owned()],
        unfinished_index: None,
    };
    let (exists_answer, over_answer) = (exists.clone(), over.clone());
    one.state.created_indexes.on(move |_, _| Err(exists_answer.clone()));
    one.state.latest.on(move |_, _| Err(over_answer.clone()));
    one.state.indexes.on(|_, _| Err(not_found()));

    assert_eq!(client.create_index("orders", definition("colours")).await, Err(Error::Api(exists)));
    let request = GetLatestByCriteriaRequest::default();
    assert_eq!(client.get_latest_by_criteria(request).await, Err(Error::Api(over)));
    assert_eq!(client.get_index("orders", "colours").await, Err(Error::Api(not_found())));
    assert_eq!(client.current_address(), one.address);
    let asked = [&one, &two].map(|node| {
        let state = &node.state;
        state.created_indexes.asked().len() + state.latest.asked().len() + state.indexes.asked().len()
    });
    assert_eq!(asked, [3, 0]);
}

#[tokio::test]
async fn latest_matches_are_of_one_view_although_a_fact_changes_between_their_pages() {
    let node = node();
    let answer = |numbers: &[i64], context, next_index| GetLatestByCriteriaResponse {
        results: numbers.iter().map(|number| LatestEvent { event: Some(event(*number)) }).collect(),
        context_position: Some(at(context)),
        next_index,
        ..Default::default()
    };
    node.state.latest.on(move |_, request| match (request.count, request.from_index) {
        (0, _) => Ok(answer(&[3, 4], 4, 0)),
        (_, 0) => Ok(answer(&[1], 2, 1)),
        _ => Ok(answer(&[4], 4, 0)),
    });
    assert_eq!(client(&node).get_latest_by_criteria(Default::default()).await, Ok(answer(&[3, 4], 4, 0)));
}
