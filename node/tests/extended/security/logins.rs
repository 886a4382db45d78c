//! Logins on a node that is busy, and logins whose caller does not wait for the answer.

use std::time::Duration;

use tidemark_proto::v1::{LogInRequest, access_client::AccessClient};
use tokio::time::{Instant, sleep, timeout};

use super::{credentials::password, *};
use crate::support::{everything, shell::Shell, wait_until};

#[tokio::test]
async fn the_occasional_password_is_not_left_to_a_thread_of_low_priority() {
    let (shell, server) = Shell::with_server().await;
    let typed = format!("echo {PASSWORD} | XDG_CONFIG_HOME=$PWD tidemark");
    let threads = format!("cat /proc/{}/task/*/comm || true", server.id().unwrap());
    shell.ok(&format!("{typed} profile add own --url $HOST:$PORT --use")).await;

    for command in ["user create anna --password --token-file data/admin.token", "login anna"] {
        shell.ok(&format!("{typed} {command}")).await;
        // An idle thread stays for ten seconds.
        let names = shell.ok(&threads).await;
        assert!(names.contains("tidemark-raft") && !names.contains("tidemark-copy"), "{command}: {names}");
    }
}

async fn with_anna() -> Secured {
    let secured = Secured::start(1, |_| {}).await;
    secured.user("anna", &[]).await;
    secured.admin.set_password(password("anna", PASSWORD, "")).await.expect("the password is set");
    secured
}

async fn logins(secured: &Secured, result: &str) -> u64 {
    secured.cluster.metric(0, &format!("tidemark_logins_total{{result=\"{result}\"}}")).await
}

/// Logs in as anna and hangs up, until the node has counted `wanted` such logins with this `result`. How long a request takes to
/// reach its hash depends on the machine, so the caller waits longer after each login that was not counted.
async fn hang_up(secured: &Secured, password: &str, result: &str, wanted: u64) {
    let mut service = AccessClient::new(secured.channel(0));
    let request = LogInRequest { user: "anna".into(), password: password.into() };
    let deadline = Instant::now() + PATIENCE;
    let mut patience = Duration::from_millis(2);
    let mut answered = 0;
    loop {
        let counted = logins(secured, result).await;
        if counted >= answered + wanted {
            return;
        }
        assert!(Instant::now() < deadline, "of {counted} logins that were counted, {answered} were answered");
        let answer = timeout(patience, service.log_in(request.clone())).await;
        // Time for the hash. Logins that follow each other more closely would also wait for a shared barrier.
        sleep(Duration::from_millis(150)).await;
        match answer {
            Ok(answer) => {
                let is_throttled = answer.is_err_and(|error| error.code() == tonic::Code::ResourceExhausted);
                answered += u64::from(!is_throttled);
                patience /= 2;
            }
            Err(_) if logins(secured, result).await == counted => patience = patience * 3 / 2,
            Err(_) => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_right_password_is_no_guess_when_its_caller_hangs_up() {
    let secured = with_anna().await;
    hang_up(&secured, PASSWORD, "succeeded", 8).await;
    assert_eq!(logins(&secured, "throttled").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_password_is_counted_and_audited_when_its_caller_hangs_up() {
    let secured = with_anna().await;
    hang_up(&secured, "a guess", "failed", 1).await;
    wait_until("the audit has each failure", async || {
        let events = secured.admin.get_events(everything("tidemark_audit")).await.map(|page| page.events);
        let failures = events.iter().flatten().filter(|event| event.event_type == "LogInFailed");
        let records = failures.map(|event| serde_json::from_slice::<serde_json::Value>(&event.data).unwrap());
        let audited: u64 = records.map(|record| record["count"].as_u64().unwrap()).sum();
        audited == logins(&secured, "failed").await
    })
    .await;
}
