//! After a restore, a save that depended on a lost event once committed, and a subscriber continued without an error.

use serde_json::{Value, json};
use tidemark_client::{ApiError, Client, Error, EventToSave, Received, SaveRequest, event_type};
use tidemark_node::node::{force_new, restore};
use tidemark_proto::{query_text::parse_position, v1};
use tidemark_raft::backup::Reader;

use crate::{
    http,
    support::{Cluster, PATIENCE, boundary, create, shell::Shell, wait_until},
};

/// A cluster, and a directory that it shares with the others of its test.
struct Site<'a> {
    cluster: Cluster,
    client: Client,
    shell: &'a Shell,
}

impl<'a> Site<'a> {
    async fn of(cluster: Cluster, shell: &'a Shell) -> Self {
        let client = cluster.client(0).await;
        let site = Self { cluster, client, shell };
        wait_until("it has a nonce", async || site.info().await.cluster_identity.contains('-')).await;
        site
    }

    /// With the boundary `bank`.
    async fn new(shell: &'a Shell) -> Self {
        let site = Self::of(Cluster::start(1, |_| {}).await, shell).await;
        create(&site.client, boundary("bank")).await;
        site
    }

    async fn restored(shell: &'a Shell, file: &str, nodes: u64) -> Self {
        let file = std::fs::read(shell.dir.path().join(file)).expect("the backup is there");
        let cluster = Cluster::start(nodes, |config| {
            restore(Reader::open(&file[..]).expect("it is a backup"), config, |_| {})
                .expect("it is restored");
        });
        Self::of(cluster.await, shell).await
    }

    async fn info(&self) -> v1::GetServerInfoResponse {
        self.client.server_info().await.expect("the node answers")
    }

    fn line(&self, arguments: &str) -> String {
        format!("export TIDEMARK_URL={}; tidemark {arguments}", self.cluster.address(0))
    }

    async fn ok(&self, arguments: &str) -> String {
        self.shell.ok(&self.line(arguments)).await
    }

    async fn is_lost(&self, arguments: &str) {
        self.shell.fails(&self.line(arguments), "a restore has lost").await;
    }

    async fn save(&self, event_type: &str) -> String {
        let saved =
            self.client.save(SaveRequest::new("bank").event(EventToSave::new(event_type, "{}"))).await;
        text(saved.expect("saved").log_position.expect("a position"))
    }

    /// The last position that has survived, if a subscriber is refused after `position`.
    async fn lost(&self, position: &str) -> Option<v1::Position> {
        let request = v1::CatchUpSubscribeToEventsRequest {
            boundary: "bank".into(),
            after_position: parse_position(position),
            ..Default::default()
        };
        match self.client.subscribe(request).next().await {
            Ok(_) => None,
            Err(Error::Api(ApiError::HistoryLost { last_position, .. })) => Some(last_position),
            Err(error) => panic!("{error}"),
        }
    }

    async fn types(&self, arguments: &str) -> Vec<String> {
        let printed = self.ok(arguments).await;
        let events = printed.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        events.filter_map(|event| Some(event["event_type"].as_str()?.to_owned())).collect()
    }
}

