//! The commands of `docs/operations/security.md`, as a shell runs them.

use std::{
    io::Write,
    os::unix::fs::PermissionsExt,
    process::{Command, Stdio},
};

use serde_json::{Value, json};
use tempfile::TempDir;

use super::*;

/// A shell in a directory of its own, which is also its home.
pub struct Shell(pub TempDir);

impl Shell {
    pub fn new() -> Self {
        Self(TempDir::new().expect("a directory"))
    }

    /// `line` may begin with variables. Gives standard output, or the exit code and standard error.
    pub fn run(&self, line: &str, input: &str) -> Result<String, String> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_tidemark"));
        let (variables, words): (Vec<_>, Vec<_>) =
            line.split(' ').partition(|word| word.starts_with("TIDEMARK_"));
        command
            .args(words)
            .env_clear()
            .envs(variables.iter().filter_map(|variable| variable.split_once('=')));
        command
            .env("HOME", self.0.path())
            .current_dir(&self.0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let output = tokio::task::block_in_place(|| {
            let mut child = command.spawn().expect("it starts");
            let _ = child.stdin.take().expect("it is piped").write_all(input.as_bytes());
            child.wait_with_output().expect("it ends")
        });
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end().to_owned();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            Err(format!("{}: {}", output.status.code().unwrap_or(-1), text(&output.stderr)))
        }
    }

    #[track_caller]
    pub fn ok(&self, line: &str) -> String {
        self.run(line, "").expect(line)
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} --json"))).expect("JSON")
    }

    #[track_caller]
    fn fails(&self, line: &str, says: &str) {
        let error = self.run(line, "").expect_err(line);
        assert!(error.contains(says), "{line}: {error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_administrator_gets_from_certificates_to_a_revoked_token() {
    let (shell, mut cluster) = (Shell::new(), Cluster::start(1, |_| {}).await);
    cluster.stop_node(0).await;
    let (address, root, host) =
        (cluster.address(0), admin_token(&cluster, 0), cluster.config(0).listen.host.clone());
    shell.ok(&format!("cert {host}"));
    shell.ok("cert --client ben");
    let (file, config) =
        (|name: &str| Some(shell.0.path().join("certificates").join(name)), cluster.config(0));
    (config.tls.certificate, config.tls.key) = (file(&format!("{host}.pem")), file(&format!("{host}.key")));
    (config.tls.client_ca, config.insecure) = (file("clients-ca.pem"), true);
    cluster.start_node(0).await;

    shell.fails(&format!("login anna --url {address}"), "run: tidemark profile add NAME");
    shell.ok(&format!("profile add production --url https://{address} --ca certificates/ca.pem --use"));
    shell.fails("user list", "1: tidemark: credentials are missing; give --token-file");
    shell
        .run(
            &format!("user create anna --role admin --password --token-file {}", root.display()),
            &format!("{PASSWORD}\r\n"),
        )
        .unwrap();
    assert!(shell.run("login anna", "a guess\n").unwrap_err().contains("the user or the password is wrong"));
    shell.run("login anna", PASSWORD).unwrap();
    for name in ["profiles.toml", "production.token"] {
        assert_eq!(
            shell.0.path().join(".config/tidemark").join(name).metadata().unwrap().permissions().mode()
                & 0o777,
            0o600
        );
    }
    shell.ok("boundary create orders");
    shell.ok("user create shop --grant READ,APPEND:orders* --grant CONSUME:orders:mailer");
    shell.ok("user create ben --identity certificate:ben");
    let token = shell.ok("token create shop");
    assert_eq!(
        shell.json("user change shop --remove-grant READ:orders*")["grants"],
        json!(["APPEND:orders*", "CONSUME:orders:mailer"])
    );

    let name = |line: &str| shell.json(line)["name"].as_str().unwrap().to_owned();
    assert_eq!(name("whoami"), "anna");
    assert_eq!(name(&format!("whoami --url {address}")), "anna");
    assert_eq!(name(&format!("TIDEMARK_TOKEN={token} whoami")), "shop");
    assert_eq!(
        name(&format!("TIDEMARK_TOKEN={token} whoami --token-file {}", root.display())),
        "(admin.token)"
    );
    assert_eq!(
        name(
            "whoami --client-certificate certificates/client-ben.pem --client-key certificates/client-ben.key"
        ),
        "ben"
    );
    // Another address may be another cluster.
    let stranger = format!("TIDEMARK_PROFILE=production TIDEMARK_URL=http://{address}");
    assert_eq!(name(&format!("{stranger} whoami")), "anonymous");

    shell.ok("access report");
    shell.ok(&format!("{stranger} put orders Placed"));
    assert!(shell.ok("access status").contains("anonymous  EventStore.SaveEventsStream  orders"));
    shell.fails("access enforce", "--yes enforces anyway");
    assert_eq!(shell.json("access enforce --yes"), json!({"mode": "enforced", "audit": "changes"}));
    shell.fails(&format!("{stranger} put orders Placed"), "1: ");
    shell.ok(&format!("TIDEMARK_TOKEN={token} put orders Placed"));
    shell.fails(&format!("TIDEMARK_TOKEN={token} read orders"), "without the permission READ");
    shell.fails(&format!("TIDEMARK_TOKEN={token} cluster status"), "without the permission OBSERVE");
    shell.ok(&format!("token revoke {}", shell.json("token list shop")[0]["id"].as_str().unwrap()));
    shell.fails(&format!("TIDEMARK_TOKEN={token} put orders Placed"), "the credentials are not valid");
    shell.ok("boundary quota orders --events-per-second 100");
    assert_eq!(
        shell.ok("boundary quota orders --stored-bytes 2GiB"),
        "the quota of orders: 100 events/s, 2.0 GiB stored"
    );
    support::wait_until("the audit has both boundaries", async || {
        let audit = shell.ok("audit --since 1h");
        audit.lines().any(|line| line.contains("TokenRevoked") && line.contains("anna, session"))
            && audit.contains("why=\"needs READ\"")
    })
    .await;
    shell.ok("profile remove production");
    assert!(!shell.0.path().join(".config/tidemark/production.token").exists());
}
