//! A node behind nginx, configured as the manual says.

use tidemark_client::{Client, Discovery, Options};

use super::{support::shell::Shell, *};

const CURL: &str = "curl -sS --noproxy '*' --cacert ca.pem --cookie jar --cookie-jar jar";

pub struct Nginx {
    pub url: String,
    _process: tokio::process::Child,
    shell: Shell,
}

impl Nginx {
    /// Nothing if it is not installed.
    pub async fn before(shop: &Shop) -> Option<Self> {
        let shell = Shell::new();
        if !shell.run("nginx -v").await.0 {
            crate::skip::skip("no nginx; scripts/system-packages.sh browser installs it");
            return None;
        }
        let manual = include_str!("../../../../docs/operations/reverse-proxy.md");
        let server = manual
            .split("```")
            .nth(1)
            .unwrap()
            .trim_start_matches("nginx")
            .replace("127.0.0.1:7400", &shop.cluster.address(0))
            .replace("listen 443", &format!("listen {}:7400", shell.host))
            .replace("/etc/tidemark/proxy", &shell.host);
        let paths = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|kind| format!("{kind}_temp_path {kind};"))
            .concat();
        let config = format!(
            "daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {paths} {server} }}"
        );
        std::fs::write(shell.dir.path().join("nginx.conf"), config).unwrap();
        shell.ok("tidemark cert --dir . $HOST").await;
        let process = shell.command("exec nginx -e stderr -p $PWD -c nginx.conf").spawn().unwrap();
        wait_until("nginx listens", async || !shell.read("pid").is_empty()).await;
        Some(Self { url: format!("https://{}:7400/tidemark", shell.host), _process: process, shell })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_stays_under_the_prefix_and_large_saves_pass() {
    let mut shop = Shop::start(1, |_| {}).await;
    let Some(Nginx { url, shell, .. }) = &Nginx::before(&shop).await else { return };
    let mut paths = shop.fill("a/b").await;
    let token = shop.admin_token.trim();
    let login = shell
        .ok(&format!("{CURL} -i -H \"Origin: https://$HOST:7400\" -d token={token} {url}/console/login"))
        .await;
    assert!(
        login.contains("Secure; Path=/tidemark/console") && login.contains("location: /tidemark/console/"),
        "{login}"
    );

    paths.retain(|(method, path)| method == "GET" && !path.contains("/tail"));
    assert!(paths.len() > 15);
    let direct = shop.admin().await;
    for (_, path) in paths {
        let page = shell.ok(&format!("{CURL} -w '%{{http_code}}' '{url}{path}'")).await;
        let status = direct.get(&path).await.answer.status.to_string();
        let is_outside = page.replace("name=\"next\" value=", "").contains("=\"/console");
        assert!(page.ends_with(&status) && !is_outside, "{path}: {page}");
    }

    let events = vec![json!({"eventType": "Scanned", "data": {"page": "x".repeat(900_000)}}); 3];
    std::fs::write(shell.dir.path().join("save"), json!({"boundary": "shop", "events": events}).to_string())
        .unwrap();
    shell.ok(&format!("{CURL} --fail --json @save {url}/tidemark.v1.EventStore/SaveEvents")).await;
    let tls = Some(tidemark_client::Tls { ca: Some(shell.dir.path().join("ca.pem")), identity: None });
    let options =
        Options { tls, discovery: Discovery::GivenOnly, ..Options::new([format!("{}:7400", shell.host)]) };
    let page = Client::connect(options).await.unwrap().get_events(support::everything("shop")).await.unwrap();
    assert_eq!(page.events.iter().filter(|event| event.event_type == "Scanned").count(), 3);
}