fn text(position: v1::Position) -> String {
    format!("{}/{}", position.commit_position, position.prepare_position)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_request_with_a_lost_position_is_refused_and_one_that_survived_goes_on() {
    let shell = Shell::new();
    let old = Site::new(&shell).await;
    let opened = old.save("Opened").await;
    old.ok("backup --to backup").await;
    let first_lost = old.save("Deposited").await;
    let lost = old.save("Deposited").await;

    let new = Site::restored(&shell, "backup", 3).await;
    let first = new.save("Charged").await;
    new.ok("group create bank billing --all && tidemark subscribe bank --all --name ledger --resume --until-caught-up").await;
    for arguments in [
        "put bank Withdrawn --expect 'after P: @type=Deposited'",
        "put bank Withdrawn --expect 'P: @type=Deposited'",
        "subscribe bank --after P --until-caught-up",
        "subscribe bank --all --consistency P --until-caught-up",
        "read bank --from P",
        "read bank --consistency P",
        "count bank --consistency P",
        "group create bank late --after P",
        "group rewind bank billing --after P",
        "subscription rewind bank ledger --after P",
    ] {
        new.is_lost(&arguments.replace('P', &lost)).await;
    }
    new.is_lost(&format!("read bank --from {first_lost}")).await;
    let position = parse_position(&lost).unwrap();
    let committed = new.client.commit_position("bank", "ledger", position).await;
    assert!(matches!(&committed, Err(Error::Api(ApiError::HistoryLost { .. }))), "{committed:?}");
    let from =
        json!({"commitPosition": position.commit_position, "preparePosition": position.prepare_position});
    let api = http::Api::at(&new.cluster.address(2));
    let reminder = json!({
        "eventType": "Reminded", "data": {}, "delayMs": 60_000, "fireIf": [{"query": "@type=Deposited", "after": from}],
    });
    for (method, request) in [
        ("EventStore/GetEvents", json!({"boundary": "bank", "fromPosition": from, "count": 9})),
        ("EventStore/CountEvents", json!({"boundary": "bank", "fromPosition": from})),
        ("EventStore/SaveEvents", json!({"boundary": "bank", "events": [reminder]})),
    ] {
        let answer = api.ask(method, request).await;
        assert!(answer.status == 400 && answer.text.contains("HISTORY_LOST"), "{method}: {}", answer.text);
    }

    let last = new.lost(&lost).await.unwrap();
    // An old cluster that runs on without appends reaches such a head, which is after the new cluster's first event.
    let idle = v1::Position { commit_position: parse_position(&first).unwrap().commit_position + 1, ..last };
    assert_eq!(new.lost(&text(idle)).await, Some(last));
    for after in [&opened, &text(last)] {
        assert_eq!(
            new.types(&format!("subscribe bank --after {after} --until-caught-up")).await,
            ["Charged"]
        );
        new.ok(&format!("count bank --consistency {after}")).await;
    }
    let next = v1::Position { prepare_position: last.prepare_position + 1, ..last };
    for from in [&first, &text(next)] {
        assert_eq!(new.types(&format!("read bank --from {from}")).await, ["Charged"]);
    }
    new.ok(&format!("put bank Closed --expect 'after {opened}: @type=Deposited'")).await;
    let [ancestor] = &new.info().await.ancestors[..] else { panic!("one ancestor") };
    assert_eq!(ancestor.cluster_identity, old.info().await.cluster_identity);
    assert_eq!(ancestor.last_event_id, last.prepare_position.unsigned_abs());
    assert!(new.client.compare_replicas(PATIENCE).await.unwrap().equal);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_restore_of_a_chain_and_of_the_same_backup_knows_the_positions_of_the_others() {
    let shell = Shell::new();
    let first = Site::new(&shell).await;
    let opened = first.save("Opened").await;
    first.ok("backup --to first").await;
    let of_first = first.save("Deposited").await;

    let second = Site::restored(&shell, "first", 1).await;
    let kept = second.save("Charged").await;
    second.ok("backup --to second").await;
    let of_second = second.save("Deposited").await;

    let third = Site::restored(&shell, "second", 1).await;
    let of_third = third.save("Charged").await;
    assert_eq!([third.lost(&opened).await, third.lost(&kept).await, third.lost(&of_third).await], [None; 3]);
    let ends = [third.lost(&of_first).await, third.lost(&of_second).await];
    let ancestors = third.info().await.ancestors;
    assert_eq!(
        Vec::from_iter(ancestors.iter().map(|ancestor| ancestor.last_event_id)),
        ends.map(|end| end.expect("it is lost").prepare_position.unsigned_abs())
    );

    let again = Site::restored(&shell, "first", 1).await;
    for _ in 0..10 {
        again.save("Charged").await;
    }
    for position in [of_first, kept, of_second, of_third] {
        assert_eq!(again.lost(&position).await, ends[0], "{position}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_boundary_refuses_its_lost_positions_and_keeps_those_inside_a_range_of_the_cluster() {
    let shell = Shell::new();
    let old = Site::new(&shell).await;
    old.ok("backup --to early").await;
    let opened = old.save("Opened").await;
    old.ok("backup --to late").await;
    let lost = old.save("Deposited").await;

    let new = Site::restored(&shell, "early", 1).await;
    let replaced = new.save("Charged").await;
    let delete = async || {
        new.client.delete_boundary("bank").await.unwrap();
        wait_until("it is gone", async || new.client.get_boundary("bank").await.is_err()).await;
    };
    delete().await;
    create(&new.client, boundary("bank")).await;
    assert!(new.lost(&opened).await.is_some());

    delete().await;
    new.ok("restore late --boundary bank").await;
    let charged = new.save("Charged").await;
    assert_eq!([new.lost(&opened).await, new.lost(&charged).await], [None; 2]);
    for position in [lost, replaced] {
        new.is_lost(&format!("put bank Withdrawn --expect 'after {position}: @type=Deposited'")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_forced_cluster_refuses_what_only_the_others_had() {
    let shell = Shell::new();
    let mut old = Site::of(Cluster::start(3, |_| {}).await, &shell).await;
    create(&old.client, boundary("bank")).await;
    let opened = old.save("Opened").await;
    let identity = old.info().await.cluster_identity;
    wait_until("the first node has it", async || {
        old.types("read bank --consistency local").await == ["Opened"]
    })
    .await;
    old.cluster.stop_node(0).await;
    old.client = old.cluster.client(1).await;
    let lost = old.save("Deposited").await;
    for index in 1..3 {
        old.cluster.stop_node(index).await;
    }

    let config = old.cluster.config(0);
    force_new(config).await.expect("the node is stopped");
    (config.peer_listen, config.cluster.node_id) = (config.peer_address().cloned(), None);
    config.cluster.initial_members.clear();
    old.cluster.start_node(0).await;
    let new = Site::of(old.cluster, &shell).await;
    assert!(new.lost(&lost).await.is_some() && new.lost(&opened).await.is_none());
    assert_eq!(new.info().await.ancestors[0].cluster_identity, identity);
}

/// A heartbeat had moved the first subscriber past a lost event that it never got, and it was refused for that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_subscriber_is_refused_only_if_it_has_got_a_lost_event() {
    let shell = Shell::new();
    let mut site = Site::new(&shell).await;
    site.save("Opened").await;
    site.ok("backup --to backup").await;
    site.save("Deposited").await;
    site.save("Charged").await;
    let mut subscriptions = ["Opened", "Deposited"].map(|name| {
        site.client.subscribe(v1::CatchUpSubscribeToEventsRequest {
            boundary: "bank".into(),
            query: Some(event_type(name).into()),
            ..Default::default()
        })
    });
    for subscription in &mut subscriptions {
        while !matches!(subscription.next().await.unwrap(), Received::CaughtUp { .. }) {}
    }
    site.cluster.stop_node(0).await;
    let (config, file) = (site.cluster.config(0), std::fs::read(shell.dir.path().join("backup")).unwrap());
    config.data_dir.set_extension("restored");
    restore(Reader::open(&file[..]).unwrap(), config, |_| {}).unwrap();
    site.cluster.start_node(0).await;
    let site = Site::of(site.cluster, &shell).await;
    let next = parse_position(&site.save("Opened").await);

    let [unaffected, affected] = &mut subscriptions;
    assert!(matches!(unaffected.next().await.unwrap(), Received::Event(event) if event.position == next));
    assert!(matches!(affected.next().await, Err(Error::Api(ApiError::HistoryLost { .. }))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erasures_that_were_replayed_on_a_backup_are_listed_alike_whenever_that_was() {
    let shell = Shell::new();
    let old = Site::new(&shell).await;
    old.ok("put bank Opened account=a-1 name=Ada && tidemark backup --to backup").await;
    old.ok("boundary create later && tidemark put later Opened account=a-1 name=Ada").await;
    for name in ["bank", "later"] {
        old.ok(&format!("erase {name} account=a-1 --fields name --reference T7 --record record --yes")).await;
    }
    for (from, to) in [("backup", "clean"), ("backup", "other"), ("other", "twice")] {
        shell.ok(&format!("tidemark erase --replay record --backup {from} --to {to}")).await;
    }
    shell.ok("cmp clean other && cmp clean twice").await;
    let new = Site::restored(&shell, "clean", 1).await;
    for (name, events) in [("bank", 1), ("later", 0)] {
        let [listed] = &new.client.list_erasures(name).await.unwrap()[..] else { panic!("one erasure") };
        let original = old.client.list_erasures(name).await.unwrap().remove(0);
        assert_eq!(*listed, v1::Erasure { events, finished_at: original.until, ..original });
    }
}

#[cfg(feature = "orisun")]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_api_of_orisun_refuses_a_lost_position() {
    use tidemark_orisun::pb::{self, event_store_client::EventStoreClient};

    let shell = Shell::new();
    let old = Site::new(&shell).await;
    old.ok("backup --to backup").await;
    old.save("Opened").await;
    let v1::Position { commit_position, prepare_position } =
        parse_position(&old.save("Deposited").await).unwrap();
    let (boundary, lost) = ("bank".to_owned(), Some(pb::Position { commit_position, prepare_position }));
    let new = Site::restored(&shell, "backup", 1).await;
    let mut store = EventStoreClient::connect(format!("http://{}", new.cluster.address(0))).await.unwrap();

    let tags = vec![pb::Tag { key: "account".into(), value: "a".into(), ..Default::default() }];
    let query = Some(pb::Query { criteria: vec![pb::Criterion { tags }] });
    let event = pb::EventToSave {
        event_id: "e".into(),
        event_type: "Withdrawn".into(),
        data: "{}".into(),
        metadata: "{}".into(),
    };
    let save = pb::SaveEventsV2Request {
        boundary: boundary.clone(),
        events: vec![event],
        consistency: vec![pb::ConsistencyObservation { query, position: lost }],
    };
    let read = pb::GetEventsRequest {
        boundary: boundary.clone(),
        from_position: lost,
        count: 9,
        ..Default::default()
    };
    let subscribe =
        pb::CatchUpSubscribeToEventStoreRequest { boundary, after_position: lost, ..Default::default() };
    let mut events = store.catch_up_subscribe_to_events(subscribe).await.unwrap().into_inner();
    for status in [
        store.save_events_v2(save).await.unwrap_err(),
        store.get_events(read).await.unwrap_err(),
        events.message().await.unwrap_err(),
    ] {
        assert!(
            status.code() == tonic::Code::OutOfRange && status.message().contains("a restore has lost"),
            "{status}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_head_of_the_ancestor_is_lost_but_not_its_expired_scheduled_event() {
    let shell = Shell::new();
    let mut seconds = 2;
    let (held, new) = loop {
        let (old, began) = (Site::new(&shell).await, std::time::Instant::now());
        let held = old.ok(&format!("put bank Held --in {seconds}s --ttl 100ms")).await;
        old.ok("backup --to backup").await;
        let new = Site::restored(&shell, "backup", 1).await;
        // The event must expire after the restore, however slow the machine is.
        if began.elapsed().as_secs() < seconds {
            break (parse_position(held.trim()).unwrap(), new);
        }
        seconds *= 2;
    };
    assert_eq!(new.info().await.ancestors[0].last_event_id, held.prepare_position.unsigned_abs());
    wait_until("it is swept", async || {
        serde_json::from_str::<Value>(&new.ok("boundary show bank --json").await).unwrap()["events"] == 0
    })
    .await;
    let later = parse_position(&new.save("Charged").await).unwrap();
    assert_eq!(new.lost(&text(held)).await, None);
    let head = v1::Position { commit_position: later.commit_position, ..held };
    assert!(new.lost(&text(head)).await.is_some());
}
