//! Typed events, models and projections against a node in this process.

#![allow(clippy::unwrap_used, reason = "tests")]

mod commands;
#[path = "../../examples/courses/domain.rs"]
mod domain;
mod events;
mod projections;
mod queries;
mod readme;
mod requests;
mod schemas;
mod selections;

use std::{
    fs::File,
    io::Seek,
    sync::{LazyLock, Mutex},
};

fn section(name: &str) -> serde_json::Value {
    let all: serde_json::Value =
        serde_json::from_str(include_str!("../../../clients/conformance/typed.json")).unwrap();
    all[name].clone()
}

fn vectors(name: &str) -> Vec<serde_json::Value> {
    section(name).as_array().unwrap().clone()
}

/// What all tests have logged since the first call. The log is global, because tracing caches for all threads whether a line is
/// wanted, so a test must look for something of its own.
fn log() -> String {
    static FILE: LazyLock<Mutex<File>> = LazyLock::new(|| {
        // The file goes with its name. Both handles keep its content.
        let named = tempfile::NamedTempFile::new().unwrap();
        tracing_subscriber::fmt().with_ansi(false).with_writer(named.reopen().unwrap()).init();
        Mutex::new(named.into_file())
    });
    let mut file = FILE.lock().unwrap();
    file.rewind().unwrap();
    std::io::read_to_string(&*file).unwrap()
}
