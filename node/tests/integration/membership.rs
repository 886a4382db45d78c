//! Nodes that join, leave, take each other's place, and some that may not come back.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    time::{Duration, Instant},
};

use tidemark_client::{Client, EventToSave, Options, SaveRequest};
use tidemark_node::{
    config::{Address, Config},
    node::{Node, StartError, StopReason, force_new},
};
use tidemark_proto::{
    ApiError,
    v1::{
        GetClusterInfoResponse, MemberInfo, PromoteMember, RemoveMember, ReplaceMember, TransferLeadership,
        change_members_request::Change,
    },
};

use crate::support::{self, Cluster, PATIENCE, boundary, create, everything, wait_until};

fn numbered(number: usize) -> SaveRequest {
    let data = format!(r#"{{"number":{number}}}"#);
    SaveRequest::new("orders")
        .event(EventToSave::new("OrderPlaced", data).event_id(format!("event-{number}")))
}

async fn stored(client: &Client) -> Vec<String> {
    let (mut request, mut ids) = (everything("orders"), Vec::new());
    loop {
        let page = client.get_events(request.clone()).await.expect("the node answers");
        ids.extend(page.events.into_iter().map(|event| event.event_id));
        match page.next_position {
            Some(next) if page.has_more => request.from_position = Some(next),
            _ => return ids,
        }
    }
}

fn expected(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("event-{number}")).collect()
}

/// One node that others can join.
async fn one() -> Cluster {
    Cluster::start(1, |config| {
        config.peer_listen = Some(Address::new(&config.listen.host, config.listen.port + 100));
    })
    .await
}

fn find(info: &GetClusterInfoResponse, node_id: u64) -> Option<&MemberInfo> {
    info.members.iter().find(|member| member.node_id == node_id)
}

async fn until_member(client: &Client, node_id: u64, what: &str, is_so: impl Fn(&MemberInfo) -> bool) {
    wait_until(what, async || {
        let info = client.cluster_info().await.expect("the node answers");
        find(&info, node_id).is_some_and(&is_so)
    })
    .await;
}

