//! Clusters that earlier builds left with different unapplied entries on each member (`scripts/release/cluster-fixture.py`).

use tidemark_node::config::{Config, Sources};

use super::*;

/// The directories of three members, and those that run. They are killed when it is dropped.
struct OldCluster {
    dir: TempDir,
    members: Vec<Child>,
    addresses: Vec<String>,
}

impl OldCluster {
    fn unpack(release: &str, engine: &str) -> Self {
        let dir = TempDir::new().expect("a directory");
        let archive = fixtures(release).join(format!("cluster-{engine}.tar.gz"));
        let unpacked = Command::new("tar").arg("-xzf").arg(archive).arg("-C").arg(dir.path()).status();
        assert!(unpacked.expect("tar runs").success());
        Self { dir, members: Vec::new(), addresses: Vec::new() }
    }

    fn start(&mut self, member: u64) {
        let settings = format!("{member}.toml");
        let sources = Sources { file: Some(self.dir.path().join(&settings)), ..Sources::default() };
        self.addresses
            .push(Config::load(&sources).expect("the settings are valid").config.listen.to_string());
        let log = fs::File::options().create(true).append(true).open(self.dir.path().join("log"));
        let process = tidemark()
            .args(["server", "--config", &settings, "--data-dir", &member.to_string()])
            .current_dir(self.dir.path())
            .stdout(Stdio::null())
            .stderr(log.expect("a log"))
            .spawn();
        self.members.push(process.expect("it starts"));
    }

    /// Runs a command, which waits for the cluster by itself.
    fn run(&self, line: &str) -> Output {
        let mut command = tidemark();
        command.args(line.split(' ')).args(["--timeout", &PATIENCE.as_secs().to_string()]);
        command.env("TIDEMARK_URL", self.addresses.join(",")).env("XDG_CONFIG_HOME", self.dir.path());
        command.output().expect("it runs")
    }

    #[track_caller]
    fn succeeds(&self, line: &str) -> String {
        let output = self.run(line);
        let log = fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
        assert!(output.status.success(), "{line}: {output:?}\n{log}");
        String::from_utf8(output.stdout).expect("text")
    }

    fn waits_to_print(&self, line: &str, expected: &Value) {
        let give_up = Instant::now() + PATIENCE;
        loop {
            let output = self.run(line);
            let printed = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
            let printed: Value = printed.map(|value| value.expect("JSON")).collect();
            if has(&printed, expected)
                && printed.as_array().map(Vec::len) == expected.as_array().map(Vec::len)
            {
                return;
            }
            assert!(Instant::now() < give_up, "{line}: {output:?}\nbefore {expected}");
            sleep(PAUSE);
        }
    }
}

impl Drop for OldCluster {
    fn drop(&mut self) {
        for member in &mut self.members {
            member.kill().expect("it can be killed");
            member.wait().expect("it ends");
        }
    }
}

fn any_two_members_serve(engine: &str) {
    for release in ["8900afc", FIRST_RELEASE] {
        let expected = fs::read_to_string(fixtures(release).join(format!("cluster-{engine}.json")));
        let expected: Value = serde_json::from_str(&expected.expect("readable")).expect("JSON");
        for absent in 1..=3 {
            let mut cluster = OldCluster::unpack(release, engine);
            (1..=3).filter(|member| *member != absent).for_each(|member| cluster.start(member));
            for (line, expected) in expected.as_object().expect("an object") {
                cluster.waits_to_print(line, expected);
            }
            cluster.waits_to_print(
                "cluster status --json",
                &serde_json::json!([{"feature_level": FEATURE_LEVEL_BASELINE}]),
            );
            assert_refused(&cluster.run("put seats Booked seat=c2 --expect none:seat=c2"), "no longer holds");
            // Such an index needs the baseline.
            cluster.succeeds("index create seats held --field seat --hold-events --wait");
            cluster.succeeds("put seats Booked seat=e1 --expect none:seat=e1");

            if absent == 2 {
                cluster.succeeds("cluster remove 2");
            } else {
                // It replays its own entries by the rules of their level, before it learns of the raise.
                cluster.start(absent);
                let serves = format!("count seats --url {}", cluster.addresses[2]);
                cluster.succeeds(&serves);
            }
            cluster.succeeds("cluster verify");
        }
    }
}

#[test]
fn any_two_members_with_sqlite_serve_and_the_third_catches_up_or_is_removed() {
    any_two_members_serve("sqlite");
}

#[cfg(feature = "rocksdb")]
#[test]
fn any_two_members_with_rocksdb_serve_and_the_third_catches_up_or_is_removed() {
    any_two_members_serve("rocksdb");
}
