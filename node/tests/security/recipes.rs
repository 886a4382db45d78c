//! The recipes of docs/troubleshooting.md for a secured cluster, with the flags that they name.

use crate::support::{shell::Shell, wait_until};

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
