//! A server whose standard error is a pipe that nobody reads.

use std::{process::Stdio, time::Duration};

use tokio::{
    io::{AsyncBufReadExt, BufReader},
    time::timeout,
};

use crate::support::{PATIENCE, shell::Shell, wait_until};

#[tokio::test]
async fn it_keeps_serving_and_counts_the_lines_that_it_drops() {
    let shell = Shell::new();
    let mut server = shell.command(
        "exec tidemark server --listen $HOST:7400 --metrics-listen $HOST:7409 --log-level trace >log",
    );
    let mut server = server.stderr(Stdio::piped()).spawn().unwrap();
    shell.logs("serving clients").await;
    shell.ok("tidemark boundary create b").await;
    wait_until("lines are dropped", async || {
        let page = shell.ok("tidemark put b Paid; curl -sf --noproxy '*' $HOST:7409/metrics").await;
        !page.contains("\ntidemark_dropped_log_lines_total 0\n")
    })
    .await;
    shell.ok("tidemark boundary create c; tidemark put c Paid").await;
    let mut lines = BufReader::new(server.stderr.take().unwrap()).lines();
    let reported =
        async { while !lines.next_line().await.unwrap().unwrap().contains("dropped log lines") {} };
    timeout(PATIENCE, reported).await.unwrap();
}

#[tokio::test]
async fn the_reason_for_an_exit_waits_for_the_reader() {
    let shell = Shell::new();
    let mut server = shell
        .command("timeout 1 yes >&2 || touch file; exec tidemark server --listen $HOST:7400 --data-dir file");
    let mut server = server.stderr(Stdio::piped()).spawn().unwrap();
    timeout(Duration::from_secs(3), server.wait()).await.unwrap_err();
    let output = server.wait_with_output().await.unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("tidemark: the server cannot start"));
}
