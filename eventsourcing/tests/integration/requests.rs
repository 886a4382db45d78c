//! The request context, reactions and earlier states.

use std::time::{Duration, SystemTime};

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemark_client::{
    ApiError, DecideError, Error, EventToSave, NOTHING, Query, RequestContext, SaveRequest, Work, Worker, v1,
};
use tidemark_eventsourcing::{
    AsOf, BoxError, Cached, Command, CommandError, DomainEvent, Models, Timestamp, react, testing::Fixture,
};
use tidemark_proto::{
    causation::{reference, value_text},
    query_text::parse_position,
};

#[derive(Debug, Serialize, Deserialize, schemars::JsonSchema)]
enum Event {
    Paid { n: u64 },
    Sent { n: u64 },
}

impl DomainEvent for Event {}

fn add(total: u64, (Event::Paid { n } | Event::Sent { n }): Event) -> u64 {
    total + n
}

fn send(n: u64) -> Command<'static, BoxError> {
    Event::select(["Sent"]).latest().decide(move |_| Ok(vec![Event::Sent { n }.encode()?]))
}

fn payment(test: &Fixture, n: u64) -> SaveRequest {
    SaveRequest::new(test.boundary).event(Event::Paid { n }.encode().unwrap())
}

fn query(text: &str) -> v1::Query {
    text.parse::<Query>().unwrap().into()
}

async fn stored(test: &Fixture, text: &str) -> Vec<v1::Event> {
    let request = v1::GetEventsRequest {
        boundary: test.boundary.into(),
        query: Some(query(text)),
        count: 100,
        ..Default::default()
    };
    test.client.get_events(request).await.unwrap().events
}

async fn when_there_are(test: &Fixture, count: usize) -> Vec<v1::Event> {
    for _ in 0..3_000 {
        if let Some(events) = Some(stored(test, "*").await).filter(|events| events.len() == count) {
            return events;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("there are never {count} events");
}

fn worker(test: &Fixture, group: &str) -> Worker {
    let definition = v1::GroupDefinition { query: Some(query("@type=Paid")), ..Default::default() };
    test.client.worker(test.boundary, group).or_create(definition, Some(v1::Position::default())).limit(1)
}

fn text<'v>(case: &'v Value, name: &str) -> &'v str {
    case[name].as_str().unwrap_or_default()
}

fn context_of(case: &Value) -> RequestContext {
    let mut context = RequestContext::default();
    context.metadata = serde_json::from_value(case["metadata"].clone()).unwrap_or_default();
    context
        .correlation_id(text(case, "correlation_id"))
        .causation_id(text(case, "causation_id"))
        .user(text(case, "user"))
}

fn event_of(case: &Value) -> EventToSave {
    let event = EventToSave::new("T", "{}").metadata(text(case, "metadata").to_owned());
    case["attributes"].as_array().unwrap().iter().fold(event, |event, pair| {
        match (pair[0].as_str().unwrap(), &pair[1]) {
            (key, Value::String(text)) => event.text_attribute(key, text),
            (key, number) => event.integer_attribute(key, number.as_i64().unwrap()),
        }
    })
}

#[tokio::test]
async fn stamps_causes_and_keys_are_those_of_all_clients() {
    let vectors: Value =
        serde_json::from_str(include_str!("../../../clients/conformance/context.json")).unwrap();
    let test = Fixture::start().await;
    for case in vectors["stamps"].as_array().unwrap() {
        let saving = test.client.save(SaveRequest::new(test.boundary).event(event_of(&case["event"])));
        if let Err(error) = context_of(&case["context"]).scope(saving).await {
            assert!(text(&case["stamped"], "metadata").starts_with('['), "{error}");
            continue;
        }
        let event = stored(&test, "*").await.pop().unwrap();
        let attributes = Vec::from_iter(event.attributes.iter().map(|one| (&one.key, value_text(one))));
        assert_eq!(
            json!({"attributes": attributes, "metadata": str::from_utf8(&event.metadata).unwrap()}),
            case["stamped"]
        );
    }
    let at = |case| v1::Event { position: parse_position(text(case, "position")), ..Default::default() };
    for case in vectors["causes"].as_array().unwrap() {
        let v1::EventToSave { attributes, metadata, .. } = event_of(case).into();
        let context = RequestContext::caused_by(
            text(case, "boundary"),
            &v1::Event { attributes, metadata, ..at(case) },
        );
        assert_eq!(context, context_of(&case["context"]));
    }
    for case in vectors["keys"].as_array().unwrap() {
        let work = Work { event: at(case), attempt: 1 };
        assert_eq!(work.key(text(case, "boundary"), text(case, "group"), text(case, "step")), case["key"]);
    }
}

#[tokio::test]
async fn commands_that_conflict_keep_their_own_contexts_which_a_strict_boundary_knows() {
    let test = &Fixture::start().await;
    let serve = |n: u64| {
        RequestContext::default()
            .user(n.to_string())
            .scope(async move { send(n).execute(&test.client, test.boundary).await.unwrap() })
    };
    let decided =
        RequestContext::default().correlation_id("r").user("outer").scope(join_all((0..6).map(serve))).await;
    assert!(decided.iter().any(|decided| decided.attempts > 1));
    for n in 0..6 {
        assert_eq!(stored(test, &format!("_correlation_id=r and _user={n} and n={n}")).await.len(), 1);
    }
    test.strict::<Event>(&[]).await;
    test.client
        .save(payment(test, 1).observe(query("@type=Sent and _causation_id=c"), NOTHING))
        .await
        .unwrap();
}

