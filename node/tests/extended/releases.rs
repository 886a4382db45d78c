//! What earlier builds stored opens, whole: data directories, backups and exports that their programs wrote
//! (`scripts/release/release-fixture.sh`), and what their commands printed about them.

mod clusters;

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    thread::sleep,
    time::{Duration, Instant},
};

use serde_json::Value;
use tempfile::TempDir;
use tidemark_proto::ClusterIdentity;
use tidemark_state_machine::command::FEATURE_LEVEL_BASELINE;

use crate::support::{PATIENCE, own_host};

const PAUSE: Duration = Duration::from_millis(20);

/// The build whose metrics and interfaces must stay, and not only its data.
const FIRST_RELEASE: &str = "f54ab516";

/// Programs that wrote fixtures, and whether they had groups, backups, metrics and the like.
const RELEASES: [(&str, bool); 7] = [
    ("5b369be", false),
    ("50a98eb", true),
    ("8900afc", true),
    ("2d6b887", true),
    ("588dd32", true),
    ("9813c1de", true),
    (FIRST_RELEASE, true),
];

fn fixtures(release: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/releases").join(release)
}

/// A node of today's program in a directory of its own, killed when it is dropped.
struct Node {
    dir: TempDir,
    release: &'static str,
    engine: &'static str,
    address: String,
    process: Option<Child>,
}

impl Node {
    fn new(release: &'static str, engine: &'static str) -> Self {
        let address = format!("{}:7400", own_host());
        Self { dir: TempDir::new().expect("a directory"), release, engine, address, process: None }
    }

    /// With the data directory that the old program left.
    fn old(release: &'static str, engine: &'static str) -> Self {
        let node = Self::new(release, engine);
        let archive = fixtures(release).join(format!("{engine}.tar.gz"));
        let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(node.dir.path()).status();
        assert!(unpacked.expect("tar runs").success());
        node
    }

    fn data_dir(&self) -> String {
        self.dir.path().join("data").display().to_string()
    }

    fn spawn(&mut self) {
        let log = fs::File::options().create(true).append(true).open(self.dir.path().join("log"));
        let process = tidemark()
            .args(["server", "--data-dir", &self.data_dir(), "--listen", &self.address])
            .args(["--metrics-listen", &self.metrics_address(), "--config"])
            .arg(fixtures(self.release).join("configuration.toml"))
            .env("TIDEMARK_ENGINE", self.engine)
            .stdout(Stdio::null())
            .stderr(log.expect("a log"))
            .spawn();
        self.process = Some(process.expect("it starts"));
    }

    fn start(&mut self) {
        self.spawn();
        let give_up = Instant::now() + PATIENCE;
        // The port opens before the node has replaced its admin.token.
        while TcpStream::connect(&self.address).is_err() || !self.run("boundary list").status.success() {
            let ended = self.process.as_mut().expect("it runs").try_wait().expect("known");
            assert!(ended.is_none() && Instant::now() < give_up, "{ended:?}: {}", self.log());
            sleep(PAUSE);
        }
    }

    fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill().expect("it can be killed");
            process.wait().expect("it ends");
        }
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.path().join("log")).unwrap_or_default()
    }

    fn run(&self, line: &str) -> Output {
        let mut command = self.command(line);
        if self.has_users() {
            command.env("TIDEMARK_TOKEN_FILE", self.dir.path().join("data/admin.token"));
        }
        command.output().expect("it runs")
    }

    /// A command without credentials.
    fn command(&self, line: &str) -> Command {
        let mut command = tidemark();
        command
            .args(line.split(' '))
            .env("TIDEMARK_URL", &self.address)
            .env("XDG_CONFIG_HOME", self.dir.path());
        command
    }

    fn has_users(&self) -> bool {
        !["5b369be", "50a98eb"].contains(&self.release)
    }

    fn has_retention(&self) -> bool {
        self.has_users() && self.release != "8900afc"
    }

    fn has_schemas(&self) -> bool {
        self.has_retention() && self.release != "2d6b887"
    }

    fn enforces_the_stored_schemas(&self) {
        assert_refused(&self.run("put wallet Spent account=a amount:=0"), "amount");
        assert_refused(&self.run("put wallet Paid account=a sum:=1"), "Paid");
        assert_refused(&self.run("put wallet Spent amount:=1 --expect none:acount=b"), "acount");
        self.print("put wallet Spent account=b amount:=1 --json --expect none:tenant=t-2");

        // Only a schema that was declared from feature level 30 on binds the events that fit another one.
        let wider = self.dir.path().join("wider.json");
        let schema =
            r#"{"Spent": {"type": "object", "properties": {"amount": {"type": "integer", "minimum": 0}}}}"#;
        fs::write(&wider, schema).expect("written");
        self.print(&format!("type declare wallet {} --json", wider.display()));
        let nothing = self.run("put wallet Spent amount:=0");
        assert_eq!(nothing.status.success(), self.release != FIRST_RELEASE, "{}: {nothing:?}", self.release);
    }

    fn continues_held_events_renames_and_order(&self) {
        assert_eq!(self.print("explain accounts account=a-1 --json")[0]["plans"][0]["holds_events"], true);
        assert_refused(&self.run("put invoices Invoiced orderId=o-2 --expect none:order=o-2"), "renamed");
        let next = &self.print("consume parcels --group couriers --limit 1")[0];
        assert_eq!((&next["event_type"], &next["data"]["parcel"]), (&"Packed".into(), &"p-3".into()));
    }

    /// Waits for the nonce, which a cluster below feature level 13 gains now.
    fn identity(&self) -> String {
        let give_up = Instant::now() + PATIENCE;
        loop {
            let status = self.print("cluster status --json").remove(0);
            assert_eq!(status["feature_level"], FEATURE_LEVEL_BASELINE, "{}", self.release);
            let identity: ClusterIdentity =
                status["cluster_identity"].as_str().expect("text").parse().expect("valid");
            if identity.has_nonce() {
                return identity.to_string();
            }
            assert!(Instant::now() < give_up, "the cluster of {} gains no nonce", self.release);
            sleep(PAUSE);
        }
    }

    fn continues_retention_and_the_imported_log(&self) {
        assert_refused(&self.run("read clicks --from 1/1"), "are removed up to");
        self.print("subscribe clicks --name stats --resume --until-caught-up");
        self.print("consume jobs --group workers --limit 5");
        let give_up = Instant::now() + PATIENCE;
        while self.print("count clicks") != [10] || self.print("count jobs") != [0] {
            assert!(Instant::now() < give_up, "retention does not go on");
            sleep(PAUSE);
        }
        assert_eq!(self.print("erasure list --json")[0][0]["reference"], "T-1");
        assert_refused(&self.run("put legacy Placed --expect none:order=o-3"), "5/3");
    }

    fn enforces_the_stored_credentials(&self) {
        let run_as = |user: &str, line: &str| {
            let token = fixtures(self.release).join(format!("{}-{user}.token", self.engine));
            self.command(line).env("TIDEMARK_TOKEN_FILE", token).output().expect("it runs")
        };
        assert_refused(&self.command("read carts").output().expect("it runs"), "credentials");
        assert!(run_as("shop", "read carts").status.success());
        assert_refused(&run_as("shop", "read orders"), "READ");
        assert_refused(&run_as("kiosk", "read carts"), "credentials");
        assert!(self.run(&format!("profile add fixture --url {} --use", self.address)).status.success());
        let password = self.dir.path().join("password");
        fs::write(&password, "the fixture's password\n").expect("written");
        let password = fs::File::open(password).expect("readable");
        let login = self.command("login operator").stdin(password).output().expect("it runs");
        assert!(login.status.success(), "{login:?}");
    }

    fn checks_conditions_with_the_nested_indexes(&self) {
        let queries =
            [("by_city", "customer.address.city=Oslo"), ("by_item", "@type=Filled\tand\titems.sku=b")];
        for (index, query) in queries {
            let plan = self.print(&format!("explain carts {query} --json"))[0].to_string();
            assert!(plan.contains(index), "{plan}");
            let found = self.print(&format!("read carts --query {query}"));
            let [stale, latest] = [0, 1].map(|at| found[at]["position"].as_str().expect("a string"));
            assert_refused(&self.run(&format!("put carts Checked --expect {stale}:{query}")), latest);
            self.print(&format!("put carts Checked --json --expect {latest}:{query}"));
        }
    }

    /// What a command prints: a JSON value in each line.
    fn print(&self, line: &str) -> Vec<Value> {
        let output = self.run(line);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{line}: {said}{}", self.log());
        let lines = String::from_utf8(output.stdout).expect("text");
        lines.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
    }

    /// Waits until every command prints what the old program printed.
    fn shows_everything(&self) {
        let expected = fs::read_to_string(fixtures(self.release).join(format!("{}.json", self.engine)));
        let expected: Value = serde_json::from_str(&expected.expect("readable")).expect("JSON");
        for (line, expected) in expected.as_object().expect("an object") {
            let give_up = Instant::now() + PATIENCE;
            loop {
                let printed = Value::Array(self.print(line));
                if has(&printed, expected) {
                    break;
                }
                assert!(Instant::now() < give_up, "{line}\nprinted {printed}\nbefore  {expected}");
                sleep(PAUSE);
            }
        }
    }

    fn metrics_address(&self) -> String {
        self.address.replace(":7400", ":7402")
    }

    fn has_all_metrics(&self) {
        let before = fs::read_to_string(fixtures(self.release).join("metrics.txt")).expect("readable");
        let mut connection = TcpStream::connect(self.metrics_address()).expect("it answers");
        connection.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").expect("asked");
        let mut now = String::new();
        connection.read_to_string(&mut now).expect("answered");
        let missing: Vec<_> = before.lines().filter(|line| !now.lines().any(|now| now == *line)).collect();
        assert!(before.lines().count() > 20 && missing.is_empty(), "{missing:?} of {}", self.release);
    }

    fn append(&self, boundary: &str, label: &str) {
        let file = self.dir.path().join(label);
        fs::write(&file, format!("{{\"event_id\":\"{label}\",\"event_type\":\"New\"}}\n")).expect("written");
        self.print(&format!("append --json --boundary {boundary} {}", file.display()));
    }

    fn last(&self, boundary: &str) -> Value {
        let mut events = self.print(&format!("read --boundary {boundary} --descending --limit 1"));
        events.remove(0)["event_id"].take()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

fn tidemark() -> Command {
    Command::new(env!("CARGO_BIN_EXE_tidemark"))
}

#[track_caller]
fn assert_refused(output: &Output, reason: &str) {
    assert!(
        output.status.code() == Some(1) && String::from_utf8_lossy(&output.stderr).contains(reason),
        "{output:?}"
    );
}

/// Whether all of `before` is in `now`: fields and elements may have come.
fn has(now: &Value, before: &Value) -> bool {
    match (now, before) {
        (Value::Object(now), Value::Object(before)) => {
            before.iter().all(|(key, before)| now.get(key).is_some_and(|now| has(now, before)))
        }
        (Value::Array(now), Value::Array(before)) => {
            let mut now = now.iter();
            before.iter().all(|before| now.any(|now| has(now, before)))
        }
        (now, before) => now == before,
    }
}

fn a_directory_opens(engine: &'static str) {
    for (release, has_groups) in RELEASES {
        let mut node = Node::old(release, engine);
        let examined = node.run(&format!("doctor {}", node.data_dir()));
        assert!(examined.status.success(), "{release}: {}", String::from_utf8_lossy(&examined.stdout));

        // Whatever it does to the directory first is interrupted, a little later each time.
        for moment in [5, 15, 30, 60, 120, 250] {
            node.spawn();
            sleep(Duration::from_millis(moment));
            node.kill();
        }
        node.start();
        node.shows_everything();
        if release == FIRST_RELEASE {
            node.has_all_metrics();
        }
        let identity = node.identity();
        if has_groups {
            let next = |line: &str| node.print(line)[0]["event_id"].clone();
            assert_eq!(next("consume --boundary orders --group billing --limit 1"), "Placed-11");
            assert_eq!(next("subscribe --boundary orders --name mirror --resume --limit 1"), "Placed-12");
        }
        if node.has_users() {
            node.enforces_the_stored_credentials();
            node.checks_conditions_with_the_nested_indexes();
        }
        for boundary in ["orders", "wide", "empty"] {
            node.append(boundary, "new");
        }
        node.kill();
        node.start();
        node.shows_everything();
        assert_eq!(node.identity(), identity, "{release}");
        if release == FIRST_RELEASE {
            node.continues_held_events_renames_and_order();
        }
        for boundary in ["orders", "wide", "empty"] {
            assert_eq!(node.last(boundary), "new", "{release}");
        }
        if node.has_retention() {
            node.continues_retention_and_the_imported_log();
        }
        if node.has_schemas() {
            node.enforces_the_stored_schemas();
        }
        let is_gone = || {
            !has(&Value::Array(node.print("boundary list --json")), &serde_json::json!([[{"name": "gone"}]]))
        };
        let give_up = Instant::now() + PATIENCE;
        while !is_gone() {
            assert!(Instant::now() < give_up, "a boundary that was being deleted is still there");
            sleep(PAUSE);
        }
    }
}

#[test]
fn a_directory_with_sqlite_opens() {
    a_directory_opens("sqlite");
}

#[cfg(feature = "rocksdb")]
#[test]
fn a_directory_with_rocksdb_opens() {
    a_directory_opens("rocksdb");
}

#[test]
fn a_directory_with_rocksdb_has_compressed_tables() {
    const ZSTD_FRAME: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
    let has_zstd = |release: &str| {
        let archive = fixtures(release).join("rocksdb.tar.gz");
        let tables = Command::new("tar").arg("-xzOf").arg(archive).args(["--wildcards", "*.sst"]).output();
        let tables = tables.expect("tar runs");
        assert!(tables.status.success(), "{release} has no tables");
        tables.stdout.windows(ZSTD_FRAME.len()).any(|bytes| bytes == ZSTD_FRAME)
    };
    assert!(has_zstd("9813c1de") && !has_zstd("588dd32"));
}

#[test]
fn backups_and_exports_are_restored() {
    for (release, _) in RELEASES.into_iter().filter(|(_, has_backups)| *has_backups) {
        let mut node = Node::new(release, "sqlite");
        let file = |name| fixtures(release).join(name).display().to_string();
        let (backup, export) = (file("backup.tidemark"), file("export.ndjson.gz"));
        assert!(node.run(&format!("verify {backup}")).status.success());
        let restored = node.run(&format!("restore {backup} --engine sqlite --data-dir {}", node.data_dir()));
        assert!(restored.status.success(), "{}", String::from_utf8_lossy(&restored.stderr));
        node.start();
        node.shows_everything();
        if node.has_users() {
            node.enforces_the_stored_credentials();
            node.checks_conditions_with_the_nested_indexes();
        }
        if node.has_schemas() {
            node.enforces_the_stored_schemas();
        }
        let imported = node.run(&format!("import {export} --as copy"));
        assert!(imported.status.success(), "{}", String::from_utf8_lossy(&imported.stderr));
        let [original, copy] = ["orders", "copy"].map(|name| node.print(&format!("read --boundary {name}")));
        let positions = |events: &[Value]| -> Vec<Value> {
            events.iter().map(|event| event["position"].clone()).collect()
        };
        assert!(copy.len() > 100);
        assert_eq!(positions(&copy), positions(&original));
    }
}

#[test]
fn a_recorded_erasure_is_replayed() {
    let nodes = RELEASES.map(|(release, _)| Node::new(release, "sqlite"));
    nodes.into_iter().filter(Node::has_retention).for_each(replays_the_recorded_erasure);
}

fn replays_the_recorded_erasure(mut node: Node) {
    let file = |name| fixtures(node.release).join(name).display().to_string();
    let (backup, record) = (file("unerased.tidemark"), file("erasures.ndjson"));
    assert!(
        node.run(&format!("restore {backup} --engine sqlite --data-dir {}", node.data_dir()))
            .status
            .success()
    );
    node.start();
    let emails =
        || Vec::from_iter(node.print("read people").iter().map(|event| event["data"]["email"].clone()));
    assert_eq!(emails(), ["ann@example.org", "bob@example.org"]);
    node.print(&format!("erase --replay {record} --yes --json"));
    assert_eq!(emails(), [Value::Null, "bob@example.org".into()]);
}
