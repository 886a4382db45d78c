//! Erasure as an operator uses it.

use std::time::Duration;

use serde_json::json;

use super::*;

impl Operator {
    async fn events(&self, arguments: &str) -> Vec<Value> {
        self.ok(arguments).await.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    async fn erasure_state(&self) -> Option<v1::ErasureState> {
        self.client.list_erasures("").await.expect("listed").first().map(v1::Erasure::state)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_manual_works_as_printed_and_a_scrub_follows_by_itself() {
    let operator = Operator::new().await;
    let blocks = include_str!("../../../../docs/operations/erasure.md")
        .split("```sh\n")
        .skip(1)
        .map(|block| block.split("```").next().unwrap());
    for block in blocks.filter(|block| !block.contains("cluster scrub")) {
        operator.shell.ok(&format!("set -e; export TIDEMARK_URL={}\n{block}", operator.address)).await;
    }
    let [erasure] = &operator.client.list_erasures("shop").await.unwrap()[..] else { panic!("one erasure") };
    assert_eq!((erasure.events, erasure.contexts, &*erasure.reference), (2, 1, "T-4711"));
    let events = operator.events("read shop").await;
    assert_eq!(
        (&events[0]["data"], &events[0]["erasure"]),
        (&json!({"customer": "c-7"}), &json!(erasure.id))
    );
    assert_eq!(events[1]["data"], json!({"customer": "c-7", "order": "o-1", "total": 30}));
    let context = operator.ok(&format!("context shop {}", events[0]["write_id"])).await;
    assert!(
        context.contains("none: email exists") && context.contains("an erasure has replaced"),
        "{context}"
    );
    let audit = operator.ok("audit").await;
    assert!(audit.contains("ErasureFinished") && !audit.contains("c-7"), "{audit}");

    // The address is free again, and a replay spares the customer who returns.
    operator.ok("put shop CustomerRegistered customer=c-7 email=ann@example.org --expect 'none: email=ann@example.org'").await;
    let replayed = operator.ok("erase --replay erasures.ndjson --yes").await;
    assert!(
        replayed.contains("changed 0 events") && replayed.contains("spared 1 matching event"),
        "{replayed}"
    );
    assert_eq!(operator.json("count shop email=ann@example.org").await["count"], 1);
    wait_until("it is scrubbed", async || operator.erasure_state().await == Some(v1::ErasureState::Scrubbed))
        .await;

    operator.ok("restore clean.tidemark --boundary shop --as cleaned && tidemark export cleaned --to lines && tidemark import lines --as imported").await;
    let imported = operator.events("read imported").await;
    assert_eq!((&imported[0]["data"], &imported[0]["erasure"]), (&events[0]["data"], &events[0]["erasure"]));
    operator.client.delete_boundary("shop").await.unwrap();
    wait_until("it is gone", async || operator.client.get_boundary("shop").await.is_err()).await;
    assert!(operator.ok("restore old.tidemark --boundary shop").await.contains("undoes the erasures"));
    operator.ok("erase --replay erasures.ndjson").await;
    assert_eq!(operator.json("count shop 'email exists'").await["count"], 1);
    let replayed = operator.events("erase --replay erasures.ndjson --yes --json").await;
    assert_eq!((&replayed[0]["events"], &replayed[0]["spared"]), (&json!(2), &json!(0)));
    assert_eq!(operator.events("read shop").await, events[..2]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_in_use_are_guarded_and_the_report_says_what_stays() {
    let operator = Operator::new().await;
    let line = json!({"event_id": "e1", "event_type": "Joined", "data": {"customer": "c-7", "home": {"town": "Kiel"}, "note": "ask ANN LEE", "name": "Ann Lee", "tag": ["email:a", "email:b", "seat:1"]}});
    std::fs::write(operator.shell.dir.path().join("one.ndjson"), line.to_string()).unwrap();
    operator.ok("boundary create orders && tidemark append orders one.ndjson").await;
    operator.ok("put orders Booked --expect 'none: tag=seat:2 or home.town=Ulm'").await;
    operator.ok("group create orders mailer --query 'note exists' --all").await;
    for (arguments, why) in [
        ("orders customer=c-7 --fields home", "--release home.town"),
        ("orders customer=c-7 --fields tag", "the condition of an append uses tag"),
        ("orders customer=c-7 --all-except customer,home,tag", "the group mailer uses note"),
        ("orders customer=c-7 --fields @data --release home,tag", "--release note"),
        ("orders customer=c-7 --fields @type", "always stay"),
        ("orders customer=c-7 --fields name=Ann", "NAME^=PREFIX"),
        ("orders customer=c-7 --fields name --reference C-7", "would be stored"),
        ("orders customer=c-7 --fields 'tag^=of:c-7'", "would be stored"),
        ("orders customer=c-7 --fields name --reference 'for Ann Lee'", "a value that the erasure removes"),
        ("orders customer=c-7 --fields name --id 7", "dry run"),
        ("orders customer=c-7 --fields name --record one.ndjson", "not a record of erasures"),
        ("tidemark_admin name=orders --fields name", "changing tidemark_admin"),
    ] {
        operator.fails(&format!("erase {arguments} --yes"), why).await;
    }
    assert_eq!(operator.erasure_state().await, None);

    let report = operator.json("erase orders customer=c-7 --fields 'name, tag^=email:' --yes").await;
    assert_eq!(
        report["removed"],
        json!([{"name": "name", "events": 1, "events_with_several": 0}, {"name": "tag", "events": 1, "events_with_several": 1}])
    );
    assert_eq!(report["kept"], json!(["field note"]));
    operator
        .fails(&format!("erase orders customer=c-7 --fields note --id {}", report["id"]), "other fields")
        .await;
    // Another file with the same event does not bring the fields back.
    let other = json!({"event_type": "Other", "data": {}});
    std::fs::write(operator.shell.dir.path().join("two.ndjson"), format!("{other}\n{line}")).unwrap();
    operator.ok("append orders two.ndjson").await;
    let events = operator.events("read orders --query customer=c-7").await;
    assert_eq!(Vec::from_iter(events.iter().map(|event| &event["data"]["tag"])), [&json!(["seat:1"])]);
}

/// The id of a dry run was only a time, and confirmed any other request.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_id_confirms_only_its_own_request_on_any_node_and_old_records_replay() {
    let mut operator = Operator::new().await;
    for name in ["orders", "other"] {
        create(&operator.client, boundary(name)).await;
        let events = (7..10)
            .map(|n| EventToSave::new("Joined", format!(r#"{{"customer":"c-{n}","name":"Ann Lee"}}"#)));
        operator.client.save(events.fold(SaveRequest::new(name), SaveRequest::event)).await.unwrap();
    }
    let planned = operator.json("erase orders customer=c-7 --fields name").await;
    let id = planned["id"].as_str().unwrap();
    operator.address = operator.cluster.address(operator.cluster.leader().await);
    let confirm = |request: &str| format!("erase {request} --id {id} --yes");
    for other in [
        "orders customer=c-8 --fields name",
        "orders customer=c-7 --fields @data",
        "other customer=c-7 --fields name",
    ] {
        operator.fails(&confirm(other), "belongs to a dry run with").await;
    }
    assert_eq!(operator.json(&confirm("orders customer=c-7 --fields name")).await["events"], 1);
    operator.fails(&confirm("orders customer=c-8 --fields name"), "belongs to a dry run with").await;
    assert_eq!(operator.json("count orders 'name exists'").await["count"], 2);

    // Earlier releases gave short ids, and took a reference with a removed value.
    let line = json!({
        "id": &id[..20], "boundary": "orders", "query": "customer=c-8", "fields": ["name"], "all_except": [], "release": [],
        "reference": "for Ann Lee",
    });
    std::fs::write(operator.shell.dir.path().join("old.ndjson"), line.to_string()).unwrap();
    let replayed = operator.events("erase --replay old.ndjson --yes --json").await;
    assert_eq!(
        (&replayed[0]["events"], &replayed[0]["kept"]),
        (&json!(1), &json!(["other events' field name"]))
    );
    assert!(!operator.ok("audit").await.contains("Ann Lee"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_erasure_says_so_and_another_node_finishes_it_without_the_leader() {
    let mut operator = Operator::new().await;
    create(&operator.client, boundary("orders")).await;
    for _ in 0..4 {
        let events = (0..1_000).map(|_| EventToSave::new("Joined", r#"{"email":"ann@example.org"}"#));
        operator.client.save(events.fold(SaveRequest::new("orders"), SaveRequest::event)).await.unwrap();
    }
    let command = "erase orders email=ann@example.org --fields email";
    let id = operator.json(command).await["id"].as_str().unwrap().to_owned();
    let query = Some(v1::Query { text: "email=ann@example.org".into(), ..Default::default() });
    let request = v1::EraseRequest {
        boundary: "orders".into(),
        query,
        fields: vec!["email".into()],
        id: id.clone(),
        confirm: true,
        ..Default::default()
    };
    tokio::select! {
        done = operator.client.erase(&request, Duration::from_secs(60)) => panic!("{done:?}"),
        () = async { while operator.erasure_state().await != Some(v1::ErasureState::Running) {} } => {}
    }
    wait_until("it is interrupted", async || {
        operator.erasure_state().await == Some(v1::ErasureState::Interrupted)
    })
    .await;

    let leader = operator.cluster.leader().await;
    operator.cluster.stop_node(leader).await;
    operator.address = operator.cluster.address((leader + 2) % 3);
    assert_eq!(operator.json(&format!("{command} --id {id} --yes")).await["events"], 4_000);
    assert_eq!(operator.json("count orders 'not email exists'").await["count"], 4_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn with_an_index_only_the_dry_run_searches_the_other_events_and_the_confirmation_says_so() {
    let operator = Operator::new().await;
    operator
        .ok("boundary create shop && tidemark index create shop by_customer --field customer:text --wait")
        .await;
    operator
        .ok("put shop Joined customer=c-7 'name=Ann Lee' && tidemark put shop Noted 'note=call Ann Lee'")
        .await;
    let query = tidemark_client::tag("customer").eq("c-7");
    let mut request = v1::EraseRequest {
        boundary: "shop".to_owned(),
        query: Some(query.into()),
        fields: vec!["name".to_owned()],
        ..Default::default()
    };
    let planned = operator.client.erase(&request, Duration::from_secs(60)).await.unwrap();
    let report = planned.report.unwrap();
    assert_eq!((report.kept, report.warnings), (vec!["other events' field note".to_owned()], Vec::new()));

    (request.id, request.confirm) = (planned.erasure.unwrap().id, true);
    let report = operator.client.erase(&request, Duration::from_secs(60)).await.unwrap().report.unwrap();
    assert_eq!((report.changed.unwrap().events, report.kept.len()), (1, 0));
    assert!(report.warnings[0].contains("the report of its dry run lists those"), "{:?}", report.warnings);
    assert_eq!(report.coded_warnings[0].code(), v1::WarningCode::SearchIncomplete);
    let left = operator.ok("read shop customer=c-7").await;
    assert!(left.contains("Joined") && !left.contains("Ann Lee"), "{left}");
}
