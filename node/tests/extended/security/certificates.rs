//! Certificates as operators make, renew and rotate them, with OpenSSL and `tidemark cert`.

use crate::support::{shell::Shell, wait_until};

const LEAF: &str = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:$HOST";

async fn issue(shell: &Shell, name: &str, issuer: Option<&str>, flags: &str) {
    let issuer = issuer.map(|issuer| format!("-CA {issuer}.pem -CAkey {issuer}.key")).unwrap_or_default();
    let key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
    shell.ok(&format!("openssl req -x509 {key} -days 9 -subj /CN={name} -keyout {name}.key -out {name}.pem {issuer} {flags}")).await;
}

fn tls(name: &str) -> String {
    format!("--tls-certificate {name}.pem --tls-key {name}.key")
}

fn member(id: u8, ca: &str, name: &str) -> String {
    format!(
        "--data-dir n{id} --node-id {id} --initial-members 1=$HOST:7501,2=$HOST:7502 \
        --peer-tls-ca {ca}.pem --peer-tls-certificate {name}.pem --peer-tls-key {name}.key"
    )
}

fn second(shell: &Shell, ca: &str, name: &str) -> tokio::process::Child {
    shell
        .command(&format!("exec tidemark server --listen $HOST:7402 {} >log2 2>&1", member(2, ca, name)))
        .spawn()
        .expect("it starts")
}

#[tokio::test]
async fn a_self_signed_certificate_is_its_own_ca_for_its_names_and_its_lifetime() {
    let shell = Shell::new();
    for name in ["own", "other"] {
        issue(&shell, name, None, "-addext subjectAltName=IP:$HOST").await;
    }
    issue(&shell, "elsewhere", None, "-addext subjectAltName=DNS:db.invalid").await;
    shell.ok("cp own.pem shown.pem; cp own.key shown.key").await;
    let _nodes = (
        shell.server(&format!("{} {}", tls("shown"), member(1, "own", "own"))),
        second(&shell, "own", "own"),
    );
    shell.logs("recovered; serving").await;
    shell.ok("tidemark boundary create b --ca own.pem").await;
    shell.logs("peer_tls.ca expires soon").await;

    let refuses = async |ca: &str, why: &str| {
        wait_until(why, async || {
            shell.run(&format!("tidemark count b --timeout 1 --ca {ca}.pem")).await.1.contains(why)
        })
        .await;
    };
    refuses("other", "give this very certificate").await;
    let mut expired = rcgen::CertificateParams::new([shell.host.clone()]).unwrap();
    (expired.is_ca, expired.not_after) =
        (rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained), rcgen::date_time_ymd(2020, 1, 1));
    let expired = expired.self_signed(&rcgen::KeyPair::from_pem(&shell.read("own.key")).unwrap()).unwrap();
    std::fs::write(shell.dir.path().join("shown.pem"), expired.pem()).unwrap();
    refuses("shown", "certificate expired").await;
    shell.ok("cp elsewhere.pem shown.pem; cp elsewhere.key shown.key").await;
    refuses("shown", "not valid for name").await;
}

#[tokio::test]
async fn a_client_is_no_member_however_far_below_the_root_its_ca_is() {
    let shell = Shell::new();
    issue(&shell, "root", None, "").await;
    for (name, issuer, flags) in [
        ("middle", "root", ""),
        ("clients", "middle", ""),
        ("node", "middle", LEAF),
        ("client", "clients", LEAF),
    ] {
        issue(&shell, name, Some(issuer), flags).await;
        shell.ok(&format!("cat {issuer}.pem >>{name}.pem")).await;
    }
    shell.ok("openssl x509 -in clients.pem -out client-ca.pem").await;
    let _first =
        shell.server(&format!("{} --tls-client-ca client-ca.pem {}", tls("node"), member(1, "root", "node")));
    let mut client = second(&shell, "root", "client");
    shell.logs("refused a connection to the peer listener: invalid peer certificate").await;
    shell.fails("tidemark boundary create b --ca root.pem --timeout 3", "").await;
    client.kill().await.unwrap();
    let _second = second(&shell, "root", "node");
    shell.logs("recovered; serving").await;
}

#[tokio::test]
async fn unsupported_files_are_named_with_their_cause() {
    let shell = Shell::new();
    issue(&shell, "ca", None, "").await;
    issue(&shell, "curve", None, "-pkeyopt ec_paramgen_curve:P-521").await;
    issue(&shell, "usage", Some("ca"), &format!("{LEAF} -addext extendedKeyUsage=serverAuth")).await;
    shell
        .ok("cp ca.pem locked.pem; openssl pkey -in ca.key -aes128 -passout pass:secret -out locked.key")
        .await;
    // OpenSSL 3.2 writes version 1 only on request, and earlier releases lack the flag.
    let v1 = "openssl req -x509 -config /dev/null -key ca.key -subj /CN=v1 -out v1.pem";
    shell.ok(&format!("cp ca.key v1.key; {v1} -x509v1 || {v1}")).await;
    for (name, why) in
        [("curve", "P-256 or P-384"), ("locked", "the key is encrypted"), ("v1", "X.509 version 1")]
    {
        shell.fails(&format!("timeout 60 tidemark server --listen $HOST:7400 {}", tls(name)), why).await;
        shell
            .fails(
                &format!(
                    "tidemark whoami --ca ca.pem --client-certificate {name}.pem --client-key {name}.key"
                ),
                why,
            )
            .await;
    }
    let _server = shell.server(&member(1, "ca", "usage"));
    shell.logs("extended key usage for client authentication").await;
}

