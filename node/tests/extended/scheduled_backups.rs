//! `tidemark backup --to-dir`, as a timer runs it.

use crate::support::shell::Shell;

const BACKUP: &str = "tidemark backup --to-dir kept --keep 2 --metrics-file age.prom";
const MEMBER: &str = "--node-id 1 --initial-members 1=$HOST:7501";

#[tokio::test]
async fn neither_a_failure_nor_an_emptied_cluster_displaces_good_backups() {
    let shell = Shell::new();
    let last_success = || shell.read("age.prom").split_whitespace().last().unwrap().parse::<u64>().unwrap();
    let contents = async || {
        shell.ok(r#"for file in kept/*; do tidemark verify $file --json | jq '[.backup.boundaries[] | select(.name == "b").events] | add'; done | sort | xargs"#).await
    };
    shell.fails(&format!("mkdir kept; {BACKUP} --timeout 1"), "no node").await;
    assert_eq!(last_success(), 0);

    let mut node = shell.server(MEMBER);
    shell.ok("tidemark boundary create b; echo killed >kept/tidemark.part").await;
    shell.ok(&format!("for _ in 1 2 3; do tidemark put b Seen; {BACKUP}; done")).await;
    assert_eq!(contents().await, "2 3\n");
    let succeeded = last_success();
    assert!(succeeded > 1_700_000_000);

    shell.fails(&format!("trap '' XFSZ; ulimit -f 0; {BACKUP}"), "cannot write kept/").await;
    assert_eq!((&*contents().await, last_success()), ("2 3\n", succeeded));
    shell.fails("tidemark backup --to-dir kept --keep 0", "--keep").await;
    shell.fails("tidemark backup --to file --keep 1", "cannot be used with").await;
    shell.ok("mkdir -p other/tidemark; tidemark backup --to-dir other").await;

    node.kill().await.unwrap();
    let _node = shell.server(&format!("{MEMBER} --data-dir empty"));
    shell.ok(&format!("tidemark boundary create b; {BACKUP}; {BACKUP}; {BACKUP}")).await;
    assert!(contents().await.ends_with("0 0 2 3\n"));
}
