//! The top-level modules of the server import only modules below them, apply is the top of the state machine, and errors are the
//! bottom of the command line.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use proc_macro2::{Delimiter, TokenStream, TokenTree};

/// The module may import every module that is listed before it.
const ALL_BELOW: &[&str] = &["*"];

/// Each module with the modules that it may import, lowest first.
const MODULES: &[(&str, &[&str])] = &[
    ("config", &[]),
    ("convert", &[]),
    ("scan_budget", &[]),
    ("telemetry", &["config"]),
    ("write_path", &["convert", "scan_budget", "telemetry"]),
    ("schemas", &["config", "convert"]),
    ("leader_tasks", &["scan_budget", "write_path", "schemas"]),
    ("lease_holder", &["write_path", "leader_tasks"]),
    ("catalog", &["convert", "write_path", "leader_tasks", "lease_holder"]),
    ("scrub", &["write_path", "lease_holder", "catalog"]),
    ("reads", &["config", "convert", "scan_budget", "telemetry", "catalog"]),
    ("backup_views", &[]),
    ("archive", &["convert", "write_path", "lease_holder", "catalog", "scrub", "reads", "backup_views"]),
    ("census", &["convert", "reads"]),
    ("consumer_groups", &["convert", "scan_budget", "telemetry", "write_path", "schemas", "leader_tasks"]),
    ("subscriptions", &["convert", "write_path", "lease_holder", "reads"]),
    ("relay_status", &["config"]),
    ("access", &["convert", "telemetry", "write_path", "catalog", "reads"]),
    ("api", ALL_BELOW),
    ("relay", ALL_BELOW),
    ("metrics", ALL_BELOW),
    ("node", ALL_BELOW),
    ("certificate_authority", &[]),
];

const SOURCE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/src");

fn may_import(module: &str, other: &str) -> bool {
    let place = MODULES.iter().position(|(name, _)| *name == module).expect("the module is listed");
    let is_below = MODULES[..place].iter().any(|(name, _)| *name == other);
    let allowed = MODULES[place].1;
    other == module || other == "VERSION" || is_below && (allowed == ALL_BELOW || allowed.contains(&other))
}

/// The items of the crate's root that `source` names outside its tests. It stands `depth` modules below the root.
fn imports(source: TokenStream, depth: usize) -> BTreeSet<String> {
    let tokens: Vec<_> = source.into_iter().filter(|token| token.to_string() != ":").collect();
    let (mut found, mut supers, mut follows_root, mut in_test) = (BTreeSet::new(), 0, false, false);
    for token in tokens {
        let text = token.to_string().replace(' ', "");
        match token {
            _ if in_test => in_test = text != ";" && !text.starts_with('{'),
            _ if text == "[cfg(test)]" => in_test = true,
            TokenTree::Group(list) if follows_root && list.delimiter() == Delimiter::Brace => {
                let items: Vec<_> = list.stream().into_iter().map(|item| item.to_string()).collect();
                found.extend(items.split(|item| item == ",").filter_map(|path| path.first().cloned()));
            }
            TokenTree::Group(group) => found.extend(imports(group.stream(), depth)),
            _ if follows_root => drop(found.insert(text.clone())),
            _ => {}
        }
        supers = if text == "super" { supers + 1 } else { 0 };
        follows_root = !in_test && (text == "crate" || supers == depth);
    }
    found
}

fn stem(path: &Path) -> &str {
    path.file_stem().and_then(|stem| stem.to_str()).expect("a name in UTF-8")
}

/// Each file at or under `path` with each item that it imports.
fn imports_under(path: &Path, depth: usize) -> Vec<(PathBuf, String)> {
    if stem(path) == "tests" {
        return Vec::new();
    }
    if path.is_dir() {
        let entries = fs::read_dir(path).expect("readable").map(|entry| entry.expect("readable").path());
        return entries.flat_map(|entry| imports_under(&entry, depth + 1)).collect();
    }
    let source = fs::read_to_string(path).expect("readable").parse().expect("it is Rust");
    let imports = imports(source, depth - usize::from(stem(path) == "mod")).into_iter();
    imports.map(|other| (path.to_owned(), other)).collect()
}

fn violations(module: &str, path: &Path, depth: usize) -> Vec<String> {
    imports_under(path, depth)
        .into_iter()
        .filter(|(_, other)| !may_import(module, other))
        .map(|(path, other)| {
            format!("{} must not import {other}: move what both need into a lower module", path.display())
        })
        .collect()
}

#[test]
fn imports_point_down() {
    let mut entries: Vec<_> = fs::read_dir(SOURCE).unwrap().map(|entry| entry.unwrap().path()).collect();
    entries.retain(|entry| stem(entry) != "lib");
    let modules: BTreeSet<_> = entries.iter().map(|entry| stem(entry)).collect();
    assert_eq!(modules, MODULES.iter().map(|(name, _)| *name).collect(), "each module has a line in MODULES");
    let found: Vec<_> = entries.iter().flat_map(|entry| violations(stem(entry), entry, 1)).collect();
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn only_chunk_imports_apply() {
    let source = Path::new(SOURCE).join("../../state-machine/src");
    let mut imports = imports_under(&source, 0);
    imports.retain(|(path, other)| other == "apply" && !path.starts_with(source.join("apply")));
    assert_eq!(imports, [(source.join("chunk.rs"), "apply".to_owned())]);
}

#[test]
fn errors_and_output_of_the_command_line_import_no_command() {
    let source = Path::new(SOURCE).join("../../cli/src");
    let imports = |path: &str| {
        BTreeSet::from_iter(imports_under(&source.join(path), 1).into_iter().map(|(_, other)| other))
    };
    assert_eq!(Vec::from_iter(imports("output")), ["exit"]);
    assert_eq!(Vec::from_iter(imports("exit")), ["api"]);
    assert!(imports("api.rs").is_empty());
}

#[test]
fn every_form_of_import_is_seen_but_those_of_tests_and_comments() {
    let source = "
        use crate::{a::{x, y}, b};
        use super::{neighbour};
        #[cfg(test)] use crate::only_in_tests;
        #[cfg(test)] mod tests { use crate::only_in_tests; }
        use super::super::c::z;
        // crate::comment
        pub(crate) fn f() { println!(\"{}\", crate::d::g()) }";
    assert_eq!(Vec::from_iter(imports(source.parse().unwrap(), 2)), ["a", "b", "c", "d"]);
}

#[test]
fn the_files_of_a_high_module_would_be_refused_in_a_low_one() {
    assert!(!violations("config", &Path::new(SOURCE).join("api"), 1).is_empty());
    assert!(!may_import("api", "relay") && !may_import("reads", "write_path"));
}