#[tokio::test]
async fn the_rotation_of_the_manual_works_and_a_foreign_certificate_is_not_taken() {
    let shell = Shell::new();
    shell.ok("tidemark cert $HOST; tidemark cert --dir foreign $HOST; cp -r certificates old").await;
    let _first = shell.server(&member(1, "certificates/ca", "certificates/$HOST"));
    // The second node connects anew, with the files of the previous step.
    let connects = async || {
        let mut second = second(&shell, "behind/ca", "behind/$HOST");
        wait_until("they have a quorum", async || shell.run("tidemark boundary list").await.0).await;
        second.kill().await.unwrap();
    };
    shell.ok("cp -r certificates behind").await;
    connects().await;
    let steps = include_str!("../../../../docs/operations/certificates.md")
        .lines()
        .filter(|line| line.starts_with("tidemark cert r"));
    for (earlier, step) in steps.enumerate() {
        shell.ok(step).await;
        wait_until(step, async || shell.read("log").matches("use the new certificates").count() > earlier)
            .await;
        connects().await;
        shell.ok("cp certificates/* behind").await;
    }
    shell.fails("openssl verify -CAfile certificates/ca.pem old/$HOST.pem", "issuer").await;
    shell.ok("cp foreign/$HOST.* certificates").await;
    shell.logs("other members would reject").await;
    connects().await;
}

#[tokio::test]
async fn a_ca_outlives_what_it_signs_and_renewal_keeps_the_names() {
    let shell = Shell::new();
    shell.ok("tidemark cert --dir . --days 2 db1,10.0.0.1; tidemark cert --dir . --client ben; cp ca.pem first").await;
    assert!(shell.ok("tidemark cert --dir . --days 5000 db2").await.contains("expires with its CA"));
    let lasts = |name: &str| format!("openssl x509 -in {name}.pem -checkend {}", 4_999 * 86_400);
    shell.fails(&lasts("db2"), "will expire").await;
    shell.ok("tidemark cert --dir . renew --days 5000").await;
    shell.ok(&["ca", "db1", "db2", "client-ben"].map(lasts).join(";")).await;
    shell.ok("openssl verify -CAfile first -verify_hostname db1 -verify_ip 10.0.0.1 db1.pem").await;
    shell.ok("openssl verify -CAfile clients-ca.pem -verify_hostname ben client-ben.pem").await;
    shell.fails("tidemark cert renew --dir . db3", "db3.pem has no certificate").await;
    shell.fails("tidemark cert rotate --dir .; tidemark cert rotate --dir . --finish", "renew first").await;
}

#[tokio::test]
async fn client_certificates_and_tokens_are_announced_before_they_expire() {
    let shell = Shell::new();
    shell.ok("tidemark cert --dir . $HOST; tidemark cert --dir . --client ben --days 3").await;
    let flags = "--data-dir n --tls-client-ca clients-ca.pem --metrics-listen $HOST:7409";
    let _server = shell.server(&format!("{} {flags}", tls("$HOST")));
    shell.logs("recovered; serving").await;
    let days_left = async |of: &str| {
        let page = shell.ok("curl -sS --noproxy '*' $HOST:7409/metrics").await;
        let at = page
            .lines()
            .find_map(|line| line.strip_prefix(&format!("tidemark_{of}_expiry_time_seconds ")))?;
        let left = at.parse::<f64>().unwrap() - std::time::UNIX_EPOCH.elapsed().unwrap().as_secs_f64();
        Some((left / 86_400.0).round())
    };
    let admin =
        async |line: &str| shell.ok(&format!("tidemark {line} --ca ca.pem --token-file n/admin.token")).await;
    admin("user create shop --grant READ:orders").await;
    admin("token create shop --expires 1d").await;
    assert_eq!((days_left("token").await, days_left("client_certificate").await), (None, None));
    admin("token create shop --expires 604810s").await;
    assert_eq!(days_left("token").await, Some(7.0));
    tokio::time::sleep(std::time::Duration::from_secs(11)).await;

    let call = "tidemark whoami --ca ca.pem --client-certificate client-ben.pem --client-key client-ben.key";
    shell.ok(call).await;
    shell.logs("of shop expires soon").await;
    shell.logs("the client certificate of \"ben\" expires soon").await;
    assert_eq!(days_left("client_certificate").await, Some(3.0));
    shell.ok(&format!("tidemark cert --dir . renew --days 90; {call}")).await;
    assert_eq!(days_left("client_certificate").await, Some(90.0));
}
