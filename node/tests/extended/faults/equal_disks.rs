//! Members store the same, so equal disks once filled together: all nodes ended, and none started again.

use std::path::Path;

use futures::{StreamExt, future::join_all};
use tempfile::TempDir;
use tidemark_client::{Client, Discovery, Error, EventToSave, SaveRequest};
use tidemark_local_cluster::Cluster;
use tidemark_proto::v1;

use super::{
    PATIENCE, client, create, engines, fill, has_own_mounts, ids, mount_disks, order, processes_with, until,
};

/// 100 KB that no engine compresses.
pub(crate) fn bulky(boundary: &str, number: u64) -> SaveRequest {
    let mut data = vec![0; 100_000];
    blake3::Hasher::new().update(&number.to_le_bytes()).finalize_xof().fill(&mut data);
    SaveRequest::new(boundary)
        .event(EventToSave::new("Scanned", data).content_type("application/octet-stream"))
}

/// Whether the save was written; otherwise it was refused for lack of space.
async fn saves(client: &Client, request: SaveRequest) -> bool {
    match client.save(request).await {
        Ok(_) => true,
        Err(Error::Api(error)) if error.is_out_of_space() => false,
        Err(error) => panic!("{error}"),
    }
}

async fn start(directory: &Path, engine: &str, more: &[(&str, &str)]) -> (Cluster, Client) {
    mount_disks(directory, "32m");
    let mut cluster = processes_with(directory, engine, 3, more);
    cluster.start_all(PATIENCE).await.expect("the nodes start");
    let all = client(cluster.client_addresses(), Discovery::Members, PATIENCE).await;
    create(&all).await;
    let scans = v1::BoundaryDefinition { name: "scans".to_owned(), ..Default::default() };
    all.create_boundary(scans).await.expect("the boundary is created");
    (cluster, all)
}

/// Saves until that is refused and the logs have no segment left to give up. Gives how many saves were written, or the log of a
/// node that has ended.
async fn save_until_full(cluster: &mut Cluster, all: &Client) -> Result<usize, String> {
    let (mut next, mut written) = (0, 0);
    let saving = until("the disks are full", async || {
        next += 16;
        let saved = join_all((next..next + 16).map(|number| saves(all, bulky("scans", number)))).await;
        written += saved.iter().filter(|saved| **saved).count();
        let members = all.cluster_info().await.expect("the cluster answers").members;
        !saved.contains(&true) && members.iter().all(|member| member.log_bytes <= 4 << 20)
    });
    let mut ended = None;
    let ending = until("the disks are full", async || {
        ended = (1..=3).find(|id| cluster.ended(*id).expect("it can be asked for").is_some());
        ended.is_some()
    });
    tokio::select! {
        () = saving => {}
        () = ending => {}
    }
    ended.map_or(Ok(written), |id| Err(std::fs::read_to_string(cluster.log_path(id)).expect("it has a log")))
}

#[tokio::test]
async fn saves_are_refused_in_time_and_everything_else_goes_on() {
    if !has_own_mounts() {
        return;
    }
    for engine in engines() {
        let directory = TempDir::new().expect("a temporary directory");
        // All nodes are killed, and with them the duty that removes deleted boundaries.
        let short_leases = [("leases-duration-ms", "3000"), ("leases-renew-ms", "500")];
        let (mut cluster, all) = start(directory.path(), engine, &short_leases).await;
        let (boundary, group) = ("orders".to_owned(), "billing".to_owned());
        let definition = Some(v1::GroupDefinition { name: group.clone(), ..Default::default() });
        let billing = v1::CreateGroupRequest { boundary: boundary.clone(), definition, ..Default::default() };
        all.create_group(billing).await.expect("the group is created");
        all.save(order(0).idempotency_key("first")).await.expect("saved");

        let written =
            save_until_full(&mut cluster, &all).await.unwrap_or_else(|log| panic!("{engine}: {log}"));
        assert!(written > 50, "{engine}: {written} saves");
        let repeat = all.save(order(0).idempotency_key("first")).await;
        assert!(repeat.expect("a repeat needs no room").already_applied);

        cluster.kill_all().await.expect("they can be killed");
        cluster.start_all(PATIENCE).await.expect("the nodes start on full disks");
        let scans = v1::GetEventsRequest { boundary: "scans".to_owned(), count: 100, ..Default::default() };
        let read = all.read_all(scans).map(|event| event.expect("reading goes on"));
        assert_eq!(read.count().await, written, "{engine}: what was refused is not there");
        let mut consumer = all.consume(v1::ConsumeOpen { boundary, group, credit: 1, ..Default::default() });
        consumer.next().await.expect("it is delivered").ack().await.expect("settling goes on");

        all.delete_boundary("scans").await.expect("deleting goes on");
        until("the space of the boundary comes back", async || {
            let members = all.cluster_info().await.expect("the cluster answers").members;
            members.iter().all(|member| member.free_bytes > Some(16 << 20))
        })
        .await;
        until("saves go on", async || saves(&all, order(1)).await).await;
    }
}

#[tokio::test]
async fn a_node_starts_from_its_reserve_when_another_program_has_filled_the_disk() {
    if !has_own_mounts() {
        return;
    }
    for engine in engines() {
        let directory = TempDir::new().expect("a temporary directory");
        mount_disks(directory.path(), "96m");
        let mut cluster = processes_with(directory.path(), engine, 1, &[("raft-segment-bytes", "16 MiB")]);
        cluster.start_all(PATIENCE).await.expect("the node starts");
        let only = client(cluster.client_addresses(), Discovery::GivenOnly, PATIENCE).await;
        create(&only).await;
        only.save(order(0)).await.expect("saved");
        cluster.kill_all().await.expect("it can be killed");
        let (foreign, reserve) = (cluster.data_dir(1).join("foreign"), cluster.data_dir(1).join("reserve"));
        fill(&foreign);

        cluster.start_all(PATIENCE).await.expect("the node starts");
        let only = client(cluster.client_addresses(), Discovery::GivenOnly, PATIENCE).await;
        assert_eq!(ids(&only).await, ["0"]);
        assert!(!saves(&only, order(1)).await && !reserve.exists(), "{engine}");
        std::fs::remove_file(foreign).expect("removed");
        until("reserve and saves are back", async || reserve.exists() && saves(&only, order(1)).await).await;
    }
}

#[cfg(feature = "seeded-faults")]
#[tokio::test]
async fn seeded_fault_no_disk_reserve_is_caught() {
    if has_own_mounts() {
        let directory = TempDir::new().expect("a temporary directory");
        let (mut cluster, all) =
            start(directory.path(), super::any_engine(), &[("fault", "no-disk-reserve")]).await;
        let log = save_until_full(&mut cluster, &all).await.expect_err("a node ends");
        assert!(log.contains("no space left"), "{log}");
    }
}
