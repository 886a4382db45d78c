//! What the other accounts of a machine can read.

use crate::support::shell::Shell;

#[tokio::test]
async fn data_backups_and_exports_are_private_even_in_an_open_directory() {
    let shell = Shell::new();
    shell.ok("mkdir open; touch backup.part").await;
    let _server = shell.server("--data-dir open");
    shell.logs("restrict it with chmod 700").await;
    shell.logs("recovered; serving").await;
    shell.ok("tidemark boundary create b; tidemark put b Paid; tidemark export b --to export").await;
    shell.ok("tidemark backup --to backup; tidemark restore backup --data-dir restored").await;
    assert_eq!(shell.ok("find open/* backup export restored -maxdepth 0 -perm /077").await, "");
}
