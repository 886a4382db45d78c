//! The audit of a node that stops while it answers calls.

use std::cell::Cell;

use serde_json::Value;
use tidemark_proto::v1::event_store_client::EventStoreClient;

use super::*;
use crate::support::{everything, wait_until};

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
    let page = admin.get_events(everything("tidemark_audit")).await.expect("the audit is read");
    let refusals = page.events.iter().filter(|event| event.event_type == "Refused");
    let records = refusals.map(|event| serde_json::from_slice::<Value>(&event.data).expect("it is JSON"));
    let of_node =
        records.filter(|record| record["node"] == index + 1 && record["rpc"] == "EventStore.GetEvents");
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
