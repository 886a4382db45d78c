//! Users' text stays text: on every page of the table of pages, in the live tail, and in the commands that pages show.

use std::{path::Path, time::Duration};

use http_body_util::BodyExt;
use tokio::process::Command;

use super::{page::encoded, *};

const SCRIPT: &str = r#""'><script>alert(1)</script>"#;

/// The names of all fields and parameters that have free text.
const FIELDS: [&str; 18] = [
    "q",
    "name",
    "from",
    "in",
    "next",
    "fields",
    "where",
    "type",
    "data",
    "metadata",
    "only_if",
    "key",
    "description",
    "grants",
    "user",
    "done",
    "confirm",
    "at",
];

#[track_caller]
fn assert_harmless(page: &Page, scripts: usize, path: &str) {
    assert_eq!(page.all("script").count(), scripts, "{path}: {}", page.answer.text);
    assert!(
        page.all("script").all(|script| script.text.is_empty()) && page.all("style").count() == 0,
        "{path}"
    );
    for (name, value) in page.elements.iter().flat_map(|element| &element.attributes) {
        assert!(!name.starts_with("on") && name != "style", "{path}: {name}");
        let is_link = ["href", "src", "action", "formaction"].contains(&&**name);
        assert!(
            !is_link || value.starts_with("/console/") || value.starts_with(['?', '#']),
            "{path}: {value}"
        );
    }
    assert!(
        page.answer.header("content-security-policy").starts_with("default-src 'none'; script-src 'self';"),
        "{path}"
    );
    let others =
        ["x-content-type-options", "cache-control", "referrer-policy"].map(|name| page.answer.header(name));
    assert_eq!(others, ["nosniff", "no-store", "same-origin"], "{path}");
}

/// The rows of all events, each as its own fragment.
async fn tail(admin: &Visitor, path: &str) -> Page {
    let request = http::request(
        "GET",
        &format!("{}{path}?after=0/0", admin.origin),
        &[("cookie", &admin.cookie)],
        http::whole(""),
    );
    let ((parts, mut body), mut text) = (http::open(request).await.into_parts(), String::new());
    while text.matches("</tr>").count() < 4 {
        let frame = tokio::time::timeout(PATIENCE, body.frame()).await.unwrap().unwrap().unwrap();
        text += &String::from_utf8_lossy(&frame.into_data().unwrap());
    }
    Page::parse(http::Answer { status: parts.status.as_u16(), headers: parts.headers, text })
}

#[tokio::test(flavor = "multi_thread")]
async fn every_page_has_one_script_whatever_clients_and_visitors_write() {
    let mut shop = Shop::start(1, |_| {}).await;
    let (mut paths, admin, mut with_the_text) = (shop.fill(SCRIPT).await, shop.admin().await, Vec::new());
    paths.sort();
    let mut inputs = Vec::from_iter(FIELDS.map(|name| vec![(name, SCRIPT)]));
    let quoted = format!("{0}={0}", json!(SCRIPT));
    inputs.extend([FIELDS.map(|name| (name, SCRIPT)).to_vec(), vec![("q", &quoted)]]);
    for (method, path) in &paths {
        let page = match (&**method, path.rsplit('/').next().unwrap()) {
            ("GET", "tail") => tail(&admin, path).await,
            ("GET", "raw") => {
                let expected =
                    if path.contains("/e/") { "text/plain; charset=utf-8" } else { "application/x-ndjson" };
                assert_eq!(admin.get(path).await.answer.header("content-type"), expected);
                continue;
            }
            ("GET", _) => admin.get(&format!("{path}?all=1")).await,
            _ => {
                for fields in &inputs {
                    assert_harmless(&admin.clone().post(path, fields).await, 1, path);
                }
                continue;
            }
        };
        assert_eq!(page.answer.status, 200, "{path}: {}", page.text);
        assert!(
            page.elements.iter().all(|element| element.attribute("role") != Some("alert")),
            "{path}: {}",
            page.text
        );
        assert_harmless(&page, usize::from(!path.ends_with("tail")), path);
        with_the_text.extend(page.text.contains("'><script>alert(1)</script>").then_some(path));
        for fields in inputs.iter().filter(|_| !path.ends_with("tail")) {
            assert_harmless(&admin.get(&format!("{path}?{}", encoded(fields))).await, 1, path);
        }
    }
    let without = paths.iter().filter(|(method, path)| method == "GET" && !with_the_text.contains(&path));
    let without: Vec<_> = without.map(|(_, path)| path.rsplit('/').next().unwrap()).collect();
    assert_eq!(without, ["raw", "raw", "write", "cluster", "login"]);
    let named = encoded(&[("", SCRIPT)]);
    for path in [
        "/console/b/{}",
        "/console/b/{}/settings",
        "/console/b/shop/e/{}",
        "/console/access/users/{}",
        "/console/{}",
    ] {
        assert_harmless(&admin.get(&path.replace("{}", &named[1..])).await, 1, path);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_and_the_curl_of_every_page_run() {
    let mut shop = Shop::start(1, |_| {}).await;
    let (paths, admin) = (shop.fill("-\"';$(touch ran)`touch ran`\\").await, shop.admin().await);
    let (directory, mut lines) = (tempfile::tempdir().unwrap(), 0);
    let programs = Path::new(env!("CARGO_BIN_EXE_tidemark")).parent().unwrap();
    let variables = [
        ("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").unwrap())),
        ("HOME", directory.path().display().to_string()),
        ("TIDEMARK_TOKEN", shop.admin_token.trim().to_owned()),
    ];
    let search =
        encoded(&[("q", r#""$(touch ran)"="';""#), ("name", "$(touch ran)'"), ("at", "2100-01-01T00:00")]);
    for (_, path) in paths.iter().filter(|(method, path)| method == "GET" && !path.ends_with("tail")) {
        let page = admin.get(&format!("{path}?{search}")).await;
        for line in page.all("code").filter(|code| code.text.contains(&admin.origin)) {
            let mut shell = Command::new("sh");
            let ran = shell
                .env_clear()
                .envs(variables.clone())
                .current_dir(directory.path())
                .args(["-c", &line.text])
                .output();
            let ran = tokio::time::timeout(Duration::from_secs(30), ran).await.unwrap().unwrap();
            assert!(ran.status.success() && !ran.stdout.starts_with(b"{\"code\""), "{}: {ran:?}", line.text);
            lines += 1;
        }
    }
    assert!(lines >= 28 && !directory.path().join("ran").exists(), "{lines}");
}
