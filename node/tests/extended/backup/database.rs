//! How the doctor and backups treat a node's database.

use std::{process::Command, time::Duration};

use futures::StreamExt;
use tidemark_client::{EventToSave, NOTHING, SaveRequest, tag, v1};
use tidemark_storage::{Batch, BoundaryHash, Direction, Durability, tables};

use super::{order, tidemark};
use crate::support::{Cluster, boundary, create};

/// The doctor found nothing wrong as long as each row that was left had its checksum.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_doctor_and_a_start_notice_rows_that_the_disk_has_lost() {
    let mut source = Cluster::start(1, |_| {}).await;
    let client = source.client(0).await;
    create(&client, boundary("orders")).await;
    let definition = Some(v1::GroupDefinition { name: "billing".to_owned(), ..Default::default() });
    let group = v1::CreateGroupRequest {
        boundary: "orders".to_owned(),
        definition,
        after_position: None,
        confirm: false,
    };
    client.create_group(group).await.expect("created");
    for number in 0..3 {
        client.save(SaveRequest::new("orders").event(order(number))).await.expect("saved");
    }
    source.stop_node(0).await;
    let config = source.config(0).clone();
    let engine = tidemark_storage::by_name("sqlite", &Default::default()).expect("an engine");
    let losses = [
        (tables::CONSUMER_GROUPS, Direction::Ascending, "is not what the log has written"),
        (tables::EVENTS, Direction::Descending, "the boundary orders holds 2 events"),
    ];
    for (table, end, expected) in losses {
        {
            let db = engine.open(&config.data_dir.join("kv/db-1")).expect("opened");
            let view = db.snapshot().expect("a view");
            let mut rows =
                view.rows(&tables::boundary_range(table, BoundaryHash::of("orders")), end).expect("readable");
            let mut batch = Batch::new();
            batch.delete(rows.next().expect("a row").expect("readable").0);
            db.commit(batch, Durability::Flushed).expect("committed");
        }
        let (code, printed) = tidemark(&["doctor", config.data_dir.to_str().expect("text")]).await;
        assert!(code == Some(1) && printed.contains(expected), "{printed}");
    }
    let refusal = tidemark_node::node::Node::start(config).await.map(drop).expect_err("it is refused");
    assert!(refusal.to_string().contains("the boundary orders lacks an event"), "{refusal}");
}

/// Old pages of indexes, keys and tracked sources changed answers, and the doctor found nothing wrong once the log was cut.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_doctor_notices_each_row_that_a_save_has_lost() {
    let mut source = Cluster::start(1, |_| {}).await;
    let client = source.client(0).await;
    create(&client, boundary("orders")).await;
    let hour = Duration::from_secs(3_600);
    // These events share a row of the index, which sorts last.
    let events = [0; 3].map(|_| EventToSave::new("ZZZ", "{}").ttl(hour));
    let save = SaveRequest::new("orders").events(events).event(EventToSave::new("Later", "{}").delay(hour));
    client.save(save).await.expect("saved");
    let save = SaveRequest::new("orders").event(EventToSave::new("Decided", "{}")).tracking("feed", 1);
    client.save(save.observe(tag("a").eq("1"), NOTHING)).await.expect("saved");
    source.stop_node(0).await;
    let directory = source.config(0).data_dir.clone();
    let examine = async || tidemark(&["doctor", directory.to_str().expect("text")]).await;
    let engine = tidemark_storage::by_name("sqlite", &Default::default()).expect("an engine");
    let open = || engine.open(&directory.join("kv/db-1")).expect("opened");
    let of_orders = |table| tables::boundary_range(table, BoundaryHash::of("orders"));
    let of_event_types = tables::prefix_range(&[tables::INDEX_ENTRIES, 1]);
    for (range, expected) in [
        (of_event_types, "an index of the boundary orders lacks the event"),
        (tables::table_range(tables::SCHEDULE), "the schedule lacks the event"),
        (tables::event_expiry_from(0), "lacks the expiry of the event"),
        (tables::idempotency_expiry_from(0), "are listed for their expiry"),
        (of_orders(tables::IDEMPOTENCY), "an idempotency key is missing"),
        (of_orders(tables::TRACKING), "lacks the position of a tracked source"),
        (of_orders(tables::WRITE_CONTEXTS), "lacks a write context"),
    ] {
        let (mut loss, mut repair) = (Batch::new(), Batch::new());
        {
            let db = open();
            let view = db.snapshot().expect("a view");
            let mut rows = view.rows(&range, Direction::Descending).expect("readable");
            let (key, value) = rows.next().expect("a row").expect("readable");
            loss.delete(key.clone());
            repair.put(key, value);
            db.commit(loss, Durability::Flushed).expect("committed");
        }
        let (code, printed) = examine().await;
        assert!(code == Some(1) && printed.contains(expected), "{expected}: {printed}");
        open().commit(repair, Durability::Flushed).expect("committed");
    }
    assert_eq!(examine().await.0, Some(0));
}

