//! Where the hosts file says `127.0.1.1 NAME`, nodes once listened on loopback alone and formed no cluster.

use std::process::Command;

use tempfile::TempDir;
use tidemark_client::{Client, Options};
use tidemark_node::{
    config::{Address, Config},
    node::Node,
};
use tidemark_proto::v1::{self, change_members_request::Change};
use tokio::net::TcpStream;

use super::has_own_namespaces;

/// A network of this test alone, in which db1 has an address in the members' network and one in another.
const MACHINE: &str = r#"
    PATH=$PATH:/usr/sbin:/sbin
    ip link set lo up
    ip address add 10.9.0.1/32 dev lo
    ip address add 10.8.0.1/32 dev lo
    ip route add 10.9.0.0/24 dev lo src 10.9.0.1
    printf '127.0.1.1 db1\n10.9.0.2 db2\n10.7.0.2 far\n' > hosts
    mount --bind hosts /etc/hosts
"#;

#[tokio::test]
async fn a_name_that_means_loopback_here_is_served_where_the_others_reach_it() {
    if !has_own_namespaces(&["--mount", "--net"]) {
        return;
    }
    let directory = TempDir::new().expect("a temporary directory");
    let prepared = Command::new("sh").args(["-ec", MACHINE]).current_dir(&directory).status();
    assert!(prepared.expect("sh runs").success());
    let beside = |other: &str| {
        let (data_dir, listen) = (directory.path().join(other), Address::new("db1", 7400));
        let mut config = Config { data_dir, listen, insecure: true, ..Config::default() };
        config.cluster.node_id = Some(1);
        config.cluster.initial_members =
            [(1, Address::new("db1", 7401)), (2, Address::new(other, 7401))].into();
        config
    };

    let refused = Node::start(beside("far")).await.err().expect("nobody could reach it").to_string();
    assert!(refused.contains("far:7401") && refused.contains("/etc/hosts"), "{refused}");

    let node = Node::start(beside("db2")).await.expect("the node starts");
    for port in [7400, 7401] {
        for (host, listens) in [("127.0.1.1", true), ("10.9.0.1", true), ("10.8.0.1", false)] {
            assert_eq!(TcpStream::connect((host, port)).await.is_ok(), listens, "{host}:{port}");
        }
    }
    assert_eq!(node.api().describe().await.client_address, "db1:7400");
    node.shutdown().await;

    // The configuration of a node that began alone names no other member.
    let alone = Config {
        data_dir: directory.path().join("alone"),
        listen: Address::new("db1", 7410),
        peer_listen: Some(Address::new("db1", 7411)),
        insecure: true,
        ..Config::default()
    };
    let node = Node::start(alone.clone()).await.expect("the node starts");
    let client = Client::connect(Options::new(["127.0.1.1:7410"])).await.expect("it answers");
    let add =
        v1::AddMember { peer_address: "db2:7411".to_owned(), stays_learner: true, ..Default::default() };
    client.change_members(Change::Add(add)).await.expect("a member is added");
    drop(client);
    node.shutdown().await;
    let node = Node::start(alone).await.expect("the node starts again");
    for port in [7410, 7411] {
        assert!(TcpStream::connect(("10.9.0.1", port)).await.is_ok(), "{port}");
    }
    node.shutdown().await;
}
