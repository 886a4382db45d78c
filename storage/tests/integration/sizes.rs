//! The limits of CONTRIBUTING.md on the size of Rust sources and scripts, and of their folders.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

const LINES_MAX: usize = 600;
const FILES_MAX: usize = 25;

/// These may not grow. Do not add to the list.
const LARGE_FOLDERS: [(&str, usize); 4] =
    [("cli/src", 29), ("client/src", 37), ("raft/src", 26), ("state-machine/tests/suite", 26)];

const LEFT_OUT: [&str; 3] = ["target", "generated", "node_modules"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the crate is in the workspace")
}

/// As paths from the root of the workspace. The clients in other languages follow the customs of those.
fn sources(folder: &Path) -> Vec<PathBuf> {
    let whole = root().join(folder);
    if folder == "clients" || ["CACHEDIR.TAG", "pyvenv.cfg"].iter().any(|mark| whole.join(mark).exists()) {
        return Vec::new();
    }
    let mut found = Vec::new();
    for entry in fs::read_dir(whole).expect("readable").map(|entry| entry.expect("readable")) {
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') || LEFT_OUT.contains(&&*name) {
            continue;
        }
        if entry.file_type().expect("readable").is_dir() {
            found.extend(sources(&folder.join(name)));
        } else if [".rs", ".py", ".sh"].iter().any(|ending| name.ends_with(ending)) {
            found.push(folder.join(name));
        }
    }
    found
}

#[test]
fn no_source_has_more_than_600_lines() {
    let mut long = sources(Path::new(""));
    long.retain(|file| fs::read_to_string(root().join(file)).unwrap().lines().count() > LINES_MAX);
    assert!(long.is_empty(), "split {long:?}");
}

#[test]
fn only_the_listed_folders_have_more_than_25_sources() {
    let sources = sources(Path::new(""));
    let mut counts = BTreeMap::new();
    for file in &sources {
        *counts.entry(file.parent().unwrap().to_str().unwrap()).or_insert(0) += 1;
    }
    counts.retain(|_, count| *count > FILES_MAX);
    assert_eq!(
        counts,
        BTreeMap::from(LARGE_FOLDERS),
        "split a folder that has grown; correct one that has shrunk"
    );
}
