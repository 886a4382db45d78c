//! A headless Chromium, driven through `chromedriver`.

use std::process::Stdio;

use fantoccini::{
    Client, ClientBuilder,
    actions::{InputSource, KeyAction, KeyActions},
};
use hyper_util::client::legacy::connect::HttpConnector;
use rustix::process::{Pid, Signal, geteuid, kill_process_group};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::{Child, Command},
};

use super::*;

pub struct Chromium {
    pub client: Client,
    /// Where the driver takes commands that WebDriver does not have.
    session: String,
    _driver: Driver,
}

/// Ends the browser too, even after a panic.
struct Driver(Child, #[allow(dead_code, reason = "it is removed when this is dropped")] TempDir);

impl Drop for Driver {
    fn drop(&mut self) {
        let _ = self
            .0
            .id()
            .and_then(|id| Pid::from_raw(id as i32))
            .map(|group| kill_process_group(group, Signal::KILL));
    }
}

impl Chromium {
    /// Nothing if it is not installed.
    pub async fn start() -> Option<Self> {
        let home = TempDir::new().unwrap();
        let mut driver = Command::new("chromedriver");
        driver
            .arg("--port=0")
            .env("TMPDIR", home.path())
            .env("TZ", "Asia/Kolkata")
            .stdout(Stdio::piped())
            .process_group(0);
        let Ok(mut driver) = driver.spawn().map(|child| Driver(child, home)) else {
            crate::skip::skip("no chromedriver; scripts/system-packages.sh browser installs it");
            return None;
        };
        let mut lines = BufReader::new(driver.0.stdout.take().unwrap()).lines();
        let url = loop {
            let line = lines.next_line().await.unwrap().expect("it names its port");
            if let Some((_, port)) = line.split_once("successfully on port ") {
                break format!("http://127.0.0.1:{}", port.trim_end_matches('.'));
            }
        };
        tokio::spawn(async move { while let Ok(Some(_)) = lines.next_line().await {} });
        let mut flags = vec![
            "--headless",
            "--disable-gpu",
            "--disable-component-update",
            "--disable-dev-shm-usage",
            "--no-proxy-server",
        ];
        // Chromium does not start as root with its sandbox.
        flags.extend(geteuid().is_root().then_some("--no-sandbox"));
        let wanted = json!({
            "acceptInsecureCerts": true,
            "goog:chromeOptions": {"args": flags}, "goog:loggingPrefs": {"browser": "ALL", "performance": "ALL"}
        });
        let client = ClientBuilder::new(HttpConnector::new())
            .capabilities(wanted.as_object().unwrap().clone())
            .connect(&url)
            .await
            .unwrap();
        let session = format!("{url}/session/{}", client.session_id().await.unwrap().unwrap());
        Some(Self { client, session, _driver: driver })
    }

    /// Presses and releases each key, wherever the focus is.
    pub async fn press(&self, keys: &str) {
        let strokes = keys.chars().flat_map(|value| [KeyAction::Down { value }, KeyAction::Up { value }]);
        self.client
            .perform_actions(strokes.fold(KeyActions::new("keyboard".into()), KeyActions::then))
            .await
            .unwrap();
    }

    /// `null` while a page is being replaced.
    pub async fn evaluate(&self, expression: &str) -> Value {
        self.client.execute(&format!("return {expression}"), Vec::new()).await.unwrap_or_default()
    }

    /// Waits until a page is loaded that shows `text`.
    pub async fn shows(&self, text: &str) {
        let shown = format!(
            "document.readyState === 'complete' && document.body.innerText.includes({})",
            json!(text)
        );
        wait_until(&format!("the page shows {text:?}"), async || self.evaluate(&shown).await == true).await;
    }

    /// Calls a method of the DevTools protocol.
    pub async fn devtools(&self, method: &str, parameters: Value) -> Value {
        self.command("goog/cdp/execute", json!({"cmd": method, "params": parameters})).await
    }

    /// The messages of the log `browser` or `performance` since the last call.
    pub async fn log(&self, name: &str) -> Vec<String> {
        let entries = self.command("se/log", json!({"type": name})).await;
        entries
            .as_array()
            .unwrap()
            .iter()
            .map(|entry| entry["message"].as_str().unwrap().to_owned())
            .collect()
    }

    async fn command(&self, path: &str, parameters: Value) -> Value {
        let answer =
            http::send("POST", &format!("{}/{path}", self.session), &[http::JSON], parameters.to_string())
                .await;
        assert_eq!(answer.status, 200, "{}", answer.text);
        answer.json()["value"].take()
    }
}
