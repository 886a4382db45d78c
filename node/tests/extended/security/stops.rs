//! A node that stops while it answers calls: its audit, and its part in the cluster meanwhile.

use std::{cell::Cell, time::Duration};

use tidemark_proto::v1::{
    TransferLeadership, change_members_request::Change, event_store_client::EventStoreClient,
};
use tokio::{io::AsyncReadExt, net::TcpStream};

use super::{limits::records, *};
use crate::{
    http::exchange,
    support::{everything, wait_until},
};

const CALLERS: u64 = 16;

/// Stops a node while callers without credentials make one call after another. Returns how many calls it has refused.
async fn stop_during_calls(secured: &mut Secured, index: usize) -> u64 {
    let refused = Cell::new(0);
    let call_until_stopped = async |channel| {
        let mut service = EventStoreClient::new(channel);
        loop {
            let error = service.get_events(everything("orders")).await.expect_err("it needs credentials");
            if error.code() != tonic::Code::Unauthenticated {
                return;
            }
            refused.set(refused.get() + 1);
        }
    };
    let callers = Vec::from_iter((0..CALLERS).map(|_| call_until_stopped(secured.channel(index))));
    let stop = async {
        wait_until("calls are refused", async || refused.get() >= CALLERS).await;
        secured.cluster.stop_node(index).await;
    };
    tokio::join!(futures::future::join_all(callers), stop);
    refused.get()
}

/// The number of refusals by a node that the audit has.
async fn audited_refusals(cluster: &Cluster, index: usize) -> u64 {
    let admin = client(&cluster.address(index), Credentials::token_file(admin_token(cluster, index)));
    let audit = records(&admin).await;
    let refusals = audit.iter().filter(|(event_type, _)| event_type == "Refused").map(|(_, record)| record);
    let of_node =
        refusals.filter(|record| record["node"] == index + 1 && record["rpc"] == "EventStore.GetEvents");
    of_node.map(|record| record["count"].as_u64().expect("a record has a count")).sum()
}

async fn each_refusal_is_audited_once(secured: &mut Secured, index: usize) {
    // A node that has not yet learned that access is enforced would let the callers in.
    let stranger = Client::connect_lazy(options(&secured.cluster.address(index))).expect("good options");
    wait_until("the node enforces access", async || {
        let answer = stranger.get_boundary("orders").await;
        matches!(answer, Err(Error::Api(error)) if error.is_about_caller())
    })
    .await;

    let refused = stop_during_calls(secured, index).await;
    secured.cluster.start_node(index).await;

    // The node may have refused the last call of each caller without the answer arriving.
    let audited = audited_refusals(&secured.cluster, index).await;
    assert!((refused..=refused + CALLERS).contains(&audited), "{refused} refused, {audited} audited");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_audits_its_last_answers() {
    let mut secured = Secured::start(1, |_| {}).await;
    each_refusal_is_audited_once(&mut secured, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rolling_restart_audits_the_last_answers_of_the_leader_and_the_followers() {
    let mut secured = Secured::start(3, |_| {}).await;
    // A node leads until it is stopped, so one of the three stops is that of a leader.
    for index in 0..3 {
        each_refusal_is_audited_once(&mut secured, index).await;
    }
}

const LATE_BODY: &str = r#"{"boundary": "orders"}"#;

/// Begins a request without credentials and holds back `LATE_BODY`. A node that stops waits for it as long as it can.
async fn unfinished_request(address: &str) -> TcpStream {
    let head = format!(
        "POST /tidemark.v1.EventStore/GetEvents HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\nExpect: 100-continue\r\n\r\n",
        LATE_BODY.len()
    );
    let mut connection = TcpStream::connect(address).await.expect("the node listens");
    let answer = exchange(&mut connection, &head).await;
    assert!(answer.starts_with("HTTP/1.1 100"), "{answer}");
    connection
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_comes_too_late_for_the_audit_is_sent_to_another_node() {
    let mut secured = Secured::start(1, |_| {}).await;
    let mut connection = unfinished_request(&secured.cluster.address(0)).await;
    secured.cluster.stop_node(0).await;

    // The connection outlives the node here, because the process goes on.
    let answer = exchange(&mut connection, LATE_BODY).await;
    assert!(answer.starts_with("HTTP/1.1 503"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_waits_for_its_last_requests_does_not_become_leader() {
    let mut cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let follower_id = follower as u64 + 1;
    let operator = cluster.client(leader).await;
    let address = cluster.address(follower);
    let _connection = unfinished_request(&address).await;
    let mut idle = TcpStream::connect(&address).await.unwrap();
    let answer = exchange(&mut idle, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1"), "{answer}");

    let meanwhile = async {
        // The node closes idle connections when it begins to wait.
        let _ = idle.read_to_end(&mut Vec::new()).await;
        let members = operator.cluster_info().await.unwrap().members;
        assert!(
            members.iter().any(|member| member.node_id == follower_id && !member.reachable),
            "{members:?}"
        );
        // Time for a heartbeat. Without it, the leader would try the transfer until its deadline.
        tokio::time::sleep(Duration::from_millis(500)).await;
        let transfer = Change::Transfer(TransferLeadership { node_id: follower_id });
        operator.change_members(transfer).await.unwrap_err();
    };
    tokio::join!(cluster.stop_node(follower), meanwhile);
}
