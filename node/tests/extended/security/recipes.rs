//! The recipes of docs/operations/security.md and docs/operations/troubleshooting.md, with the flags that they name.

use tokio::process::Child;

use crate::support::{own_host, shell::Shell, wait_until};

const TLS: &str = "--tls-certificate $HOST.pem --tls-key $HOST.key \
    --peer-tls-ca ca.pem --peer-tls-certificate $HOST.pem --peer-tls-key $HOST.key";

#[tokio::test]
async fn a_lost_disk_a_lost_majority_and_a_lost_password_are_recovered_from() {
    let shell = Shell::new();
    let start = |number: u8, flags: &str| {
        let line = format!(
            "exec tidemark server --listen $HOST:740{number} --data-dir n{number} {TLS} {flags} >>log 2>&1"
        );
        shell.command(&line).spawn().unwrap()
    };
    let admin = |line: &str| format!("tidemark {line} --ca ca.pem --token-file n0/admin.token");
    let is_healthy = async |text: &str| {
        wait_until(text, async || shell.run(&admin("cluster status")).await.1.contains(text)).await
    };
    shell.ok("tidemark cert --dir . $HOST").await;
    let founders = "--initial-members 1=$HOST:7500,2=$HOST:7501,3=$HOST:7502";
    let mut nodes = [0, 1, 2].map(|number| start(number, &format!("--node-id {} {founders}", number + 1)));
    is_healthy("all 3 nodes").await;
    for line in ["boundary create b", "user create anna --role admin", "token create anna", "access report"] {
        shell.ok(&admin(line)).await;
    }
    shell.ok("tidemark put b Paid --ca ca.pem").await;
    shell.fails(&admin("access enforce"), "1 call would have been refused").await;
    shell.ok(&admin("access enforce --yes")).await;

    nodes[2].kill().await.unwrap();
    shell.ok("rm -r n2").await;
    nodes[2] = start(2, "--peer-listen $HOST:7502 --join $HOST:7500");
    shell.ok(&admin("cluster remove 3")).await;
    is_healthy("all 3 nodes").await;

    for node in &mut nodes {
        node.kill().await.unwrap();
    }
    assert!(shell.ok("tidemark doctor n0").await.contains("applied"));
    shell.ok("tidemark cluster force-new --data-dir n0 --yes").await;
    let _survivor = start(0, "--peer-listen $HOST:7500");
    is_healthy("the only node").await;
    assert_eq!(shell.ok(&admin("count b")).await.trim(), "1");

    shell.ok("XDG_CONFIG_HOME=$PWD tidemark profile add own --url $HOST:7400 --ca ca.pem --use").await;
    let typed = "echo correct horse battery | XDG_CONFIG_HOME=$PWD";
    shell
        .ok(&format!("{typed} {}; {typed} tidemark login anna --ca ca.pem", admin("user password anna")))
        .await;
}

/// Follows docs/operations/security.md. Only the hosts and directories differ from the page.
struct Operator {
    shell: Shell,
    hosts: [String; 3],
}

impl Operator {
    async fn new() -> Self {
        let operator = Self { shell: Shell::new(), hosts: [(); 3].map(|()| own_host()) };
        operator.ok("tidemark cert db1 db2 db3").await;
        operator
    }

