//! Runs both programs.

use std::{path::Path, process::Command};

fn run(program: &str, directory: &Path) -> String {
    // The library must not read it.
    let ended = Command::new(program)
        .current_dir(directory)
        .env("TIDEMARK_ENGINE", "memory")
        .output()
        .expect("it starts");
    assert!(ended.status.success() && ended.stderr.is_empty(), "{ended:?}");
    String::from_utf8_lossy(&ended.stdout).into()
}

#[test]
fn visits_are_kept() {
    let directory = tempfile::tempdir().unwrap();
    for number in 1..=3 {
        assert_eq!(run(env!("CARGO_BIN_EXE_visits"), directory.path()), format!("visit {number}\n"));
    }
}

#[test]
fn the_guide_shows_the_program() {
    let (_, program) = include_str!("../src/visits.rs").split_once("\nuse ").unwrap();
    assert!(include_str!("../../../docs/guides/embedding.md").contains(program));
}

#[test]
fn three_nodes_go_on_without_their_leader() {
    assert_eq!(run(env!("CARGO_BIN_EXE_three_nodes"), Path::new(".")), "100 events on 2 nodes\n");
}