/// Earlier builds left such entries when a snapshot arrived during the removal of an index, and their scrubs copied them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_doctor_reports_entries_of_a_dropped_index_and_a_scrub_removes_them() {
    const ADDRESS: &str = "ann@example.org";
    let mut source = Cluster::start(1, |_| {}).await;
    let client = source.client(0).await;
    create(&client, boundary("orders")).await;
    client.save(SaveRequest::new("orders").event(order(1))).await.expect("saved");
    source.stop_node(0).await;
    let directory = source.config(0).data_dir.clone();
    let engine = tidemark_storage::by_name("sqlite", &Default::default()).expect("an engine");
    let mut orphans = Batch::new();
    for index_id in [1_000_u64, 1_001] {
        let prefix = [&[tables::INDEX_ENTRIES, 0][..], &index_id.to_be_bytes()].concat();
        orphans.put([&prefix, ADDRESS.as_bytes(), &[0; 16]].concat(), Vec::new());
    }
    let db = engine.open(&directory.join("kv/db-1")).expect("opened");
    db.commit(orphans, Durability::Flushed).expect("committed");
    drop(db);
    let examine = async || tidemark(&["doctor", directory.to_str().expect("text")]).await;
    let is_in_files = || {
        let search = Command::new("grep").args(["-rqF", ADDRESS]).arg(&directory).status();
        search.expect("grep runs").success()
    };
    let (code, printed) = examine().await;
    assert!(code == Some(1) && printed.contains("entries of 2 indexes"), "{printed}");
    assert!(is_in_files());

    source.start_node(0).await;
    let (code, printed) = tidemark(&["cluster", "scrub", "--wait", "--url", &source.address(0)]).await;
    assert_eq!(code, Some(0), "{printed}");
    source.stop_node(0).await;
    let (code, printed) = examine().await;
    assert_eq!(code, Some(0), "{printed}");
    assert!(!is_in_files());
}

/// Backups that overlapped let SQLite's WAL grow for ever.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_waits_for_another_one_that_keeps_the_wal_long() {
    let mut source = Cluster::start(1, |config| config.raft.snapshot_bytes_per_second = 1 << 30).await;
    let wal = source.config(0).data_dir.join("kv/db-1/kv.sqlite3-wal");
    let wal_bytes = || std::fs::metadata(&wal).expect("a WAL").len();
    let client = source.client(0).await;
    create(&client, boundary("orders")).await;
    let text: String = (0..8_000_u32).map(|part| blake3::hash(&part.to_le_bytes()).to_string()).collect();
    let large =
        || SaveRequest::new("orders").event(EventToSave::new("Large", format!(r#"{{"text":"{text}"}}"#)));
    // More than the buffers on the way take, so that a backup which is not read keeps its view.
    for _ in 0..60 {
        client.save(large()).await.expect("saved");
    }
    let other = source.client(0).await;
    let first = other.take_backup(Default::default()).await.expect("it begins");
    for _ in 0..140 {
        client.save(large()).await.expect("saved");
    }
    let mut second = client.take_backup(Default::default()).await.expect("it is not refused");
    let mut next = async || second.next().await.expect("a message").expect("no error").data;
    assert!(next().await.is_empty(), "it waits");
    drop(first);
    while next().await.is_empty() {}
    assert!(wal_bytes() <= 32 << 20, "{}", wal_bytes());
}
