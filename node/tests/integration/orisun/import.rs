use std::{ops::Range, sync::Arc};

use parking_lot::Mutex;
use tidemark_orisun::pb::event_store_server::{EventStore, EventStoreServer};
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::Response;

use super::*;
use crate::support::shell::Shell;

/// 2024-01-01
const FIRST_SECOND: i64 = 1_704_067_200;

/// An old release of Orisun on PostgreSQL, which serves nothing but pages of `orders`.
#[derive(Clone, Default)]
struct Orisun {
    events: Arc<Mutex<Vec<pb::Event>>>,
    /// It fails the pages that begin at this event or later.
    fails_from: Arc<Mutex<Option<usize>>>,
    /// The prepare positions that an open transaction hides from ascending reads.
    hidden: Arc<Mutex<Range<i64>>>,
}

#[tonic::async_trait]
impl EventStore for Orisun {
    async fn get_events(
        &self,
        request: Request<pb::GetEventsRequest>,
    ) -> Result<Response<pb::GetEventsResponse>, Status> {
        let expected = format!("Basic {}", BASE64_STANDARD.encode("admin:changeit"));
        if request.metadata().get("authorization").is_none_or(|header| header != &expected) {
            return Err(Status::unauthenticated("invalid credentials"));
        }
        let (request, events) = (request.into_inner(), self.events.lock());
        let order = |position: Option<Position>| position.map(|at| (at.commit_position, at.prepare_position));
        let (from, count) = (order(request.from_position), request.count as usize);
        let events = if request.boundary != ORDERS {
            return Err(Status::failed_precondition("it is not active"));
        } else if count > 1_500 {
            return Err(Status::resource_exhausted("the message is too large"));
        } else if request.direction() == Direction::Desc {
            events
                .iter()
                .rev()
                .filter(|event| from.is_none() || order(event.position) <= from)
                .take(count)
                .cloned()
                .collect()
        } else {
            let first = events.partition_point(|event| order(event.position) < from);
            if self.fails_from.lock().is_some_and(|failing| first >= failing) {
                return Err(Status::unavailable("it is restarting"));
            }
            let hidden = self.hidden.lock();
            let is_shown =
                |event: &&pb::Event| !hidden.contains(&event.position.unwrap_or_default().prepare_position);
            events[first..].iter().filter(is_shown).take(count).cloned().collect()
        };
        Ok(Response::new(pb::GetEventsResponse { events }))
    }
}