    fn block(containing: &str) -> &'static str {
        let mut blocks =
            include_str!("../../../../docs/operations/security.md").split("```").skip(1).step_by(2);
        blocks.find(|block| block.contains(containing)).expect("the page has it").trim_start_matches("toml")
    }

    fn local(&self, text: &str) -> String {
        let text = text.replace("/etc/tidemark", "certificates").replace("/var/lib/tidemark", "n1");
        let text =
            (1..).zip(&self.hosts).fold(text, |text, (id, host)| text.replace(&format!("db{id}"), host));
        format!("unset TIDEMARK_URL; export XDG_CONFIG_HOME=$PWD\n{text}")
    }

    async fn ok(&self, lines: &str) -> String {
        let typed = lines
            .lines()
            .filter(|line| !line.is_empty())
            .map(|line| format!("echo correct horse battery | {line}\n"));
        self.shell.ok(&self.local(&String::from_iter(typed))).await
    }

    fn start(&self, id: u8, config: &str) -> Child {
        let config = config.replace("db1", &format!("db{id}"));
        let script = format!(
            "echo '{config}' >{id}.toml; exec tidemark server --config {id}.toml --data-dir n{id} --node-id {id} \
            --initial-members 1=db1:7401,2=db2:7401,3=db3:7401 >>log 2>&1"
        );
        self.shell.command(&self.local(&script)).spawn().expect("it starts")
    }

    async fn until_healthy(&self, flags: &str) {
        let status = self.local(&format!("tidemark cluster status {flags}"));
        wait_until("all are up to date", async || self.shell.run(&status).await.1.contains("all 3 nodes"))
            .await;
    }
}

#[tokio::test]
async fn a_new_cluster_is_secured_as_printed_and_lists_no_call_that_was_fine() {
    let operator = Operator::new().await;
    let _nodes = [1, 2, 3].map(|id| operator.start(id, Operator::block("[peer_tls]")));
    operator.until_healthy("--url db1:7400 --ca certificates/ca.pem").await;
    operator.ok(Operator::block("profile add")).await;
    operator.ok("tidemark login anna\ntidemark boundary create orders").await;
    operator.ok(Operator::block("--client ben")).await;
    operator.ok(Operator::block("boundary quota")).await;
    operator.ok("tidemark put orders Paid --token-file shop.token").await;
    for line in ["whoami", "access audit use", "subscription list", "lease list"] {
        operator.ok(&format!("tidemark {line}")).await;
    }
    assert!(
        operator.ok("openssl x509 -in certificates/db1.pem -noout -text").await.contains(&operator.hosts[0])
    );
    let listed = operator.ok("tidemark access status\ntidemark audit --since 24h").await;
    assert!(!listed.contains("GetClusterInfo") && !listed.contains("Refused"), "{listed}");

    let anonymous =
        format!("tidemark count orders --url {}:7400 --ca certificates/ca.pem", operator.hosts[0]);
    operator.shell.fails(&anonymous, "credentials").await;
    assert!(operator.ok("tidemark access status").await.contains("CountEvents"));
}

#[tokio::test]
async fn a_running_cluster_is_secured_as_printed_and_takes_saves_throughout() {
    let operator = Operator::new().await;
    let secured = Operator::block("[peer_tls]");
    let (listen, peer_tls) =
        (&secured[..secured.find("[tls]").unwrap()], &secured[secured.find("[peer_tls]").unwrap()..]);
    let plain = format!("insecure = true{listen}");
    let mut nodes = [1, 2, 3].map(|id| operator.start(id, &plain));
    operator.ok("tidemark profile add plain --url db1:7400,db2:7400,db3:7400 --use").await;
    operator.until_healthy("").await;
    operator.ok("tidemark boundary create orders").await;
    let mut restart = async |config: &str| {
        for (id, node) in (1..).zip(&mut nodes) {
            operator.ok(&format!("kill {}", node.id().unwrap())).await;
            node.wait().await.unwrap();
            operator.ok("tidemark put orders Paid --timeout 60").await;
            *node = operator.start(id, config);
            operator.until_healthy("").await;
        }
    };
    restart(&format!("{plain}{peer_tls}optional = true")).await;
    restart(&format!("{plain}{peer_tls}")).await;
    restart(&format!("insecure = true{secured}")).await;
    operator.ok(&Operator::block("profile add").replace("enforce", "report")).await;
    operator.ok("tidemark login anna\ntidemark access enforce").await;
    restart(secured).await;
    assert_eq!(operator.ok("tidemark count orders --token-file shop.token").await.trim(), "12");
}
