//! An ordinary build contains no seeded fault: not even a name of one.
#![cfg(not(feature = "seeded-faults"))]

/// Where the faults are named.
const SOURCE: &str = include_str!("../../../state-machine/src/seeded_faults.rs");

#[test]
fn an_ordinary_build_does_not_contain_the_names_of_faults() {
    let names: Vec<&str> = SOURCE
        .lines()
        .filter_map(|line| line.trim().strip_prefix("(\"")?.split_once("\", Self::"))
        .map(|(name, _)| name)
        .collect();
    assert!(names.len() > 10, "the names were found: {names:?}");
    let binary = std::fs::read(env!("CARGO_BIN_EXE_tidemark")).unwrap();
    // Names are made of these bytes, so little of a large binary has to be searched.
    let runs = binary.split(|byte| !byte.is_ascii_lowercase() && *byte != b'-').filter(|run| run.len() > 8);
    let texts: Vec<&str> = runs.map(|run| std::str::from_utf8(run).unwrap()).collect();
    let is_there = |name: &str| texts.iter().any(|text| text.contains(name));
    assert!(is_there("config-reference"), "names in the program can be found");
    for name in names {
        assert!(!is_there(name), "{name} is in the binary");
    }
}
