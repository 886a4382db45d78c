//! What `--version` prints.

use tidemark_server::VERSION;
use tidemark_state_machine::command::FEATURE_LEVEL;

const FEATURES: [(&str, bool); 7] = [
    ("console", cfg!(feature = "console")),
    ("orisun", cfg!(feature = "orisun")),
    ("rocksdb", cfg!(feature = "rocksdb")),
    ("s3", cfg!(feature = "s3")),
    ("seeded-faults", cfg!(feature = "seeded-faults")),
    ("sqlite", cfg!(feature = "sqlite")),
    ("traces", cfg!(feature = "traces")),
];

/// One line that begins with the release, because scripts take the second word of the output.
pub fn describe(commit: &str) -> String {
    let features = Vec::from_iter(FEATURES.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| *name));
    format!("{VERSION} (commit {commit}, feature level {FEATURE_LEVEL}, features: {})", features.join(" "))
}