#[tokio::test]
async fn a_repeat_with_another_correlation_id_gets_the_first_result() {
    let test = Fixture::start().await;
    let pay = |id, n| {
        RequestContext::default()
            .correlation_id(id)
            .scope(test.client.save(payment(&test, n).idempotency_key("k")))
    };
    let first = pay("first", 1).await.unwrap();
    assert_eq!(pay("second", 1).await, Ok(v1::WriteResult { already_applied: true, ..first }));
    assert_eq!(pay("second", 2).await, Err(ApiError::IdempotencyKeyReused.into()));
}

#[tokio::test]
async fn a_reaction_passes_the_context_on_and_takes_effect_once() {
    let (test, request) =
        (Fixture::start().await, RequestContext::default().correlation_id("r").metadata("shop", "s"));
    let paid =
        request.clone().scope(test.client.save(payment(&test, 1))).await.unwrap().log_position.unwrap();
    for _ in 0..2 {
        assert_eq!(react(worker(&test, "g"), test.boundary, |_| Ok(Some(send(1)))).await.unwrap().acked, 1);
        test.client.delete_group(test.boundary, "g").await.unwrap();
    }
    let contexts = Vec::from_iter(stored(&test, "@type=Sent").await.iter().map(RequestContext::of));
    assert_eq!(contexts, [request.clone().causation_id(reference(test.boundary, paid))]);

    let plain = worker(&test, "plain").run(|_| async {
        assert_eq!(RequestContext::current(), RequestContext::default());
        Ok(())
    });
    assert_eq!(request.scope(plain).await.unwrap().acked, 1);
}

#[tokio::test]
async fn each_kind_of_model_has_an_earlier_state_until_retention_removes_it() {
    let test = Fixture::start().await;
    let (client, boundary, paid) = (&test.client, test.boundary, || Event::select(["Paid"]));
    let payments =
        [1, 2, 4].map(|n| Event::Paid { n }.encode().unwrap().delay(Duration::from_millis(10 * n)));
    client.save(SaveRequest::new(boundary).events(payments)).await.unwrap();
    let events = when_there_are(&test, 3).await;
    let before = |nanoseconds| {
        let second = SystemTime::try_from(events[1].date_created.unwrap()).unwrap();
        AsOf::from(Timestamp::try_from(second - Duration::from_nanos(nanoseconds)).unwrap())
    };
    let (second, at) = (events[1].position.unwrap().into(), |time: &str| AsOf::Time(time.parse().unwrap()));
    let model = (
        paid().fold_cached(Cached::new("total", 1), 0, add),
        paid().latest().map(|last| last.into_iter().fold(0, add)),
        paid().fold_stored(Vec::new(), |seen, _, stored| [seen, vec![stored.clone()]].concat()),
    )
        .combine();
    for (as_of, total, last, count) in [
        (second, 3, 2, 2),
        (before(0), 3, 2, 2),
        (before(1), 1, 1, 1),
        (at("1960-01-01T00:00:00Z"), 0, 0, 0),
        (NOTHING.into(), 0, 0, 0),
        (at("2999-01-01T00:00:00Z"), 7, 4, 3),
    ] {
        assert_eq!(
            model.state_as_of(client, boundary, as_of).await.unwrap(),
            (total, last, events[..count].to_vec())
        );
        assert_eq!(paid().fold(0, add).state_as_of(client, boundary, as_of).await.unwrap(), total);
        assert_eq!(model.state(client, boundary).await.unwrap().0, 7);
    }

    let limit = v1::ChangeBoundaryRequest {
        name: boundary.into(),
        max_events: Some(1),
        confirm: true,
        ..Default::default()
    };
    client.change_boundary(limit).await.unwrap();
    when_there_are(&test, 1).await;
    for as_of in [second, before(1)] {
        let state = model.state_as_of(client, boundary, as_of).await;
        let Err(CommandError::Failed(DecideError::Client(Error::Api(refusal)))) = state else {
            panic!("{state:?}")
        };
        assert!(matches!(refusal, ApiError::HistoryRemoved { .. }), "{refusal}");
    }
}

#[tokio::test]
async fn the_result_of_an_append_gives_the_state_just_after_it() {
    let Fixture { client, boundary, .. } = &Fixture::start().await;
    let now = || Event::Paid { n: 1 }.encode().unwrap();
    let later = || now().delay(Duration::from_secs(3_600));
    let conditional = later().fire_if(query("@type=Sent"), NOTHING);
    let (model, mut results) = (Event::select(["Paid"]).fold(0, add), Vec::new());
    for events in
        [vec![now(), later()], vec![later(), now(), later()], vec![conditional], vec![later()], vec![now()]]
    {
        results.push(client.save(SaveRequest::new(*boundary).events(events)).await.unwrap());
    }
    client.cancel_scheduled(*boundary, results[0].log_position.unwrap()).await.unwrap();
    for (written, total) in results.iter().zip([1, 2, 2, 2, 3]) {
        assert_eq!(model.state_as_of(client, boundary, written).await.unwrap(), total);
    }
    client.cancel_scheduled(*boundary, results[3].log_position.unwrap()).await.unwrap();
    let refusal = model.state_as_of(client, boundary, &results[3]).await.unwrap_err();
    assert!(refusal.to_string().contains("gone or were moved"), "{refusal}");
}
