//! Members that show each other certificates, and callers that have none or the wrong ones.

use std::{path::Path, time::Duration};

use tempfile::TempDir;
use tidemark_client::{EventToSave, SaveRequest};
use tidemark_proto::peer::{DescribeRequest, DescribeResponse};
use tidemark_raft::{
    network::{
        grpc::{GrpcOptions, GrpcTransport, PeerIdentity},
        tls::{Certificates, Pem},
    },
    peer::{Lane, PeerAddress, PeerError, Transport},
};
use tidemark_server::{
    certificate_authority::Authority,
    config::{Address, Config},
    node::{Node, StartError},
};

use crate::support::{Cluster, boundary, create, everything, wait_until};

const DAY: Duration = Duration::from_secs(86_400);

/// Writes the files of a node that is reached by `host`, signed by `authority`.
fn write(dir: &Path, node: u64, host: &str, authority: &Authority) {
    let issued = authority.issue(&[host.to_owned()], DAY).expect("a certificate is made");
    std::fs::write(dir.join(format!("{node}.pem")), issued.certificate).expect("it is written");
    std::fs::write(dir.join(format!("{node}.key")), issued.key).expect("it is written");
}

fn configure(config: &mut Config, dir: &Path) {
    let node = config.cluster.node_id.unwrap_or(4);
    config.peer_tls.ca = Some(dir.join("ca.pem"));
    config.peer_tls.certificate = Some(dir.join(format!("{node}.pem")));
    config.peer_tls.key = Some(dir.join(format!("{node}.key")));
}

/// Three nodes with certificates of `authority` in `dir`.
async fn three(dir: &Path, authority: &Authority) -> Cluster {
    std::fs::write(dir.join("ca.pem"), authority.certificate(DAY).expect("it signs itself"))
        .expect("written");
    Cluster::start(3, |config| {
        write(dir, config.cluster.node_id.expect("it has one"), &config.listen.host, authority);
        configure(config, dir);
    })
    .await
}

async fn save(cluster: &Cluster, index: usize, label: &str) {
    let event = EventToSave::new("OrderPlaced", r#"{"number":1}"#).event_id(label);
    let saved = cluster.client(index).await.save(SaveRequest::new("orders").event(event)).await;
    saved.expect("the event is saved");
}

/// What a member of the same cluster that shows `certificates` gets from node 1.
async fn ask(cluster: &Cluster, certificates: Option<Certificates>) -> Result<DescribeResponse, PeerError> {
    let info = cluster.client(0).await.cluster_info().await.expect("the node answers");
    let cluster_id = info.cluster_id.as_ref().try_into().expect("16 bytes");
    let transport = GrpcTransport::new(
        PeerIdentity { cluster_id, group_id: 0, node_id: 2 },
        GrpcOptions {
            message_bytes_max: 1 << 20,
            connect_timeout: Duration::from_secs(5),
            keep_alive: Duration::from_secs(5),
            certificates,
        },
    );
    let address = PeerAddress { node_id: 1, address: info.members[0].peer_address.clone() };
    transport.connect(&address, Lane::Control).describe(DescribeRequest::default()).await
}

fn certificates(trusted: &Authority, signed_by: &Authority) -> Certificates {
    let issued = signed_by.issue(&["127.0.0.1".to_owned()], DAY).expect("a certificate is made");
    let pem = Pem {
        authority: trusted.certificate(DAY).expect("it signs itself").into_bytes(),
        certificate: issued.certificate.into_bytes(),
        key: issued.key.into_bytes(),
    };
    Certificates::new(&pem).expect("they are well formed")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_with_certificates_form_a_cluster_and_let_nobody_else_in() {
    let (dir, authority) = (TempDir::new().expect("a directory"), Authority::new().expect("a key"));
    let mut cluster = three(dir.path(), &authority).await;
    create(&cluster.client(0).await, boundary("orders")).await;
    for index in 0..3 {
        save(&cluster, index, &format!("through-{index}")).await;
    }

    let stranger = Authority::new().expect("a key");
    assert_eq!(
        ask(&cluster, Some(certificates(&authority, &authority))).await.expect("it is trusted").node_id,
        1
    );
    #[track_caller]
    fn refused(answer: Result<DescribeResponse, PeerError>, why: &str) {
        let error = answer.expect_err("it is refused").to_string();
        assert!(error.contains(why), "{error:?} does not say {why:?}");
    }
    // The connection may be closed before the caller has read why; it tries again, as a member does.
    wait_until("a caller that does not encrypt is told what is missing", async || {
        ask(&cluster, None).await.expect_err("it is refused").to_string().contains("peer_tls")
    })
    .await;
    refused(ask(&cluster, Some(certificates(&authority, &stranger))).await, "UnknownCA");
    refused(ask(&cluster, Some(certificates(&stranger, &authority))).await, "UnknownIssuer");

    // A node that joins needs a certificate, too.
    let host = cluster.config(0).listen.host.clone();
    write(dir.path(), 4, &host, &authority);
    let joined = cluster.join(Address::new(&host, 7_501), |config| configure(config, dir.path())).await;
    let client = cluster.client(joined).await;
    wait_until("the new node has everything", async || {
        client.get_events(everything("orders")).await.is_ok_and(|page| page.events.len() == 3)
    })
    .await;
}

/// All certificates are exchanged, for those of another authority, in the order that an operator would follow.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn certificates_are_exchanged_while_nodes_run() {
    let (dir, old) = (TempDir::new().expect("a directory"), Authority::new().expect("a key"));
    let mut cluster = three(dir.path(), &old).await;
    create(&cluster.client(0).await, boundary("orders")).await;
    let new = Authority::new().expect("a key");
    assert!(ask(&cluster, Some(certificates(&old, &new))).await.is_err());

    let both = [&old, &new].map(|authority| authority.certificate(DAY).expect("it signs itself"));
    std::fs::write(dir.path().join("ca.pem"), both.concat()).expect("it is written");
    wait_until("the new authority is trusted", async || {
        ask(&cluster, Some(certificates(&old, &new))).await.is_ok()
    })
    .await;
    let host = cluster.config(0).listen.host.clone();
    (1..=3).for_each(|node| write(dir.path(), node, &host, &new));
    wait_until("node 1 shows its new certificate", async || {
        ask(&cluster, Some(certificates(&new, &new))).await.is_ok()
    })
    .await;
    // New connections between nodes of which one has never been restarted.
    for index in 1..3 {
        cluster.stop_node(index).await;
        cluster.start_node(index).await;
        save(&cluster, index, &format!("after-{index}")).await;
    }
}

#[tokio::test]
async fn a_node_whose_certificate_cannot_be_read_says_which() {
    let dir = TempDir::new().expect("a directory");
    let mut config = Config {
        data_dir: dir.path().join("data"),
        listen: Address::new("127.0.0.1", 0),
        ..Config::default()
    };
    configure(&mut config, dir.path());
    let error = Node::start(config.clone()).await.err().expect("it does not start");
    assert!(
        matches!(&error, StartError::CertificateFile { path, .. } if path.ends_with("ca.pem")),
        "{error}"
    );
    for name in ["ca.pem", "4.pem", "4.key"] {
        std::fs::write(dir.path().join(name), "nothing").expect("it is written");
    }
    let error = Node::start(config).await.err().expect("it does not start");
    assert!(matches!(&error, StartError::Certificates(_)), "{error}");
}
