//! `--version`. Builds with other features and feature levels once printed the same line.

use std::process::Command;

use tidemark_state_machine::command::FEATURE_LEVEL;

#[test]
fn the_version_tells_builds_apart() {
    let output = Command::new(env!("CARGO_BIN_EXE_tidemark")).arg("--version").output().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    let build =
        printed.strip_prefix(&format!("tidemark {} (commit ", tidemark_server::VERSION)).expect(&printed);
    let (commit, features) =
        build.split_once(&format!(", feature level {FEATURE_LEVEL}, features: ")).expect(&printed);
    let features = Vec::from_iter(features.strip_suffix(")\n").expect(&printed).split(' '));
    assert_eq!(features.contains(&"sqlite"), cfg!(feature = "sqlite"));
    assert_eq!(features.contains(&"rocksdb"), cfg!(feature = "rocksdb"));

    // A source archive has no repository, and a clone may have got another commit since the build.
    let git = |arguments: &[&str]| {
        Command::new("git").args(arguments).output().map(|ended| ended.stdout).unwrap_or_default()
    };
    if git(&["rev-parse", "--show-prefix"]) == b"node/\n" && option_env!("SOURCE_COMMIT").is_none() {
        assert_eq!(git(&["cat-file", "-t", commit.trim_end_matches("-modified")]), b"commit\n", "{printed}");
    }
}