async fn until_stores_are_known(client: &Client) {
    wait_until("the leader hears all stores", async || {
        let info = client.cluster_info().await.expect("the node answers");
        info.members.iter().all(|member| !member.store_id.is_empty())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_learner_gets_the_old_log_at_the_rate_of_snapshots() {
    const BYTES: usize = 128 << 10;
    let mut cluster = Cluster::start(1, |config| {
        config.peer_listen = Some(Address::new(&config.listen.host, config.listen.port + 100));
        config.raft.snapshot_bytes_per_second = BYTES as u64;
    })
    .await;
    let client = cluster.client(0).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    for number in 0..3 {
        let event = EventToSave::new("Large", format!(r#"{{"text":"{}"}}"#, "x".repeat(BYTES)));
        let save = SaveRequest::new("orders").event(event.event_id(format!("event-{number}")));
        client.save(save).await.expect("one node takes saves");
    }
    let (began, member) = (Instant::now(), cluster.config(0).listen.clone());
    // With so few entries to fetch, it would be promoted at once, and voters are not paced.
    cluster.join(member, |config| config.cluster.learner = true).await;
    let learner = cluster.client(1).await;
    wait_until("the new node serves", async || learner.get_events(everything("orders")).await.is_ok()).await;
    assert!(began.elapsed() >= Duration::from_secs(3), "it took {:?}", began.elapsed());
    assert_eq!(stored(&learner).await, expected(3));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_nodes_join_one_and_have_everything() {
    let mut cluster = one().await;
    let client = cluster.client(0).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    for number in 0..300 {
        client.save(numbered(number)).await.expect("one node takes saves");
    }
    let (for_clients, for_nodes) = (cluster.config(0).listen.clone(), cluster.config(0).peer_listen.clone());
    cluster.join(for_clients.clone(), |_| {}).await;
    cluster.join(for_nodes.expect("it has one"), |_| {}).await;
    cluster.join(for_clients, |config| config.cluster.learner = true).await;
    for node_id in [2, 3] {
        until_member(&client, node_id, "the node votes", |member| member.voter).await;
    }
    let has_caught_up =
        |member: &MemberInfo| member.reachable && member.applied_index > 0 && member.lag_entries == 0;
    until_member(&client, 4, "the learner catches up", has_caught_up).await;
    until_member(&client, 4, "the learner has no vote", |member| !member.voter).await;
    assert_eq!(stored(&cluster.client(3).await).await, expected(300));

    // Any node takes the request.
    let promote = Change::Promote(PromoteMember { node_id: 4 });
    cluster.client(1).await.change_members(promote).await.expect("a learner can be promoted");
    until_member(&client, 4, "the learner votes", |member| member.voter).await;

    // The same flags again: it goes on as the member that it is.
    cluster.stop_node(2).await;
    client.save(numbered(300)).await.expect("three of four go on");
    cluster.start_node(2).await;
    assert_eq!(stored(&cluster.client(2).await).await, expected(301));
    let info = client.cluster_info().await.expect("the node answers");
    assert_eq!(info.members.iter().map(|member| member.node_id).collect::<Vec<_>>(), [1, 2, 3, 4]);
    let compared = client.compare_replicas(PATIENCE).await.expect("all replicas answer");
    assert!(compared.equal, "{compared:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_is_replaced_while_a_client_writes() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let addresses = [cluster.address(0), cluster.address(1), cluster.address(2)];
    let options = Options { request_timeout: PATIENCE, ..Options::new(addresses) };
    let client = Client::connect(options).await.expect("the cluster answers");
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    let is_over = Arc::new(AtomicBool::new(false));
    let writer = tokio::spawn({
        let (client, is_over) = (client.clone(), Arc::clone(&is_over));
        async move {
            let mut count = 0;
            while !is_over.load(SeqCst) {
                client.save(numbered(count)).await.expect("saves go on");
                count += 1;
            }
            count
        }
    });
    for old in 0..3 {
        let (old_id, new_id) = (old as u64 + 1, old as u64 + 4);
        let member = cluster.config(old).listen.clone();
        // The second one changes places with its successor in one step.
        let in_one_step = old == 1;
        cluster.join(member, |config| config.cluster.learner = in_one_step).await;
        if in_one_step {
            let replaced = async || match client
                .change_members(Change::Replace(ReplaceMember { node_id: old_id, successor_id: new_id }))
                .await
            {
                Ok(_) => true,
                Err(tidemark_client::Error::Api(ApiError::MembersUnchanged { .. })) => false,
                Err(error) => panic!("{error}"),
            };
            wait_until("the successor catches up", replaced).await;
        } else {
            until_member(&client, new_id, "the new node votes", |member| member.voter).await;
            let remove = Change::Remove(RemoveMember { node_id: old_id });
            client.change_members(remove).await.expect("a member can be removed");
        }
        cluster.stop_node(old).await;
    }
    is_over.store(true, SeqCst);
    let count = writer.await.expect("no save failed");
    wait_until("all voters are new", async || {
        let info = client.cluster_info().await.expect("the cluster answers");
        let members: Vec<_> = info.members.iter().map(|member| (member.node_id, member.voter)).collect();
        members == [(4, true), (5, true), (6, true)]
    })
    .await;
    assert!(count > 0);
    for index in 3..6 {
        assert_eq!(stored(&cluster.client(index).await).await, expected(count), "every save is there, once");
    }
    let compared = client.compare_replicas(PATIENCE).await.expect("all replicas answer");
    assert!(compared.equal, "{compared:?}");
}

/// Text that hardly anything compresses.
fn noise(number: u64) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut bytes = vec![0; 15_000];
    blake3::Hasher::new().update(&number.to_le_bytes()).finalize_xof().fill(&mut bytes);
    bytes.iter().map(|byte| char::from(LETTERS[usize::from(byte % 64)])).collect()
}

/// Messages between members were as large as an entry of the log may be. A block of a snapshot is larger where entries are
/// small, and then a new node never got one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_gets_a_snapshot_where_entries_of_the_log_are_small() {
    let mut cluster = Cluster::start(1, |config| {
        config.peer_listen = Some(Address::new(&config.listen.host, config.listen.port + 100));
        support::keep_little_log(config);
    })
    .await;
    let client = cluster.client(0).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    for number in 0..100 {
        let event = EventToSave::new("OrderPlaced", format!(r#"{{"text":"{}"}}"#, noise(number)));
        client.save(SaveRequest::new("orders").event(event)).await.expect("saved");
    }
    until_member(&client, 1, "the log is cut", |member| member.first_log_index > 1).await;
    let member = cluster.config(0).listen.clone();
    cluster.join(member, |_| {}).await;
    until_member(&client, 2, "the new node votes", |member| member.voter).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_is_removed_hands_leadership_over_first() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let client = cluster.client((leader + 1) % 3).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    client.save(numbered(0)).await.expect("the first save");
    let removed = leader as u64 + 1;
    let remove = Change::Remove(RemoveMember { node_id: removed });
    client.change_members(remove.clone()).await.expect("also the leader can be removed");
    wait_until("the node hears that the leader is gone", async || {
        let info = client.cluster_info().await.expect("the node answers");
        find(&info, removed).is_none()
    })
    .await;
    client.save(numbered(1)).await.expect("the others go on");
    cluster.stop_node(leader).await;
    client.change_members(remove).await.expect("a repeated removal does no harm");

    // Its id is not given again.
    let member = cluster.config((leader + 1) % 3).listen.clone();
    cluster.join(member, |_| {}).await;
    until_member(&client, 4, "the new node votes", |member| member.voter).await;
    let transfer = Change::Transfer(TransferLeadership { node_id: 4 });
    client.change_members(transfer).await.expect("a voter that has caught up can lead");
    client.save(numbered(2)).await.expect("it takes saves");
    assert_eq!(stored(&cluster.client(3).await).await, expected(3));
}

/// The duties of a removed node once stalled until its leases expired, or for as long as it kept running: a removed
/// node gets no more entries. A node that loses its vote now releases its leases before it is removed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_is_removed_leaves_its_duties_to_others() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let client = cluster.client(cluster.leader().await).await;
    create(&client, boundary("orders")).await;
    let provisioner = async || {
        let leases = client.list_leases().await.expect("the node answers");
        let duty = leases.into_iter().find(|lease| lease.name == "boundary-provisioning");
        duty.map(|lease| lease.node_id)
    };
    // A leader would hand over leadership first, and that takes time.
    let leader = cluster.leader().await;
    let holder = provisioner().await.expect("somebody has created the boundary");
    if holder == leader as u64 + 1 {
        let transfer = Change::Transfer(TransferLeadership { node_id: 0 });
        client.change_members(transfer).await.expect("any other node can lead");
        wait_until("another node leads", async || cluster.leader().await as u64 + 1 != holder).await;
    }
    let witness = cluster.client(cluster.leader().await).await;
    let removed = Instant::now();
    let remove = Change::Remove(RemoveMember { node_id: holder });
    witness.change_members(remove).await.expect("a member can be removed");
    create(&witness, boundary("invoices")).await;
    let lease = Duration::from_millis(cluster.config(leader).leases.duration_ms);
    assert!(removed.elapsed() < lease / 3, "{:?}", removed.elapsed());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_last_voter_stays() {
    let cluster = one().await;
    let client = cluster.client(0).await;
    let refused = client.change_members(Change::Remove(RemoveMember { node_id: 1 })).await;
    let Err(tidemark_client::Error::Api(ApiError::MembersUnchanged { why })) = &refused else {
        panic!("{refused:?}")
    };
    assert!(why.contains("only voter"), "{why}");
}

/// Such a member once stayed behind until the leader changed, while status called it up to date.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_set_back_to_an_earlier_copy_is_named_and_stops_for_good() {
    // Only the leader that has its acknowledgements can tell, so a busy machine must not cause an election.
    let mut cluster = Cluster::start(3, |config| config.raft.election_min_ms = 1_900).await;
    let leader = cluster.leader().await;
    let reverted = (leader + 1) % 3;
    let client = cluster.client(leader).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    cluster.stop_node(reverted).await;
    let directory = cluster.data_dir(reverted).to_owned();
    let copy = directory.with_extension("copy");
    assert!(std::process::Command::new("cp").arg("-a").args([&directory, &copy]).status().unwrap().success());
    cluster.start_node(reverted).await;
    client.save(numbered(0)).await.expect("the first save");
    let id = reverted as u64 + 1;
    let is_level = |member: &MemberInfo| member.reachable && member.lag_entries == 0;
    until_member(&client, id, "it has acknowledged the save", is_level).await;

    cluster.stop_node(reverted).await;
    std::fs::remove_dir_all(&directory).unwrap();
    std::fs::rename(&copy, &directory).unwrap();
    cluster.start_node(reverted).await;
    let node = cluster.nodes[reverted].as_ref().expect("it was started");
    let stopped = tokio::time::timeout(PATIENCE, node.stopped()).await.expect("it must not go on");
    assert!(matches!(&stopped, StopReason::Fault(why) if why.contains("Replace this member")), "{stopped:?}");
    cluster.stop_node(reverted).await;

    client.save(numbered(1)).await.expect("the others go on");
    let problems = tidemark_proto::text::health::problems(&client.cluster_info().await.unwrap(), 0);
    assert!(problems[0].what.starts_with(&format!("node {id} has lost entries")), "{problems:?}");
    let refused = Node::start(cluster.config(reverted).clone()).await.err().expect("it stays out");
    assert!(refused.to_string().contains("Replace this member"), "{refused}");
}

/// A leader with raised limits once logged an entry that the others could not receive, and nothing was written from then on.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_take_an_entry_above_their_own_limits_and_segments() {
    let mut cluster = Cluster::start(3, support::keep_little_log).await;
    let raised = (cluster.leader().await + 1) % 3;
    cluster.stop_node(raised).await;
    let defaults = Config::default();
    cluster.config(raised).limits = defaults.limits;
    cluster.config(raised).raft.segment_bytes = defaults.raft.segment_bytes;
    cluster.start_node(raised).await;
    let client = cluster.client(raised).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    let transfer = Change::Transfer(TransferLeadership { node_id: raised as u64 + 1 });
    client.change_members(transfer).await.expect("it leads");

    let data = format!(r#"{{"text":"{}"}}"#, "x".repeat(900_000));
    let large = SaveRequest::new("orders").event(EventToSave::new("Scanned", data));
    client.save(large).await.expect("a majority takes it");
    let other = (raised + 1) % 3;
    cluster.stop_node(other).await;
    cluster.start_node(other).await;
    client.save(numbered(1)).await.expect("appends go on");
    assert!(client.compare_replicas(PATIENCE).await.expect("they are compared").equal);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wiped_node_is_refused_under_its_old_id_and_joins_under_a_new_one() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let wiped = (cluster.leader().await + 1) % 3;
    let client = cluster.client((wiped + 1) % 3).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    client.save(numbered(0)).await.expect("the first save");
    until_stores_are_known(&client).await;
    cluster.stop_node(wiped).await;
    std::fs::remove_dir_all(&cluster.config(wiped).data_dir).expect("the directory is there");
    cluster.start_node(wiped).await;
    let node = cluster.nodes[wiped].as_ref().expect("it was started");
    let stopped = tokio::time::timeout(PATIENCE, node.stopped()).await.expect("it must not go on");
    let StopReason::Fault(why) = &stopped else { panic!("{stopped:?}") };
    let old_id = wiped as u64 + 1;
    for words in ["was wiped", "--join", &format!("tidemark cluster remove {old_id}")] {
        assert!(why.contains(words), "{why:?} lacks {words:?}");
    }
    cluster.stop_node(wiped).await;
    client.save(numbered(1)).await.expect("the others go on");

    // As the message says.
    std::fs::remove_dir_all(&cluster.config(wiped).data_dir).expect("the directory is there");
    let member = cluster.config((wiped + 1) % 3).listen.clone();
    let config = cluster.config(wiped);
    config.peer_listen = config.peer_address().cloned();
    config.cluster.node_id = None;
    config.cluster.initial_members.clear();
    config.cluster.join = Some(member);
    cluster.start_node(wiped).await;
    until_member(&client, 4, "the node votes again", |member| member.voter).await;
    client.change_members(Change::Remove(RemoveMember { node_id: old_id })).await.expect("the old id goes");
    assert_eq!(stored(&cluster.client(wiped).await).await, expected(2));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_another_cluster_and_a_removed_one_are_refused() {
    async fn refused(config: &Config) -> String {
        match Node::start(config.clone()).await {
            Err(StartError::Join { source: ApiError::MembersUnchanged { why }, .. }) => why,
            Err(error) => panic!("{error}"),
            Ok(_) => panic!("the node was let in"),
        }
    }
    let (mut cluster, mut other) = (one().await, one().await);
    let member = cluster.config(0).listen.clone();
    other.stop_node(0).await;
    let foreign = other.config(0);
    foreign.cluster.node_id = None;
    foreign.cluster.join = Some(member.clone());
    assert!(refused(foreign).await.contains("another cluster"));

    let joined = cluster.join(member, |config| config.cluster.learner = true).await;
    cluster.stop_node(joined).await;
    let client = cluster.client(0).await;
    client
        .change_members(Change::Remove(RemoveMember { node_id: 2 }))
        .await
        .expect("a learner can be removed");
    assert!(refused(cluster.config(joined)).await.contains("was removed"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_of_a_lost_cluster_goes_on_with_everything_that_it_has() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let client = cluster.client(1).await;
    client.create_boundary(boundary("orders")).await.expect("the boundary is created");
    let mut last = None;
    for number in 0..50 {
        last = client.save(numbered(number)).await.expect("a save").log_position;
    }
    let last = last.expect("a save has a position");
    until_member(&client, 2, "it has everything", |member| member.lag_entries == 0).await;
    let running = force_new(cluster.config(1)).await;
    assert!(running.is_err(), "a node that runs is left alone");
    for index in 0..3 {
        cluster.stop_node(index).await;
    }
    let forced = force_new(cluster.config(1)).await.expect("the node was stopped in order");
    assert_eq!(forced.identity.node_id, 2);

    let config = cluster.config(1);
    config.peer_listen = config.peer_address().cloned();
    config.cluster.node_id = None;
    config.cluster.initial_members.clear();
    cluster.start_node(1).await;
    let client = cluster.client(1).await;
    assert_eq!(stored(&client).await, expected(50));
    let written = client.save(numbered(50)).await.expect("it takes saves alone");
    let position = written.log_position.expect("a save has a position");
    assert!(position.prepare_position > last.prepare_position + (1 << 20), "{position:?} after {last:?}");
    let info = client.cluster_info().await.expect("the node answers");
    assert_eq!(info.members.iter().map(|member| member.node_id).collect::<Vec<_>>(), [2]);
    assert_eq!(info.cluster_id.as_ref(), forced.identity.cluster_id);

    // Others can join it, and none gets the id of a lost one.
    let member = cluster.config(1).listen.clone();
    cluster.join(member, |_| {}).await;
    until_member(&client, 4, "the new node votes", |member| member.voter).await;
    let joined = cluster.client(3).await;
    wait_until("the new node has everything", async || stored(&joined).await == expected(51)).await;
}

/// On a small machine, a connection that a node accepted while it was alone shares the thread of consensus.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overload_on_a_connection_that_is_older_than_the_cluster_causes_no_election() {
    let mut cluster = one().await;
    let early = cluster.client(0).await;
    create(&early, boundary("orders")).await;
    for _ in 0..2 {
        cluster.join(cluster.address(0).parse().expect("an address"), |_| {}).await;
    }
    let info = async || early.cluster_info().await.expect("it answers");
    wait_until("all vote", async || info().await.members.iter().filter(|member| member.voter).count() == 3)
        .await;
    let (term, end) = (info().await.term, Instant::now() + Duration::from_secs(5));
    let load = async |number| {
        while Instant::now() < end {
            early.save(numbered(number)).await.expect("saved");
        }
    };
    futures::future::join_all((0..256).map(load)).await;
    let late = cluster.client(0).await;
    assert_eq!(late.cluster_info().await.expect("new connections are served").term, term);
}