impl Orisun {
    /// Saves have three events, each a second after the one before. The first has the prepare position 0.
    fn add(&self, count: usize) {
        let mut events = self.events.lock();
        let first = i64::try_from(events.len()).expect("few");
        events.extend((first..).take(count).map(|number| pb::Event {
            event_id: format!("e{number}"),
            event_type: "Placed".to_owned(),
            data: format!(r#"{{"order":{number}}}"#),
            metadata: r#"{"by":"shop"}"#.to_owned(),
            position: Some(at(2 + 3 * (number / 3), number)),
            date_created: Some(prost_types::Timestamp { seconds: FIRST_SECOND + number, nanos: 5_000_000 }),
            write_id: String::new(),
        }));
    }

    /// A shell in which `copy` is the command that imports from this server into `cluster`.
    async fn serve(&self, cluster: &Cluster) -> impl AsyncFn(&str) -> (bool, String) + use<> {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let (from, url, shell) =
            (listener.local_addr().expect("an address"), cluster.address(0), Shell::new());
        let server = tonic::transport::Server::builder().add_service(EventStoreServer::new(self.clone()));
        tokio::spawn(server.serve_with_incoming(TcpListenerStream::new(listener)));
        std::fs::write(shell.dir.path().join("password"), "\u{feff}changeit\r\n").expect("it is written");
        let copy =
            format!(r#"copy() {{ tidemark import-orisun --from {from} --password-file password "$@"; }}"#);
        async move |line| shell.run(&format!("export TIDEMARK_URL={url}; {copy}; {line}")).await
    }
}

#[track_caller]
fn prints((succeeds, printed): (bool, String), expected: bool, text: &str) {
    assert!(succeeds == expected && printed.contains(text), "{printed}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copied_store_keeps_positions_dates_and_checkpoints() {
    let (cluster, old) = (Cluster::start(1, |_| {}).await, Orisun::default());
    let (run, program) = (old.serve(&cluster).await, Program::of(&cluster, 0));
    old.add(4_000);
    *old.fails_from.lock() = Some(2_900);
    prints(run("copy -b orders --prepare").await, false, "it is restarting");
    *old.fails_from.lock() = None;
    prints(run("copy -b orders --prepare").await, true, "has 4,000 events so far");
    refused(program.save_v2(&[], "{}").await, Code::FailedPrecondition, "is not active");
    // The next event continues a save, and nothing long before it is read again.
    old.add(500);
    let first = old.events.lock().remove(0);
    prints(run("copy -b orders --prepare").await, true, "has 4,500 events so far");
    old.events.lock().insert(0, first);
    prints(
        run("copy -b orders").await,
        true,
        "boundary orders is active, and has the 4,500 events of Orisun",
    );
    assert_eq!(program.all().await, *old.events.lock());

    refused(
        program.save_v2(&[(query("order", "0"), at(2, 1))], "{}").await,
        Code::AlreadyExists,
        "Actual (2, 0)",
    );
    let new = program.save_v2(&[(query("order", "0"), at(2, 0))], "{}").await.unwrap().log_position.unwrap();
    let mut subscription = program.subscribe("mailer", Some(at(4_499, 4_498)), None).await;
    assert_eq!(
        (next(&mut subscription).await.unwrap(), next(&mut subscription).await.unwrap()),
        (at(4_499, 4_499), new)
    );
    prints(run("copy -b orders").await, true, "has the 4,500 events of Orisun");
}

#[tokio::test(flavor = "multi_thread")]
async fn copied_events_are_found_by_their_dates_and_the_id_zero_is_delivered() {
    let (cluster, old) = (Cluster::start(1, |_| {}).await, Orisun::default());
    let (run, program, client) =
        (old.serve(&cluster).await, Program::of(&cluster, 0), cluster.client(0).await);
    old.add(6);
    prints(run("copy -b orders").await, true, "is active");
    let new = program.save("Placed", "{}").await;
    let since = async |date: &str| {
        let tag =
            pb::Tag { key: "__dateCreated".to_owned(), operator: "gte".to_owned(), value: date.to_owned() };
        let query = Some(pb::Query { criteria: vec![pb::Criterion { tags: vec![tag] }] });
        positions(
            &program.read(pb::GetEventsRequest { query, ..page(None, 10, Direction::Asc) }).await.unwrap(),
        )
    };
    assert_eq!(since("2024-01-01T00:00:04").await, [at(5, 4), at(5, 5), new]);
    assert_eq!(since("1990").await.len(), 7);
    prints(run("tidemark read orders --from 2/0 --follow --limit 1").await, true, r#""e0""#);

    prints(run("tidemark group create -b orders billing --all").await, true, "");
    let request = tidemark_proto::v1::GetGroupRequest {
        boundary: ORDERS.to_owned(),
        name: "billing".to_owned(),
        consistency: None,
    };
    let mut groups = tidemark_proto::v1::groups_client::GroupsClient::new(client.channel());
    let waited_ms = groups.get_group(request).await.unwrap().into_inner().group.unwrap().oldest_unsettled_ms;
    let age =
        std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs().abs_diff(FIRST_SECOND.unsigned_abs());
    assert!((waited_ms / 1_000).abs_diff(age) < 600, "{waited_ms}");
    let (succeeds, consumed) = run("tidemark consume -b orders -g billing --limit 7").await;
    assert!(succeeds && consumed.matches(r#""e0""#).count() == 1, "{consumed}");
    prints(run("tidemark group rewind -b orders billing --since 2024-01-01T00:00:04Z").await, true, "");
    prints(run("tidemark consume -b orders -g billing --limit 7").await, true, r#""e4""#);
    let newest = program.save("Shipped", "{}").await;
    prints(
        run("tidemark consume -b orders -g billing --limit 1").await,
        true,
        &newest.commit_position.to_string(),
    );
    prints(
        run("tidemark export -b orders --to o.ndjson && tidemark import o.ndjson --as again").await,
        true,
        "again is active",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_differs_or_cannot_be_made_opens_nothing() {
    let (cluster, old) = (Cluster::start(1, |_| {}).await, Orisun::default());
    let run = old.serve(&cluster).await;
    old.add(2_500);
    prints(run("copy").await, false, "name one with --boundary");
    prints(run("copy -b sales").await, false, "check --boundary");
    prints(run("copy -b orders --user eve").await, false, "check --user and --password-file");
    prints(run("tidemark boundary show orders").await, false, "does not exist");
    prints(
        run("tidemark boundary create taken; copy -b orders --as taken").await,
        false,
        "lacks the event at 2/0",
    );

    prints(run("copy -b orders --prepare").await, true, "2,500");
    let change = |change: fn(&mut pb::Event)| {
        let mut events = old.events.lock();
        events[4] = pb::Event { position: Some(at(5, 4)), ..events[5].clone() };
        change(&mut events[4]);
    };
    change(|event| event.data = r#"{"eventType":"Paid"}"#.to_owned());
    prints(run("copy -b orders").await, false, "it has another event at 5/4");
    prints(run("tidemark read orders").await, false, "");
    prints(
        run("copy -b orders --as renamed").await,
        true,
        "1 event of renamed has a field eventType that differs",
    );
    change(|event| event.data = r#"{"__secret":1}"#.to_owned());
    prints(
        run("copy -b orders --as reserved").await,
        false,
        r#"the event e5 at 5/4: its data has the field "__secret""#,
    );
    change(|event| event.position = Some(at(1_000_000_000_000, 4)));
    prints(run("copy -b orders --as foundation").await, false, "its position is out of range");
}

/// The comparison read as the copy did, so the boundary opened without the events that both had missed.
#[tokio::test(flavor = "multi_thread")]
async fn events_that_an_open_transaction_hides_keep_the_boundary_closed() {
    let (cluster, old) = (Cluster::start(1, |_| {}).await, Orisun::default());
    let (run, program) = (old.serve(&cluster).await, Program::of(&cluster, 0));
    old.add(30);
    for (name, hidden) in [("newest", 21..30), ("orders", 21..24)] {
        *old.hidden.lock() = hidden;
        prints(run(&format!("copy -b orders --as {name}")).await, false, "a descending read finds more");
    }
    refused(program.save_v2(&[], "{}").await, Code::FailedPrecondition, "is not active");
    *old.hidden.lock() = 0..0;
    prints(run("copy -b orders").await, true, "has the 30 events of Orisun");
}

/// Nothing was said before the programs had been stopped, and then the boundary stayed closed for hours.
#[tokio::test(flavor = "multi_thread")]
async fn dates_in_the_future_are_reported_while_the_programs_still_save() {
    let (cluster, old) = (Cluster::start(1, |_| {}).await, Orisun::default());
    let run = old.serve(&cluster).await;
    old.add(3);
    let (succeeds, printed) = run("copy -b orders --as past --prepare").await;
    assert!(succeeds && !printed.contains("future"), "{printed}");
    // The time zone was corrected after the second event.
    let now = std::time::SystemTime::now();
    for (event, hours) in old.events.lock().iter_mut().zip([8, 8, 0]) {
        event.date_created = Some((now + std::time::Duration::from_secs(hours * 3_600)).into());
    }
    prints(run("copy -b orders --prepare").await, true, "in the future, so it cannot open before");
}
