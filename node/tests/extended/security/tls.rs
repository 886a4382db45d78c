//! Encrypted connections of clients, their certificates, and the way there without downtime.

use std::{
    fs,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures::future::join_all;
use tempfile::TempDir;
use tidemark_client::Tls;
use tidemark_server::{certificate_authority::Authority, config::Address, node::Node};

use super::{support::wait_until, *};

const DAY: Duration = Duration::from_secs(86_400);

/// The files of an authority for nodes and of one for clients.
struct Files {
    directory: TempDir,
    nodes: Authority,
    clients: Authority,
}

impl Files {
    fn new() -> Self {
        let new = || Authority::new().expect("an authority");
        let files = Self { directory: TempDir::new().expect("a directory"), nodes: new(), clients: new() };
        files.write("ca.pem", files.nodes.certificate(DAY).expect("it is signed"));
        files.write("clients.pem", files.clients.certificate(DAY).expect("it is signed"));
        files
    }

    fn path(&self, name: &str) -> Option<PathBuf> {
        Some(self.directory.path().join(name))
    }

    fn write(&self, name: &str, pem: String) -> PathBuf {
        let path = self.directory.path().join(name);
        fs::write(&path, pem).expect("it is written");
        path
    }

    /// The certificate and the key of the node `id`.
    fn issue(&self, id: u64, host: &str, by: &Authority) -> (Option<PathBuf>, Option<PathBuf>) {
        let issued = by.issue(&[host.to_owned()], DAY).expect("it is signed");
        (
            Some(self.write(&format!("{id}.pem"), issued.certificate)),
            Some(self.write(&format!("{id}.key"), issued.key)),
        )
    }

    fn for_clients(&self, config: &mut Config) {
        (config.tls.certificate, config.tls.key) =
            self.issue(config.node_id(), &config.listen.host, &self.nodes);
        config.tls.client_ca = self.path("clients.pem");
    }

    fn for_members(&self, config: &mut Config) {
        (config.peer_tls.certificate, config.peer_tls.key) =
            self.issue(100 + config.node_id(), &config.listen.host, &self.nodes);
        config.peer_tls.ca = self.path("ca.pem");
    }

    fn options(&self, address: &str, credentials: Option<Credentials>) -> Options {
        Options {
            tls: Some(Tls { ca: self.path("ca.pem"), identity: None }),
            credentials,
            ..options(address)
        }
    }

    fn admin(&self, cluster: &Cluster) -> Client {
        let credentials = Credentials::token_file(admin_token(cluster, 0));
        Client::connect_lazy(self.options(&cluster.address(0), Some(credentials))).expect("good options")
    }
}

/// Why a client with these options gets no answer.
async fn failure(options: Options) -> String {
    let client = Client::connect_lazy(Options { request_timeout: Duration::from_secs(2), ..options })
        .expect("good options");
    client.ping("").await.expect_err("it fails").to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn curl_gets_json_over_both_versions_of_http_and_its_certificate_counts() {
    let files = Files::new();
    let cluster = Cluster::start(1, |config| files.for_clients(config)).await;
    let anna = User { identities: vec!["certificate:anna.example".to_owned()], ..user("anna", &["OBSERVE"]) };
    files.admin(&cluster).put_user(anna).await.unwrap();
    files.admin(&cluster).set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.unwrap();
    let issued = files.clients.issue(&["anna.example".to_owned()], DAY).unwrap();
    files.write("anna.pem", issued.certificate + &issued.key);
    let curl = async |flags: &str, url: String| {
        let mut curl = tokio::process::Command::new("curl");
        curl.current_dir(files.directory.path()).args(["-q", "--noproxy", "*", "-isS", "--cacert", "ca.pem"]);
        let ended = curl.args(flags.split(' ')).arg(url).output().await.expect("curl is installed");
        String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned()
    };
    let address = cluster.address(0);
    for (flag, version) in [("--http1.1", "HTTP/1.1 200"), ("--http2", "HTTP/2 200")] {
        let flags = format!("{flag} --cert anna.pem -H Content-Type:application/json -d {{}}");
        let answer = curl(&flags, format!("https://{address}/tidemark.v1.Access/GetCaller")).await;
        assert!(answer.starts_with(version) && answer.contains(r#""name":"anna""#), "{answer}");
    }
    let plain = curl("--http1.1", format!("http://{address}/healthz")).await;
    assert!(plain.starts_with("HTTP/1.1 400") && plain.contains("put https://"), "{plain}");
    if cfg!(feature = "console") {
        let page = curl("--cert anna.pem", format!("https://{address}/console/")).await;
        assert!(
            page.contains("<span>anna</span>") && page.contains("Node 1's server certificate expires in"),
            "{page}"
        );
        let token = fs::read_to_string(admin_token(&cluster, 0)).unwrap();
        let flags = format!("-H Origin:https://{address} -d token={}", token.trim());
        let login = curl(&flags, format!("https://{address}/console/login")).await;
        assert!(login.contains("; HttpOnly; SameSite=Lax; Secure; Path=/console"), "{login}");
    }
}

/// The node is its own source, because it serves Orisun's API. Buckets of an hour keep the positions small.
#[cfg(feature = "orisun")]
#[tokio::test(flavor = "multi_thread")]
async fn an_import_from_orisun_verifies_the_certificate_of_its_source() {
    let files = Files::new();
    let cluster = Cluster::start(1, |config| files.for_clients(config)).await;
    let (shell, address, directory) =
        (support::shell::Shell::new(), cluster.address(0), files.directory.path().display());
    let prefix = format!("cd {directory}; export TIDEMARK_URL=https://{address} TIDEMARK_CA=ca.pem");
    let old = tidemark_proto::v1::BoundaryDefinition {
        name: "old".to_owned(),
        time_bucket_ms: 3_600_000,
        ..Default::default()
    };
    files.admin(&cluster).create_boundary(old).await.unwrap();
    files
        .admin(&cluster)
        .save(SaveRequest::new("old").event(EventToSave::new("Placed", "{}")))
        .await
        .unwrap();
    let copy = |authority: &str| {
        format!(
            "{prefix}; echo changeit | tidemark import-orisun --from https://{address} --from-ca {authority} \
             --password-file - --boundary old --as new"
        )
    };
    shell.fails(&copy("clients.pem"), "invalid peer certificate").await;
    assert!(shell.ok(&copy("ca.pem")).await.contains("has the 1 event of Orisun"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_stands_for_the_one_user_that_it_is_bound_to() {
    let files = Files::new();
    let cluster = Cluster::start(1, |config| files.for_clients(config)).await;
    let (admin, address) = (files.admin(&cluster), cluster.address(0));
    admin.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.unwrap();
    for name in ["anna", "ben"] {
        admin
            .put_user(User { identities: vec![format!("certificate:{name}.example")], ..user(name, &[]) })
            .await
            .unwrap();
    }
    let showing = |names: &[&str], by: &Authority, credentials| {
        let issued = by.issue(&Vec::from_iter(names.iter().map(|name| (*name).to_owned())), DAY).unwrap();
        let identity =
            Some((files.write("client.pem", issued.certificate), files.write("client.key", issued.key)));
        Options {
            tls: Some(Tls { ca: files.path("ca.pem"), identity }),
            ..files.options(&address, credentials)
        }
    };
    let caller =
        async |options| Client::connect_lazy(options).unwrap().caller().await.map(|caller| caller.name);
    assert_eq!(caller(showing(&["anna.example"], &files.clients, None)).await.unwrap(), "anna");
    assert_eq!(caller(showing(&["other", "ben.example"], &files.clients, None)).await.unwrap(), "ben");
    assert_eq!(caller(showing(&["anna"], &files.clients, None)).await.unwrap(), "anonymous");
    refusal(caller(showing(&["anna.example", "ben.example"], &files.clients, None)).await);
    refusal(
        caller(showing(&["anna.example"], &files.clients, Some(Credentials::token("tmk_1_wrong")))).await,
    );
    assert!(failure(showing(&["anna.example"], &files.nodes, None)).await.starts_with("no node could serve"));
    let plain = failure(options(&address)).await;
    assert!(plain.contains("this port takes TLS only"), "{plain}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_certificate_needs_no_restart_and_clients_are_never_members() {
    let (files, next) = (Files::new(), Files::new());
    let mut cluster = Cluster::start(1, |config| files.for_clients(config)).await;
    let (old, address) =
        (Client::connect(files.options(&cluster.address(0), None)).await.unwrap(), cluster.address(0));
    let distrusted = failure(next.options(&address, None)).await;
    assert!(distrusted.contains("UnknownIssuer"), "{distrusted}");
    files.issue(1, &cluster.config(0).listen.host, &next.nodes);
    Client::connect(next.options(&format!("https://{address}"), None)).await.unwrap();
    old.ping("").await.unwrap();

    cluster.stop_node(0).await;
    let config = cluster.config(0);
    files.for_members(config);
    config.tls.client_ca = files.path("ca.pem");
    let refused = Node::start(config.clone()).await.err().unwrap().to_string();
    assert!(refused.contains("clients could pose as members"), "{refused}");
}

/// A name that is not `localhost` counts as reachable from outside. This one is an address of loopback, written as one number.
fn reachable(address: &Address) -> Address {
    Address::new(
        u32::from(address.host.parse::<std::net::Ipv4Addr>().expect("an address")).to_string(),
        address.port,
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_can_be_reached_from_outside_enforces_by_itself_and_guards_its_metrics() {
    let files = Files::new();
    let mut cluster = Cluster::start(1, |config| files.for_clients(config)).await;
    let (admin, address) = (files.admin(&cluster), cluster.address(0));
    admin.put_user(user("prometheus", &["OBSERVE"])).await.unwrap();
    admin.put_user(user("shop", &["READ:*"])).await.unwrap();
    let [observer, shop] =
        [admin.issue_token(token_of("prometheus")).await, admin.issue_token(token_of("shop")).await]
            .map(|issued| issued.unwrap().secret);
    cluster.stop_node(0).await;
    let config = cluster.config(0);
    let metrics = Address::new(&config.listen.host, 7_600);
    (config.listen, config.metrics.listen) = (reachable(&config.listen), Some(reachable(&metrics)));
    config.validate().unwrap();
    cluster.start_node(0).await;
    refusal(Client::connect_lazy(files.options(&address, None)).unwrap().ping("").await);
    let access = admin.get_access().await.unwrap();
    assert_eq!(
        (access.mode(), access.nodes[0].enforces, access.nodes[0].clients_in_clear),
        (AccessMode::Open, true, false)
    );

    let mut roots = tokio_rustls::rustls::RootCertStore::empty();
    let ca = tokio_rustls::rustls::pki_types::pem::PemObject::from_pem_file(files.path("ca.pem").unwrap());
    roots.add(ca.unwrap()).unwrap();
    let tls = tokio_rustls::rustls::ClientConfig::builder_with_provider(tidemark_proto::tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    let http = reqwest::Client::builder().no_proxy().tls_backend_preconfigured(tls).build().unwrap();
    let get = |scheme: &str| http.get(format!("{scheme}://{metrics}/metrics"));
    assert!(get("http").send().await.is_err());
    assert_eq!(get("https").send().await.unwrap().status(), 401);
    assert_eq!(get("https").bearer_auth(shop).send().await.unwrap().status(), 403);
    let page = get("https").bearer_auth(observer).send().await.unwrap().text().await.unwrap();
    assert!(
        page.contains("tidemark_refusals_total{reason=\"permission_denied\"} 1")
            && page.contains("\ntidemark_certificate_expiry_time_seconds "),
        "{page}"
    );
}

async fn restart_all(cluster: &mut Cluster, change: impl Fn(&mut Config)) {
    for index in 0..3 {
        cluster.stop_node(index).await;
        change(cluster.config(index));
        cluster.config(index).validate().expect("the step is valid");
        cluster.start_node(index).await;
        tokio::time::timeout(PATIENCE, cluster.nodes[index].as_ref().expect("it runs").recovered())
            .await
            .expect("it recovers");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_cluster_is_secured_and_only_saves_without_credentials_fail() {
    let (files, mut cluster) = (Files::new(), Cluster::start(3, |config| config.insecure = true).await);
    let everywhere = |options: Options| Options {
        addresses: (0..3).map(|index| cluster.address(index)).collect(),
        discovery: Discovery::Members,
        ..options
    };
    let (plain, encrypted) = (everywhere(options("")), everywhere(files.options("", None)));
    let programs = [(); 2].map(|()| parking_lot::Mutex::new(Client::connect_lazy(plain.clone()).unwrap()));
    create(&Client::connect(plain).await.unwrap(), boundary("orders")).await;
    let (is_enforced, is_over) = (AtomicBool::new(false), AtomicBool::new(false));
    let writers = programs.iter().map(async |program| {
        let mut written = 0;
        while !is_over.load(Ordering::Relaxed) {
            let client = program.lock().clone();
            match client.save(order()).await {
                Ok(_) => written += 1,
                failed => return (written, Some((refusal(failed), is_enforced.load(Ordering::Relaxed)))),
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        (written, None)
    });
    let steps = async {
        restart_all(&mut cluster, |config| {
            files.for_members(config);
            config.peer_tls.optional = true;
        })
        .await;
        restart_all(&mut cluster, |config| config.peer_tls.optional = false).await;
        restart_all(&mut cluster, |config| files.for_clients(config)).await;
        let admin = files.admin(&cluster);
        admin.set_access(AccessMode::Reported, AuditLevel::Unspecified).await.unwrap();
        admin.put_user(user("shop", &["APPEND:orders"])).await.unwrap();
        let credentials = Some(Credentials::token(admin.issue_token(token_of("shop")).await.unwrap().secret));
        *programs[0].lock() = Client::connect(Options { credentials, ..encrypted }).await.unwrap();
        let is_listed = |one: &tidemark_proto::v1::Refusal| {
            one.let_through && (&*one.caller, &*one.boundary) == ("anonymous", "orders")
        };
        wait_until("the other is listed", async || {
            admin.list_refusals().await.unwrap().refusals.iter().any(is_listed)
        })
        .await;
        is_enforced.store(true, Ordering::Relaxed);
        admin.set_access(AccessMode::Enforced, AuditLevel::Unspecified).await.unwrap();
        wait_until("the other is refused", async || {
            admin
                .list_refusals()
                .await
                .unwrap()
                .refusals
                .iter()
                .any(|one| !one.let_through && one.rpc.ends_with("Stream") && one.count > 1)
        })
        .await;
        restart_all(&mut cluster, |config| config.insecure = false).await;
        is_over.store(true, Ordering::Relaxed);
        admin
    };
    let (saves, admin) = tokio::join!(join_all(writers), steps);
    assert_eq!([&saves[0].1, &saves[1].1], [&None, &Some(("credentials are missing".to_owned(), true))]);
    let stored = admin.get_boundary("orders").await.unwrap().statistics.unwrap().events;
    assert_eq!(stored, saves[0].0 + saves[1].0);
    assert!(
        admin
            .get_access()
            .await
            .unwrap()
            .nodes
            .iter()
            .all(|node| !node.clients_in_clear && !node.members_in_clear)
    );
}
