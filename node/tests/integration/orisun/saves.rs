use futures::future::join_all;
use prost::Message;
use tidemark_client::{ApiError, EventToSave, Options, SaveRequest};
use tidemark_local_cluster as processes;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn both_write_calls_save_what_reads_return() {
    let (_cluster, program, client) = start(1, |_| {}).await;
    let with = |data: &str, metadata: &str| pb::EventToSave {
        metadata: metadata.to_owned(),
        ..event("Placed", data)
    };
    let old = program
        .save_if(None, vec![with("", "null"), with(r#"{ "n": 1.50 }"#, r#"{"by":"é"}"#)])
        .await
        .unwrap();
    let observed = [(query("n", "1.5"), old)];
    let new = program.save_v2(&observed, r#"{"n":2}"#).await.unwrap();
    let binary = EventToSave::new("Scanned", "PNG").content_type("image/png");
    client.save(SaveRequest::new(ORDERS).event(binary)).await.unwrap();

    let events = program.all().await;
    let bodies = Vec::from_iter(events.iter().map(|event| (&*event.data, &*event.metadata)));
    assert_eq!(bodies[..3], [("{}", "{}"), (r#"{ "n": 1.50 }"#, r#"{"by":"é"}"#), (r#"{"n":2}"#, "{}")]);
    let wrapped: serde_json::Value = serde_json::from_str(bodies[3].0).unwrap();
    assert_eq!(wrapped, serde_json::json!({"__contentType": "image/png", "__base64": "UE5H"}));
    assert_eq!((events[1].position, events[2].position), (Some(old), new.log_position));
    assert_eq!(
        (&*events[2].event_id, &*events[2].event_type, &events[2].write_id),
        ("e", "Placed", &new.write_id)
    );

    let context = async |write_id: &str| {
        let request =
            pb::GetWriteContextRequest { boundary: ORDERS.to_owned(), write_id: write_id.to_owned() };
        program
            .store()
            .get_write_context(program.request(request))
            .await
            .map(|found| found.into_inner().consistency)
    };
    let stored = context(&new.write_id).await.unwrap();
    assert_eq!(
        (stored[0].position, &*stored[0].query.as_ref().unwrap().criteria[0].tags[0].key),
        (Some(old), "n")
    );
    assert_eq!(context(&events[0].write_id).await.unwrap(), []);
    refused(context("5:3").await, Code::NotFound, "5:3");
    refused(context("five").await, Code::InvalidArgument, "write_id");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_is_recognised_by_every_client() {
    let (cluster, program, _) = start(1, |_| {}).await;
    let Position { commit_position, prepare_position } = program.save("Placed", r#"{"order":"1"}"#).await;
    let message = format!(
        "OptimisticConcurrencyException:StreamVersionConflict: Expected (-1, -1), Actual ({commit_position}, {prepare_position}) \
         [AlreadyExists]"
    );
    let for_java = format!("{message}; Expected 0, Actual {prepare_position}");
    for (program, message) in
        [(program, message), (Program::at(&cluster.address(0), "grpc-java-netty/1.75.0"), for_java)]
    {
        let status = program.save_v2(&[(query("order", "1"), NO_MATCH)], "{}").await.unwrap_err();
        assert_eq!((status.code(), status.message()), (Code::AlreadyExists, &*message));
        let details = tonic_types::Status::decode(status.details()).unwrap();
        assert_eq!((details.code, details.message), (Code::AlreadyExists as i32, message), "Go reads these");
        assert!(matches!(ApiError::from(status), ApiError::ContextConflict { .. }));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_save_without_criteria_is_unconditional() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    program.save("Placed", "{}").await;
    for expected in [None, Some(NO_MATCH), Some(at(7, 7))] {
        for subset in [None, Some(pb::Query::default())] {
            program.save_if(expecting(expected, subset), vec![event("Placed", "{}")]).await.unwrap();
        }
    }
    assert_eq!(program.all().await.len(), 7);
    refused(
        program.save_v2(&[(pb::Query::default(), NO_MATCH)], "{}").await,
        Code::InvalidArgument,
        "consistency[0].query",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_save_without_a_position_expects_no_match() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    let save = || {
        program.save_if(expecting(None, Some(query("order", "1"))), vec![event("Placed", r#"{"order":"1"}"#)])
    };
    save().await.unwrap();
    refused(save().await, Code::AlreadyExists, "Expected (-1, -1)");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_position_behind_the_latest_match_is_a_conflict() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    let (matching, later) =
        (program.save("Placed", r#"{"order":"1"}"#).await, program.save("Placed", "{}").await);
    refused(
        program.save_v2(&[(query("order", "1"), later)], "{}").await,
        Code::AlreadyExists,
        "StreamVersionConflict",
    );
    program.save_v2(&[(query("order", "1"), matching)], "{}").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_saves_on_one_context_one_commits() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    for order in 0..20 {
        let (context, data) = (query("order", &order.to_string()), format!(r#"{{"order":{order}}}"#));
        let observed = [(context.clone(), NO_MATCH)];
        let (old, new) = tokio::join!(
            program.save_if(expecting(Some(NO_MATCH), Some(context)), vec![event("Placed", &data)]),
            program.save_v2(&observed, &data)
        );
        let codes = Vec::from_iter([old.err(), new.err()].into_iter().flatten().map(|status| status.code()));
        assert_eq!(codes, [Code::AlreadyExists]);
    }
    assert_eq!(program.all().await.len(), 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_save_during_a_change_of_leaders_is_written_once() {
    // A leader that stops in order leaves no outcome unknown, so these nodes are processes.
    let directory = tempfile::tempdir().unwrap();
    let options = processes::ClusterOptions {
        program: env!("CARGO_BIN_EXE_tidemark").into(),
        directory: directory.path().to_owned(),
        nodes: 3,
        arguments: vec!["--engine=sqlite".to_owned(), "--server-request-timeout-ms=60000".to_owned()],
    };
    let mut cluster = processes::Cluster::new(options).unwrap();
    let leader = cluster.start_all(PATIENCE).await.unwrap();
    let follower = cluster.client_address(leader % 3 + 1);
    create(&Client::connect(Options::new([&*follower])).await.unwrap(), boundary(ORDERS)).await;
    let (program, stop) = (Program::at(&follower, "grpc-go/1.75.0"), tokio::sync::watch::Sender::new(false));
    let writer = async |writer: usize| {
        let mut saved = Vec::new();
        while !*stop.borrow() {
            let id = format!("{writer}-{}", saved.len());
            let (data, observed) = (format!(r#"{{"id":"{id}"}}"#), [(query("id", &id), NO_MATCH)]);
            // Without its key, a repeat would conflict with the first attempt, or double it.
            saved.push(program.save_v2(&observed[..writer % 2], &data).await.unwrap().log_position.unwrap());
        }
        saved
    };
    let failover = async {
        wait_until("saves are under way", async || program.all().await.len() > 32).await;
        cluster.kill(leader).await.unwrap();
        program.save("Ended", "{}").await;
        stop.send_replace(true);
    };
    let (saved, ()) = tokio::join!(join_all((0..16).map(writer)), failover);
    let mut saved = saved.concat();
    saved.sort_by_key(|position| (position.commit_position, position.prepare_position));
    let placed = pb::GetEventsRequest {
        query: Some(query("eventType", "Placed")),
        ..page(None, 10_000, Direction::Asc)
    };
    assert_eq!(positions(&program.read(placed).await.unwrap()), saved);
}

#[tokio::test(flavor = "multi_thread")]
async fn event_type_in_a_query_means_the_type() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    let placed = program.save("Placed", "{}").await;
    program.save("Paid", "{}").await;
    for key in ["eventType", "__eventType"] {
        let request =
            pb::GetEventsRequest { query: Some(query(key, "Placed")), ..page(None, 10, Direction::Asc) };
        assert_eq!(positions(&program.read(request).await.unwrap()), [placed]);
        refused(
            program.save_v2(&[(query(key, "Paid"), NO_MATCH)], "{}").await,
            Code::AlreadyExists,
            "Conflict",
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_with_another_event_type_is_refused() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    for data in [r#"{"eventType":"Paid"}"#, r#"{"event\u0054ype":"Paid"}"#, r#"{"eventType":1}"#] {
        refused(program.save_v2(&[], data).await, Code::InvalidArgument, "orisun.event_type_key");
    }
    for data in [r#"{"eventType":"Pl\u0061ced"}"#, r#"{"cause":{"eventType":"Paid"}}"#] {
        program.save_v2(&[], data).await.unwrap();
    }

    let (_cluster, program, _) = start(1, |config| config.orisun.event_type_key.clear()).await;
    let own = program.save("Placed", r#"{"eventType":"Paid"}"#).await;
    program.save_v2(&[(query("eventType", "Paid"), own)], "{}").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn positions_stay_below_two_to_the_53() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    let saved = program.save("Placed", "{}").await;
    let request = program.request(pb::GetBoundaryRequest { name: ORDERS.to_owned() });
    let created = program.admin().get_boundary(request).await.unwrap().into_inner().boundary.unwrap();
    for position in [saved, created.definition_position.unwrap(), created.status_position.unwrap()] {
        assert!(
            [position.commit_position, position.prepare_position]
                .iter()
                .all(|part| (1..1 << 53).contains(part))
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_beyond_a_limit_is_refused_before_it_is_decoded() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    // Its decoded form would fail on the missing boundary.
    let request =
        pb::SaveEventsRequest { events: vec![pb::EventToSave::default(); 500_000], ..Default::default() };
    refused(program.store().save_events(request).await, Code::InvalidArgument, "max_events_per_save");
    let consistency = vec![pb::ConsistencyObservation::default(); 500_000];
    let request = pb::SaveEventsV2Request { consistency, ..Default::default() };
    refused(program.store().save_events_v2(request).await, Code::InvalidArgument, "max_observations");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_save_waits_for_room_within_its_deadline() {
    let (_cluster, program, client) = start(1, |_| {}).await;
    let quota = tidemark_proto::v1::Quota { events_per_second: 100, ..Default::default() };
    client.set_quota(ORDERS, quota).await.unwrap();
    let began = std::time::Instant::now();
    for _ in 0..3 {
        program.save_if(None, vec![event("Placed", "{}"); 100]).await.unwrap();
    }
    assert!(began.elapsed().as_millis() > 500, "the quota has held one back");
}

/// Conditions on `__metadata`, and `ne` on an array, matched nothing and so let every save through.
#[tokio::test(flavor = "multi_thread")]
async fn a_condition_matches_what_it_matches_in_orisun_or_is_refused() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    let asked = |key: &str, operator: &str, value: &str| {
        let tag = pb::Tag { key: key.to_owned(), operator: operator.to_owned(), value: value.to_owned() };
        pb::Query { criteria: vec![pb::Criterion { tags: vec![tag] }] }
    };
    let read = async |query| {
        program.read(pb::GetEventsRequest { query: Some(query), ..page(None, 9, Direction::Asc) }).await
    };
    let mut differing = Vec::new();
    for data in [r#"{"seat":"b"}"#, r#"{"seat":["a"]}"#, r#"{"seat":{"row":1}}"#] {
        differing.push(program.save("Paid", data).await);
    }
    for data in [r#"{"seat":"a"}"#, r#"{"seat":null}"#, "{}"] {
        program.save("Paid", data).await;
    }
    let other_seat = asked("seat", "ne", "a");
    assert_eq!(positions(&read(other_seat.clone()).await.unwrap()), differing);
    refused(
        program.save_v2(&[(other_seat.clone(), differing[0])], "{}").await,
        Code::AlreadyExists,
        "Actual",
    );
    let write_id = program.save_v2(&[(other_seat.clone(), differing[2])], "{}").await.unwrap().write_id;
    let context = program.request(pb::GetWriteContextRequest { boundary: ORDERS.to_owned(), write_id });
    let stored = program.store().get_write_context(context).await.unwrap().into_inner().consistency;
    assert_eq!(stored[0].query, Some(other_seat));

    for (query, is_readable) in [
        (asked("__metadata", "ne", "{}"), false),
        (asked("__writeId", "eq", "5:4"), false),
        (asked("__dateCreated", "", "2024-01-01T00:00:04Z"), false),
        (asked("seat", "ne", "[]"), true),
        (asked("seat", "eq", r#"{"row": 1}"#), true),
    ] {
        let why = "cannot be evaluated as Orisun would";
        refused(program.save_v2(&[(query.clone(), NO_MATCH)], "{}").await, Code::InvalidArgument, why);
        let old = program.save_if(expecting(None, Some(query.clone())), vec![event("Paid", "{}")]);
        refused(old.await, Code::InvalidArgument, why);
        assert_eq!(read(query.clone()).await.is_ok(), is_readable);
        if !is_readable {
            refused(
                next(&mut program.subscribe("s", None, Some(query)).await).await,
                Code::InvalidArgument,
                why,
            );
        }
    }
    program.save_v2(&[(query("seat", "[front]"), NO_MATCH)], "{}").await.expect("it is no array");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_strict_boundary_refuses_each_slip() {
    use crate::event_types::strict::{SLIPS, make_strict};

    let (_cluster, program, client) = start(1, |_| {}).await;
    make_strict(&client, ORDERS).await;
    for (text, why) in SLIPS.into_iter().chain([("account.id=a", "which a key does not enter")]) {
        let text = text.replace("@type", "__eventType");
        let pairs = text.split(" and ").filter_map(|pair| pair.split_once('='));
        let tags = pairs.flat_map(|(key, value)| criterion(key, value).tags).collect();
        let condition = expecting(None, Some(pb::Query { criteria: vec![pb::Criterion { tags }] }));
        refused(program.save_if(condition, vec![event("Spent", "{}")]).await, Code::InvalidArgument, why);
    }
}
